/** Servers that run while applications cannot work: they are restarted, replaced or passed over, and `status` names the cause. */

import { expect } from "bun:test";
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { wording } from "../../support/wording/wording.ts";

const LOCALE = "/usr/lib/locale/C.utf8";
/** PostgreSQL works in its data directory, so each host has locales of its own. */
const HOST = { address: "127.0.0.1", enter: ["env", "LOCPATH=../locales"] };
const localesOf = ({ dataDirectory }: LocalMember) => join(dirname(dataDirectory), "locales");

/** As systemd's RemoveIPC does. */
function removeSharedMemory(life: ClusterLife, member: LocalMember): void {
  const pid = life.cluster.postmasterPid(member);
  const parentOf = (each: string) => /\) \S (\d+)/.exec(textOf(`/proc/${each}/stat`))?.[1];
  const processes = readdirSync("/proc").filter(
    (each) => /^\d+$/.test(each) && parentOf(each) === String(pid),
  );
  const maps = processes.map((each) => textOf(`/proc/${each}/maps`)).join("");
  for (const file of new Set(maps.match(/\/dev\/shm\/PostgreSQL\.\d+/g))) rmSync(file, { force: true });
}

/** Empty: the process has ended. */
function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    if (["ENOENT", "ESRCH"].includes((error as NodeJS.ErrnoException).code ?? "")) return "";
    throw error;
  }
}

/** Flips the last byte of a file's first page. The server must not run. */
function damageFirstPage({ dataDirectory }: LocalMember, file: string): void {
  const bytes = readFileSync(join(dataDirectory, file));
  bytes.writeUInt8(bytes.readUInt8(8191) ^ 0xff, 8191);
  writeFileSync(join(dataDirectory, file), bytes);
}

async function warning(life: ClusterLife, code: string) {
  const { warnings } = await life.seen(`there is the warning ${code}`, (seen) =>
    seen.warnings.some((each) => each.code === code),
  );
  return warnings.find((each) => each.code === code);
}

async function untilCalm(life: ClusterLife): Promise<void> {
  await life.seen(
    "nothing is wrong",
    (seen) => seen.warnings.length === 0 && seen.reign?.cohort.standbys.length === 2,
  );
  await life.untilWhole();
  await life.untilWritesGoOn();
  await life.expectNothingLost();
}

const isHealthy = async (life: ClusterLife, member: LocalMember, path: string) =>
  (await fetch(`https://127.0.0.1:${member.apiPort}${path}`, { tls: { rejectUnauthorized: false } })).ok &&
  life.cluster.postmasterPid(member) !== null;

