/** An operator moves a standby's data to another disk, in good and in bad ways. */
import { expect } from "bun:test";
import {
  existsSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { COPIED_WHILE_RUNNING } from "../../../src/cluster/members/data-copy.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";

let rowCount = 0;
let placeCount = 0;

const standbyOf = async (life: ClusterLife): Promise<LocalMember> => {
  const [standby] = await life.standbys();
  if (standby === undefined) throw new Error("a standby");
  return standby;
};

const newPlaceOf = ({ dataDirectory }: LocalMember): string =>
  join(dataDirectory, "..", `disk${++placeCount}`);

/** Files come and go in a running server's directory, so the exit code of `cp` is ignored. */
const copy = (from: string, to: string) => Bun.$`cp -a ${from}/. ${to}`.quiet().nothrow();

const untilHasAllRows = (life: ClusterLife, member: LocalMember) =>
  life.until(
    `${member.name} has all rows`,
    async () => (await life.sql(member, "SELECT count(*) FROM t")) === `${rowCount}`,
  );

/** The copy gets its tables before a checkpoint and its control file after it, so it lacks rows for good. */
async function copyWhileRunning(life: ClusterLife, member: LocalMember, to: string): Promise<void> {
  await copy(join(member.dataDirectory, "base"), `${to}.base`);
  await life.sql(await life.primary(), "INSERT INTO t SELECT generate_series(1, 1000)");
  rowCount += 1000;
  await life.sql(await life.primary(), "CHECKPOINT");
  await life.sql(await life.primary(), "INSERT INTO t VALUES (0)");
  rowCount += 1;
  await untilHasAllRows(life, member);
  await life.sql(member, "CHECKPOINT");
  await copy(member.dataDirectory, to);
  rmSync(join(to, "base"), { recursive: true });
  renameSync(`${to}.base`, join(to, "base"));
}

async function restartWithDataDir(
  life: ClusterLife,
  member: LocalMember,
  dataDirectory: string,
): Promise<void> {
  const text = readFileSync(member.configPath, "utf8");
  writeFileSync(member.configPath, text.replace(`"${member.dataDirectory}"`, `"${dataDirectory}"`));
  await life.cluster.killMemberProcess(member);
  await life.cluster.start(member);
}

async function untilWarned(life: ClusterLife, code: string, words: string): Promise<string> {
  const isIt = (warning: { readonly code: string; readonly text: string }) =>
    warning.code === code && warning.text.includes(words);
  const { warnings } = await life.seen(`status says: ${words}`, (seen) => seen.warnings.some(isIt));
  return warnings.find(isIt)?.text ?? "";
}

async function expectServedFrom(life: ClusterLife, member: LocalMember, directory: string): Promise<void> {
  await life.untilWhole();
  await untilHasAllRows(life, member);
  expect(await life.sql(member, "SHOW data_directory")).toBe(directory);
}

function relink({ dataDirectory }: LocalMember, target: string): void {
  symlinkSync(target, `${dataDirectory}.link`);
  renameSync(`${dataDirectory}.link`, dataDirectory);
}

async function expectClonedBehindLink(life: ClusterLife, member: LocalMember, target: string): Promise<void> {
  const inode = statSync(target).ino;
  await life.command("member", "reinit", member.name, "--yes");
  await expectServedFrom(life, member, target);
  expect(readlinkSync(member.dataDirectory)).toBe(target);
  expect(statSync(target).ino).not.toBe(inode);
}

describeLife(
  "a cluster whose data moves to other disks",
  () => makeCluster(3),
  (part) => {
    part("is formed", async (life) => {
      await life.bringUp();
      await life.sql(await life.primary(), "CREATE TABLE t (n int)");
    });

    part(
      "refuses a data-dir that was copied while the server ran, and takes the advised copy",
      async (life) => {
        const standby = await standbyOf(life);
        const place = newPlaceOf(standby);
        await copyWhileRunning(life, standby, place);
        await life.command("maintenance", "on", standby.name);
        await copy(stateDirectoryOf(standby), `${place}.guacamole`);
        await restartWithDataDir(life, standby, place);
        const advice = await untilWarned(life, "host-file-ignored", COPIED_WHILE_RUNNING);
        await life.command("maintenance", "off", standby.name);
        await expectServedFrom(life, standby, standby.dataDirectory);

        await life.command("maintenance", "on", standby.name);
        await life.cluster.killMemberProcess(standby);
        for (const path of [place, `${place}.guacamole`]) renameSync(path, `${path}.away`);
        for (const [command] of advice.matchAll(/cp -a [^']+/g)) await Bun.$`sh -c ${command}`.nothrow();
        await life.cluster.start(standby);
        Object.assign(standby, { dataDirectory: place });
        await life.command("maintenance", "off", standby.name);
        await expectServedFrom(life, standby, place);
        expect(life.countEvents(standby, "supervisor.clone.started")).toBe(1);
        await life.untilNoWarning(/host-file-ignored/);
      },
    );

    part(
      "remembers a torn copy after the old directory is gone, and clones over it on request",
      async (life) => {
        const standby = await standbyOf(life);
        const place = newPlaceOf(standby);
        await copyWhileRunning(life, standby, place);
        await copy(stateDirectoryOf(standby), `${place}.guacamole`);
        await restartWithDataDir(life, standby, place);
        await untilWarned(life, "host-file-ignored", "cp -a");
        await life.command("maintenance", "on", standby.name);
        renameSync(standby.dataDirectory, `${standby.dataDirectory}.gone`);
        await restartWithDataDir(life, standby, place);
        Object.assign(standby, { dataDirectory: place });
        await life.command("maintenance", "off", standby.name, "--no-wait");
        await untilWarned(life, "restored-by-hand", COPIED_WHILE_RUNNING);
        await life.command("member", "reinit", standby.name, "--yes");
        await expectServedFrom(life, standby, place);
      },
    );

    part("clones into an empty data-dir", async (life) => {
      const standby = await standbyOf(life);
      const place = newPlaceOf(standby);
      await life.command("maintenance", "on", standby.name);
      await restartWithDataDir(life, standby, place);
      Object.assign(standby, { dataDirectory: place });
      await life.command("maintenance", "off", standby.name, "--no-wait");
      await life.command("member", "reinit", standby.name, "--yes");
      await expectServedFrom(life, standby, place);
    });

    part("refuses a torn copy whose fencing state was moved, until it is copied again", async (life) => {
      const standby = await standbyOf(life);
      const [before, place] = [standby.dataDirectory, newPlaceOf(standby)];
      await copyWhileRunning(life, standby, place);
      await life.command("maintenance", "on", standby.name);
      await life.cluster.killMemberProcess(standby);
      renameSync(stateDirectoryOf(standby), `${place}.guacamole`);
      await restartWithDataDir(life, standby, place);
      Object.assign(standby, { dataDirectory: place });
      await life.command("maintenance", "off", standby.name, "--no-wait");
      await untilWarned(life, "restored-by-hand", COPIED_WHILE_RUNNING);
      await life.command("maintenance", "on", standby.name);
      renameSync(place, `${place}.away`);
      await copy(before, place);
      await life.command("maintenance", "off", standby.name);
      await expectServedFrom(life, standby, place);
    });

    part(
      "refuses a copy that has taken the data's place under the running server, also after a crash",
      async (life) => {
        const standby = await standbyOf(life);
        const [place, original] = [newPlaceOf(standby), newPlaceOf(standby)];
        const pid = life.cluster.postmasterPid(standby) ?? expect.unreachable();
        await life.cluster.killMemberProcess(standby);
        await copyWhileRunning(life, standby, place);
        renameSync(standby.dataDirectory, original);
        renameSync(place, standby.dataDirectory);
        process.kill(pid, "SIGKILL");
        await life.cluster.start(standby);
        await untilWarned(life, "restored-by-hand", COPIED_WHILE_RUNNING);
        await life.command("maintenance", "on", standby.name);
        renameSync(standby.dataDirectory, place);
        renameSync(original, standby.dataDirectory);
        await life.command("maintenance", "off", standby.name);
        await expectServedFrom(life, standby, standby.dataDirectory);
      },
    );

    part("takes its own data after a clean stop that an immediate one has followed", async (life) => {
      const standby = await standbyOf(life);
      await life.command("maintenance", "on", standby.name);
      await life.command("maintenance", "off", standby.name);
      const pid = life.cluster.postmasterPid(standby) ?? expect.unreachable();
      process.kill(pid, "SIGQUIT");
      await life.until(
        "another server runs",
        async () => (life.cluster.postmasterPid(standby) ?? pid) !== pid,
      );
      await expectServedFrom(life, standby, standby.dataDirectory);
    });

    part("clones behind a link that was made in maintenance", async (life) => {
      const standby = await standbyOf(life);
      const place = newPlaceOf(standby);
      await life.command("maintenance", "on", standby.name);
      renameSync(standby.dataDirectory, place);
      relink(standby, place);
      await life.command("maintenance", "off", standby.name);
      await expectServedFrom(life, standby, place);
      await expectClonedBehindLink(life, standby, place);
    });

    part("refuses a torn copy behind the link, and takes the right data back", async (life) => {
      const standby = await standbyOf(life);
      const [before, place] = [readlinkSync(standby.dataDirectory), newPlaceOf(standby)];
      const record = join(stateDirectoryOf(standby), "noted-data.json");
      await life.until(
        "the supervisor has recorded the server of the new clone",
        async () =>
          existsSync(record) &&
          readFileSync(record, "utf8").includes(`"server":"${life.cluster.postmasterPid(standby)} `),
      );
      await copyWhileRunning(life, standby, place);
      await life.command("maintenance", "on", standby.name);
      // With all the WAL, only the copy's control file and pid file show that it is torn.
      await copy(join(before, "pg_wal"), join(place, "pg_wal"));
      relink(standby, place);
      await life.command("maintenance", "off", standby.name, "--no-wait");
      await untilWarned(life, "restored-by-hand", COPIED_WHILE_RUNNING);
      await life.command("maintenance", "on", standby.name);
      relink(standby, before);
      await life.command("maintenance", "off", standby.name);
      await expectServedFrom(life, standby, before);
    });

    part("starts no server on the former target while the link leads to a missing disk", async (life) => {
      const standby = await standbyOf(life);
      const before = readlinkSync(standby.dataDirectory);
      await life.command("maintenance", "on", standby.name);
      relink(standby, join(newPlaceOf(standby), "data"));
      await life.command("maintenance", "off", standby.name, "--no-wait");
      await life.seen("status names the link", (seen) => JSON.stringify(seen).includes("now leads to"));
      expect(life.cluster.postmasterPid(standby)).toBeNull();
      relink(standby, before);
      await expectServedFrom(life, standby, before);
    });

    part("clones behind a link that was changed under the running server", async (life) => {
      const standby = await standbyOf(life);
      const [before, place] = [readlinkSync(standby.dataDirectory), newPlaceOf(standby)];
      await copyWhileRunning(life, standby, place);
      relink(standby, place);
      await expectClonedBehindLink(life, standby, place);
      expect(existsSync(join(before, "PG_VERSION"))).toBe(true);
    });
  },
);
