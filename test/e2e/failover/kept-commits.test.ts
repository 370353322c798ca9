/** A failover loses commits that a standby still has. That standby's data must stay until an operator decides (F24). */
import { expect } from "bun:test";
import { readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { wording } from "../../support/wording/wording.ts";

const ROWS = "100";
const count = (table: string) => `SELECT count(*) FROM ${table}`;

async function run(life: ClusterLife, member: LocalMember, ...statements: readonly string[]): Promise<void> {
  for (const statement of statements) expect(await life.sql(member, statement)).not.toContain("ERROR");
}

async function untilIs(life: ClusterLife, member: LocalMember, query: string, answer: string): Promise<void> {
  await life.until(
    `${member.name} answers ${answer} to ${query}`,
    async () => (await life.sql(member, query)) === answer,
  );
}

/** Waits until this member, and no other one, is reported as kept. */
async function untilKept(life: ClusterLife, { name }: LocalMember) {
  const isKept = ({ code }: { code: string }) => code === "lost-commits-kept";
  const seen = await life.seen(`only the data of ${name} is kept`, ({ warnings, recentFailover }) => {
    const kept = warnings.filter(isKept);
    const isAdmitted = recentFailover?.text.includes(wording("commits-may-have-been-lost")) === true;
    return isAdmitted && kept.length === 1 && kept[0]?.text.includes(name) === true;
  });
  return seen.warnings.find(isKept) ?? expect.unreachable();
}

async function untilSynchronous(life: ClusterLife, standbys: number): Promise<void> {
  await life.seen(
    `${standbys} standbys are synchronous`,
    ({ reign, isWritable }) =>
      isWritable && reign?.cohort.standbys.length === standbys && reign.pendingCohort === null,
  );
}

/**
 * Loses the primary, and removes a WAL segment from its successor between its appointment and the replay of that segment. The sound
 * standby has every row of the table, and the old primary has WAL that no standby has.
 */
async function damageSuccessor(life: ClusterLife, table: string, untilRemoval: () => Promise<void>) {
  await untilSynchronous(life, 2);
  const former = await life.primary();
  const [successor, sound] = (await life.standbys()) as [LocalMember, LocalMember];
  await run(life, former, `CREATE TABLE ${table} (n int)`);
  await untilIs(life, successor, count(table), "0");
  const replay = await life.sql(successor, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'");
  process.kill(Number(replay), "SIGSTOP");
  const endSegment = "SELECT pg_walfile_name(pg_switch_wal())";
  await run(life, former, endSegment, `INSERT INTO ${table} SELECT generate_series(1, 50)`);
  const segment = await life.sql(former, endSegment);
  await run(life, former, `INSERT INTO ${table} SELECT generate_series(51, ${ROWS})`);
  await untilIs(life, sound, count(table), ROWS);

  const stopSenderOf = async ({ name }: LocalMember) => {
    const sender = `SELECT pid FROM pg_stat_replication WHERE application_name LIKE '%${name}'`;
    process.kill(Number(await life.sql(former, sender)), "SIGSTOP");
  };
  await stopSenderOf(sound);
  // A position at a page boundary could be inside a torn record.
  do await run(life, former, "SELECT pg_logical_emit_message(true, 'test', 'more')");
  while ((await life.sql(former, "SELECT (pg_current_wal_flush_lsn() - '0/0') % 1024")) === "0");
  await stopSenderOf(successor);
  await run(life, former, "CHECKPOINT");
  await life.cluster.killEverything(former);
  await untilRemoval();
  await untilIs(life, sound, "SELECT current_setting('primary_conninfo') <> ''", "t");
  rmSync(join(successor.dataDirectory, "pg_wal", segment));
  process.kill(Number(replay), "SIGCONT");
  return { former, successor, sound };
}

const signalCount = (life: ClusterLife, member: LocalMember) =>
  life.countEvents(member, "supervisor.promote.signalled");

/** The primary returns from a young snapshot. @returns the standby that has the later commits, and starts last. */
async function loseEndOfPrimary(life: ClusterLife, table: string): Promise<LocalMember> {
  await untilSynchronous(life, 2);
  const primary = await life.primary();
  const [early, late] = (await life.standbys()) as [LocalMember, LocalMember];
  await run(life, primary, `CREATE TABLE ${table} (n int)`);
  await life.cluster.killEverything(early);
  await untilSynchronous(life, 1);
  // Without members, the Raft log records no position that would expose the snapshot.
  for (const member of [primary, late]) await life.cluster.killMemberProcess(member);
  const volume = dirname(primary.dataDirectory);
  life.cluster.freezeEverything(primary);
  expect(Bun.spawnSync(["cp", "-a", volume, `${volume}.snapshot`]).stderr.toString()).toBe("");
  life.cluster.thawEverything(primary);
  await run(life, primary, `INSERT INTO ${table} SELECT generate_series(1, ${ROWS})`);
  for (const member of [primary, late]) await life.cluster.killEverything(member);
  rmSync(volume, { recursive: true });
  renameSync(`${volume}.snapshot`, volume);

  for (const member of [primary, early]) await life.cluster.start(member);
  await life.seen("the cluster takes writes", ({ isWritable }) => isWritable);
  expect(await life.sql(await life.primary(), count(table))).toBe("0");
  await life.cluster.start(late);
  return late;
}

describeLife(
  "a successor whose WAL is damaged after its appointment",
  () => makeCluster(3),
  (part) => {
    part("gets no promote signal, and a member with every commit takes over", async (life) => {
      await life.bringUp();
      const [damaged] = (await life.standbys()) as [LocalMember];
      const { former } = await damageSuccessor(life, "kept", async () => {
        await life.seen("it is appointed", ({ reign }) => reign?.primary === damaged.name);
      });
      await life.cluster.start(former);
      await life.seen("writes go on", ({ isWritable }) => isWritable);
      expect(await life.sql(await life.primary(), count("kept"))).toBe(ROWS);
      expect(signalCount(life, damaged)).toBe(0);
    });
  },
);

describeLife(
  "commits that a failover has lost",
  () => makeCluster(3),
  (part) => {
    part(
      "stay on a standby that starts after the primary has returned from a young snapshot",
      async (life) => {
        await life.bringUp();
        const late = await loseEndOfPrimary(life, "first");
        const { text, hint } = await untilKept(life, late);
        expect(text).not.toContain(wording("commits-wait-meanwhile"));
        expect(hint).toContain(`:${late.postgresPort}`);
        await untilIs(life, late, count("first"), ROWS);
        const [failover] = JSON.parse(await life.command("history", "--output", "json"));
        expect(failover.loss).toContain(wording("another-member-had-more"));

        // With the successor's history file, PostgreSQL would not return to these rows by itself.
        const successor = await life.primary();
        await life.cluster.killEverything(late);
        const [from, to] = [join(successor.dataDirectory, "pg_wal"), join(late.dataDirectory, "pg_wal")];
        for (const name of readdirSync(from).filter((each) => each.endsWith(".history")))
          writeFileSync(join(to, name), readFileSync(join(from, name)));
        await life.cluster.start(late);
        await untilIs(life, late, count("first"), ROWS);

        await life.command("member", "reinit", late.name);
        await life.untilWhole();
        await life.untilNoWarning();
        expect(await life.sql(late, count("first"))).toBe("0");
      },
    );

    part("return to the cluster if an operator adopts the kept data", async (life) => {
      const late = await loseEndOfPrimary(life, "second");
      await untilKept(life, late);
      await life.command("restore", "adopt", late.name, "--yes");
      expect((await life.untilWhole()).reign?.primary).toBe(late.name);
      await life.untilNoWarning();
      for (const member of life.cluster.members) await untilIs(life, member, count("second"), ROWS);
    });
  },
);