describeLife(
  "servers that run, and do not serve",
  () => makeCluster(3, newestPostgres(), [HOST, HOST, HOST]),
  (part) => {
    part("a smart shutdown does not wait for guacamole's own sessions", async (life) => {
      await life.bringUp();
      const primary = await life.primary();
      const pid = life.cluster.postmasterPid(primary);
      if (pid === null) throw new Error("it does not run");
      process.kill(pid, "SIGTERM");
      expect(await life.successorOf(primary)).not.toBe(primary);
      await life.untilWhole();
    });

    part(
      "a primary without its shared memory is not called writable, and is replaced after a pause",
      async (life) => {
        await life.startWritingSlowly();
        const primary = await life.primary();
        // The statistics of some hundred tables need a segment of their own.
        await life.sql(
          primary,
          "DO $$ BEGIN FOR n IN 1..600 LOOP EXECUTE format('CREATE TABLE t%s (a int PRIMARY KEY)', n); END LOOP; END $$",
        );
        await life.command("pause", "--reason", "to look at it");
        await life.until("nobody gets in", async () => {
          removeSharedMemory(life, primary);
          return (await life.sql(primary, "SELECT 1")).includes("shared memory");
        });
        expect((await warning(life, "sessions-refused"))?.hint).toContain("RemoveIPC");
        await life.seen("it is not writable", ({ isWritable }) => !isWritable);
        expect(await isHealthy(life, primary, "/primary")).toBe(false);
        await life.command("resume");
        await life.successorOf(primary);
        await untilCalm(life);
      },
    );

    part("all three get new sockets after a cleaner has been there", async (life) => {
      const sockets = life.cluster.members.map((each) =>
        join(each.socketDirectory, `.s.PGSQL.${each.postgresPort}`),
      );
      for (const socket of sockets) rmSync(socket);
      await life.until("the sockets are back", async () => sockets.every((socket) => existsSync(socket)));
      await untilCalm(life);
    });

    part("a fault that all servers have is a warning, and no failover", async (life) => {
      const { reign } = await life.now();
      const files = life.cluster.members.map(({ dataDirectory }) =>
        join(dataDirectory, "global", "pg_filenode.map"),
      );
      for (const file of files) renameSync(file, `${file}.away`);
      await life.seen(
        "the leader holds",
        ({ decision }) => decision?.reason === "not-taking-connections" && decision.wayOut !== null,
      );
      expect((await warning(life, "sessions-refused"))?.text).toContain("pg_filenode.map");
      // The primary first: standbys that are well before it would take over.
      const isOfPrimary = (file: string) =>
        file.startsWith(life.cluster.member(reign?.primary ?? "").dataDirectory);
      for (const file of files.filter(isOfPrimary)) renameSync(`${file}.away`, file);
      await life.seen("it is writable", ({ isWritable }) => isWritable);
      for (const file of files.filter((each) => !isOfPrimary(each))) renameSync(`${file}.away`, file);
      await untilCalm(life);
      expect((await life.now()).reign?.epoch).toBe(reign?.epoch);
    });

    part("a standby with a damaged page comes last until it is cloned or that is confirmed", async (life) => {
      const primary = await life.primary();
      const [damaged, sound] = await life.standbys();
      if (damaged === undefined || sound === undefined) throw new Error("two standbys");
      await life.command("member", "set", damaged.name, "--failover-priority", "10");
      // The standby starts again from this checkpoint, so no replay rewrites the pages.
      for (const text of [
        "CREATE TABLE pages AS SELECT generate_series(1, 100)",
        "VACUUM FREEZE pages, pg_shdescription",
        "CHECKPOINT",
      ])
        expect(await life.sql(primary, text)).toBe("");
      const lsn = await life.sql(primary, "SELECT pg_current_wal_lsn()");
      await life.until(
        "it has the checkpoint",
        async () => (await life.sql(damaged, `SELECT pg_last_wal_replay_lsn() >= '${lsn}'`)) === "t",
      );
      await life.command("member", "stop", damaged.name);
      for (const table of ["pages", "pg_shdescription"])
        damageFirstPage(damaged, await life.sql(primary, `SELECT pg_relation_filepath('${table}')`));
      await life.command("member", "start", damaged.name);
      await untilCalm(life);

      expect(await life.sql(damaged, "TABLE pages")).toContain("invalid page");
      expect((await warning(life, "pages-damaged"))?.text).toContain(damaged.name);
      await life.cluster.killEverything(damaged);
      await life.cluster.start(damaged);
      await life.untilWhole();
      expect(await life.sql(damaged, "SELECT sum(checksum_failures) FROM pg_stat_database")).toBe("0");
      await life.until("it gets readers", () => isHealthy(life, damaged, "/replica"));
      await life.seen("commits rest on it", ({ reign }) => reign?.cohort.standbys.length === 2);
      const impact = await life.command("switchover", damaged.name, "--dry-run", "--output", "json");
      expect(JSON.parse(impact).risks).toEqual([expect.stringContaining(damaged.name)]);
      await life.command("switchover");
      expect(await life.primary()).toBe(sound);
      await warning(life, "pages-damaged");

      await life.command("confirm", "damaged-pages");
      await untilCalm(life);
      // This catalog belongs to no database.
      expect(await life.sql(damaged, "TABLE pg_shdescription")).toContain("invalid page");
      await warning(life, "pages-damaged");
      await life.command("member", "reinit", damaged.name, "--yes");
      await untilCalm(life);
      expect(await life.sql(damaged, "SELECT count(*) FROM pages")).toBe("100");
      await life.command("member", "set", damaged.name, "--failover-priority", "0");
    });

    part("a standby without a database's locale comes last, for readers and as the primary", async (life) => {
      const primary = await life.primary();
      const [lacking, sound] = await life.standbys();
      if (lacking === undefined || sound === undefined) throw new Error("two standbys");
      const install = (member: LocalMember) =>
        cpSync(LOCALE, join(localesOf(member), "xx_XX.utf8"), { recursive: true });
      for (const member of [primary, sound]) install(member);
      await life.command("member", "set", lacking.name, "--failover-priority", "10");
      expect(
        await life.sql(
          primary,
          "CREATE DATABASE shop TEMPLATE template0 ENCODING 'UTF8' LOCALE 'xx_XX.utf8'",
        ),
      ).toBe("");

      await life.seen(
        "commits do not rest on it",
        ({ reign }) => reign?.cohort.standbys.join() === sound.name && reign.pendingCohort === null,
      );
      expect((await warning(life, "database-unusable"))?.text).toContain(
        wording("cannot-be-on", "shop", "used", lacking.name),
      );
      await life.until("it gets no readers", async () => !(await isHealthy(life, lacking, "/replica")));
      expect(await isHealthy(life, sound, "/replica")).toBe(true);
      for (const { name } of [sound, lacking]) await life.command("member", "restart", name);
      await life.seen(
        "it is left out again",
        ({ reign }) => reign?.cohort.standbys.join() === sound.name && reign.pendingCohort === null,
      );
      await life.cluster.killEverything(primary);
      expect(await life.successorOf(primary)).toBe(sound);

      // Now neither standby has it.
      rmSync(localesOf(primary), { recursive: true });
      await life.cluster.start(primary);
      await life.untilWhole();
      await life.seen(
        "both are unfit",
        ({ reign, warnings }) =>
          reign?.cohort.standbys.length === 2 &&
          reign.pendingCohort === null &&
          warnings.some(({ text }) => [primary, lacking].every(({ name }) => text.includes(name))),
      );
      for (const member of [primary, lacking]) expect(await isHealthy(life, member, "/replica")).toBe(true);
      const refused = await life.ask(sound, "switchover");
      expect([refused.exitCode, refused.stderr]).toEqual([
        3,
        expect.stringContaining(wording("only-if-you-name-it")),
      ]);
      expect(await life.command("explain", "--if", `${sound.name} lost`)).toContain(
        wording("takes-over-writes-stop"),
      );
      await life.cluster.killEverything(sound);
      const successor = await life.successorOf(sound);
      expect((await warning(life, "database-unusable"))?.text).toContain(successor.name);
      await life.cluster.start(sound);
      await life.untilWhole();

      // An operator overrides the verdict, also for a member on which no commit rests.
      await life.command("switchover", sound.name);
      await life.untilWhole();
      install(primary);
      await life.command("member", "restart", primary.name);
      await life.seen(
        "commits rest on the fit standby",
        ({ reign }) => reign?.cohort.standbys.join() === primary.name && reign.pendingCohort === null,
      );
      await life.command("switchover", lacking.name);
      expect(await life.primary()).toBe(lacking);

      for (const member of [primary, lacking]) install(member);
      await untilCalm(life);
      for (const member of await life.standbys())
        expect(await isHealthy(life, member, "/replica")).toBe(true);
    });

    part("under a lease, a primary whose member comes late is appointed again", async (life) => {
      const primary = await life.primary();
      await primary.api.patch("/v1/topology", {
        durability: { mode: "async", maxLagBytes: 16_777_216 },
        failover: { restartMsMax: 300_000 },
      });
      const { reign } = await life.seen(
        "it acknowledges alone",
        (seen) => seen.reign?.cohort.k === 0 && seen.reign.pendingCohort === null,
      );
      // The member that the supervisor starts finds no configuration.
      renameSync(primary.configPath, `${primary.configPath}.away`);
      await life.cluster.killMemberProcess(primary);
      await life.seen("the leader waits for it", ({ decision }) => decision?.reason === "primary-restarting");
      renameSync(`${primary.configPath}.away`, primary.configPath);
      await life.cluster.start(primary);
      const after = await life.seen(
        "writes go on",
        (seen) => seen.isWritable && seen.reign?.epoch !== reign?.epoch,
      );
      expect(after.reign?.primary).toBe(primary.name);
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });
  },
  existsSync(LOCALE) ? null : `there is no ${LOCALE}`,
);
