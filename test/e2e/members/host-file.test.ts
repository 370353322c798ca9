/** `guacamole.toml` changes under a running server, and guacamole restarts. */
import { expect } from "bun:test";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { guacamole } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

async function restartWith(
  life: ClusterLife,
  member: LocalMember,
  edit: (text: string) => string,
): Promise<void> {
  writeFileSync(member.configPath, edit(readFileSync(member.configPath, "utf8")));
  await life.cluster.killMemberProcess(member);
  await life.cluster.start(member);
}

async function shown(life: ClusterLife, { name }: LocalMember) {
  return (await life.now()).members.find((each) => each.name === name);
}

async function ignored(life: ClusterLife): Promise<string> {
  return (await life.now()).warnings.find(({ code }) => code === "host-file-ignored")?.text ?? "";
}

async function doctor({ configPath }: LocalMember): Promise<string> {
  return (await guacamole("doctor", "--config", configPath)).stdout;
}

async function endStreams(life: ClusterLife, primary: LocalMember): Promise<void> {
  await life.sql(primary, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication");
}

describeLife(
  "a cluster whose hosts' files change",
  () => makeCluster(3),
  (part) => {
    part("is formed", (life) => life.bringUp());

    part("keeps its primary on the old port and socket until that restarts, also in place", async (life) => {
      const primary = await life.primary();
      const [{ reign }, pid] = [await life.now(), life.cluster.postmasterPid(primary)];
      const [port, socketDirectory] = [nextPort(), join(primary.directory, "other-run")];
      mkdirSync(socketDirectory);
      chmodSync(socketDirectory, 0o777);
      await restartWith(life, primary, (text) =>
        text
          .replace(`:${primary.postgresPort}"`, `:${port}"`)
          .replace(primary.socketDirectory, socketDirectory),
      );
      await life.until(
        "the restart is pending",
        async () => (await shown(life, primary))?.pendingRestart.join() === "port,unix_socket_directories",
      );
      await endStreams(life, primary);
      // The commit waits until a standby has connected again.
      await life.sql(primary, "CREATE TABLE before_restart ()");
      await life.untilWhole();
      expect((await shown(life, primary))?.postgresAddress).toEndWith(`:${primary.postgresPort}`);
      expect(life.cluster.postmasterPid(primary)).toBe(pid);
      expect(await doctor(primary)).toContain(wording("postgresql-uses", primary.postgresPort));

      await life.command("restart", "--pending-only", "--strategy", "in-place");
      Object.assign(primary, { postgresPort: port, socketDirectory });
      await life.sql(primary, "CREATE TABLE after_restart ()");
      expect((await life.untilWhole()).reign?.epoch).toBe(reign?.epoch);
      expect(await shown(life, primary)).toMatchObject({
        postgresAddress: `127.0.0.1:${port}`,
        pendingRestart: [],
      });
    });

    part("warns for as long as backups would lie inside the data directory", async (life) => {
      const primary = await life.primary();
      const before = readFileSync(primary.configPath, "utf8");
      const warned = async () =>
        (await life.now()).warnings.find(({ code }) => code === "path-in-data")?.text;
      const line = `backup-dir = "${primary.dataDirectory}/backups"`;
      await restartWith(life, primary, (text) => text.replace("[postgres]\n", `[postgres]\n${line}\n`));
      await life.until(
        "status warns",
        async () => (await warned())?.includes("postgres.backup-dir") === true,
      );
      expect(await doctor(primary)).toContain(`postgres.backup-dir: ${wording("path-of-guacamole-toml")}`);
      await restartWith(life, primary, () => before);
      await life.until("the warning has ended", async () => (await warned()) === undefined);
      await life.untilWhole();
    });

    part("moves no server to a port that is taken, and a standby to a free one", async (life) => {
      const [standby, other] = await life.standbys();
      if (standby === undefined || other === undefined) throw new Error("two standbys");
      await restartWith(life, standby, (text) =>
        text.replace(`:${standby.postgresPort}"`, `:${other.postgresPort}"`),
      );
      await life.until("that is said", async () =>
        (await ignored(life)).includes(wording("cannot-be-opened")),
      );
      expect(await doctor(standby)).toContain(wording("cannot-be-opened"));
      await life.command("member", "restart", standby.name);
      expect(await life.sql(standby, "SHOW port")).toBe(`${standby.postgresPort}`);

      const port = nextPort();
      await restartWith(life, standby, (text) => text.replace(`:${other.postgresPort}"`, `:${port}"`));
      await life.until(
        "it is pending",
        async () => (await shown(life, standby))?.pendingRestart.join() === "port",
      );
      await life.command("member", "restart", standby.name);
      Object.assign(standby, { postgresPort: port });
      await life.until(
        "the cluster has the address",
        async () => (await shown(life, standby))?.postgresAddress === `127.0.0.1:${port}`,
      );
      expect(await ignored(life)).toBe("");
    });

    part("ignores another data-dir while the server runs, and takes it in maintenance", async (life) => {
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("a standby");
      const [text, pid] = [readFileSync(standby.configPath, "utf8"), life.cluster.postmasterPid(standby)];
      const moved = `${standby.dataDirectory}-moved`;
      const withMoved = () => text.replace(`"${standby.dataDirectory}"`, `"${moved}"`);
      for (const edit of [
        withMoved,
        () => `${text}[tags]\nwitness = true\n`,
        () => `${text}[supervisor]\nsocket = "${standby.socketDirectory}/s.sock"\n`,
      ]) {
        await restartWith(life, standby, edit);
        await life.until("that is said", async () =>
          (await ignored(life)).includes(wording("stays-because-member-would-lose")),
        );
        expect(await doctor(standby)).toContain(wording("stays-because-member-would-lose"));
        await restartWith(life, standby, () => text);
        await life.until("that is over", async () => (await ignored(life)) === "");
      }
      await life.untilWhole();
      expect(life.cluster.postmasterPid(standby)).toBe(pid);

      await life.command("maintenance", "on", standby.name);
      await life.cluster.killMemberProcess(standby);
      renameSync(stateDirectoryOf(standby), `${moved}.guacamole`);
      renameSync(standby.dataDirectory, moved);
      await restartWith(life, standby, withMoved);
      Object.assign(standby, { dataDirectory: moved });
      await life.command("maintenance", "off", standby.name);
      await life.untilWhole();
      expect(await life.sql(standby, "SHOW data_directory")).toBe(moved);
    });

    part(
      "replaces the supervisor of a primary under a lease for other settings, and for nothing else",
      async (life) => {
        await life.command("topology", "set", "--durability", "async", "--lease", "30s", "--yes");
        const primary = await life.primary();
        const [{ reign }, pid] = [await life.untilWhole(), life.cluster.postmasterPid(primary)];
        const leaseFile = join(stateDirectoryOf(primary), "lease.json");
        await life.until("it has its first lease", async () => existsSync(leaseFile));
        const replacements = () => life.countMemberEvents(primary, "supervisor.replaced");
        const [programs, device] = [join(primary.directory, "bin"), join(primary.directory, "no-device")];
        symlinkSync(life.cluster.binDirectory, programs);
        const edits = [
          (text: string) => text.replace(life.cluster.binDirectory, programs),
          (text: string) => `${text}[watchdog]\nmode = "automatic"\ndevice = "${device}"\n`,
          (text: string) => text.replace('"automatic"', '"off"'),
        ];
        for (const [before, edit] of edits.entries()) {
          expect(replacements()).toBe(before);
          await restartWith(life, primary, edit);
          await life.until("it is replaced", async () => replacements() === before + 1);
        }
        expect(life.countEvents(primary, "supervisor.watchdog.unusable")).toBe(1);
        const supervisor = life.cluster.supervisorPid(primary);
        await restartWith(life, primary, (text) => text);
        expect((await life.untilWhole()).reign?.epoch).toBe(reign?.epoch);
        expect([life.cluster.supervisorPid(primary), life.cluster.postmasterPid(primary)]).toEqual([
          supervisor,
          pid,
        ]);
        expect(await ignored(life)).toBe("");
      },
    );
  },
);
