/** How long writes pause in a major upgrade of three members, beside one bare server with the same data, and both at ten times the rows. */
import { renderBytes } from "../../../src/base/byte-size.ts";
import { pgUpgradeJobs } from "../../../src/postgres/major-upgrade/pg-upgrade.ts";
import type { ClusterStory } from "../../support/cluster-story.ts";
import { NEWEST, UpgradedLife } from "../../support/major-upgrade/upgraded-life.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { allMajors } from "../../support/postgres/postgres-majors.ts";
import type { CleanUps } from "../clean-ups.ts";
import { median } from "../measured.ts";
import { say } from "../program.ts";
import { table } from "../publish.ts";
import { BareUpgrade } from "./bare-upgrade.ts";

const TABLES = 100;
const ROWS = [200_000, 2_000_000];

export interface UpgradePauses {
  readonly rows: number;
  /** Of the database. */
  readonly bytes: number;
  readonly oursMs: number;
  readonly bareMs: number;
}

export interface MajorReport {
  readonly from: string;
  readonly to: string;
  /** One for each round and number of rows. */
  readonly runs: readonly UpgradePauses[];
}

/** From the major before the newest that is installed. */
export async function measureMajor(rounds: number, cleanUps: CleanUps): Promise<MajorReport> {
  const from = allMajors().at(-2);
  if (from === undefined)
    throw new Error(
      "an upgrade needs two majors of PostgreSQL: 'bun test/support/postgres/fetch-postgres.ts 17 18' brings them",
    );
  const runs: UpgradePauses[] = [];
  for (let round = 1; round <= rounds; round += 1)
    for (const rows of ROWS) {
      const run = await measureOnce(from.major, rows, cleanUps);
      await cleanUps.run();
      say(`major: round ${round}, ${rows} rows: ${seconds(run.oursMs)}, bare ${seconds(run.bareMs)}`);
      runs.push(run);
    }
  return { from: from.version, to: NEWEST.version, runs };
}

async function measureOnce(from: number, rows: number, cleanUps: CleanUps): Promise<UpgradePauses> {
  const life = new UpgradedLife(from);
  cleanUps.add(() => life.remove());
  await life.bringUp();
  const bytes = await fill(life, rows);
  const bare = new BareUpgrade(life);
  cleanUps.add(() => bare.remove());
  await bare.prepare(life);

  await life.startWriting();
  const oursMs = await pauseOf(life, async () => {
    await life.command("postgres", "upgrade", "--to", `${NEWEST.major}`);
  });
  // The bare server has the machine to itself.
  await life.ledger.stop();
  for (const member of life.cluster.members) await life.cluster.killEverything(member);
  await bare.startWriting();
  return { rows, bytes, oursMs, bareMs: await pauseOf(bare, () => bare.upgrade()) };
}

/** Each table has two indexes and a TOAST table. @returns the size of the database, once the standbys have it. */
async function fill(life: UpgradedLife, rows: number): Promise<number> {
  const primary = await life.primary();
  const tables = `DO $$ BEGIN FOR n IN 1..${TABLES} LOOP
    EXECUTE format('CREATE TABLE t%1$s AS SELECT id, id %% 97 AS customer, repeat(md5(id::text), 3) AS note FROM generate_series(1, %2$s) id;
      ALTER TABLE t%1$s ADD PRIMARY KEY (id); CREATE INDEX ON t%1$s (customer)', n, ${rows / TABLES});
    COMMIT;
  END LOOP; END $$`;
  for (const statement of [tables, "VACUUM ANALYZE", "CHECKPOINT"]) {
    const said = await life.sql(primary, statement);
    if (said !== "") throw new Error(said);
  }
  const endLsn = await life.sql(primary, "SELECT pg_current_wal_flush_lsn()");
  for (const standby of await life.standbys())
    await life.until(
      `${standby.name} has the tables`,
      async () => (await life.sql(standby, `SELECT pg_last_wal_replay_lsn() >= '${endLsn}'`)) === "t",
    );
  return Number(await life.sql(primary, "SELECT pg_database_size('postgres')"));
}

/** The writer's longest silence. @throws {Error} if it has lost a row. */
async function pauseOf(story: ClusterStory, upgrade: () => Promise<void>): Promise<number> {
  // Neither pays for what was written before it.
  await Bun.$`sync`;
  const fromMs = realClock.nowMs();
  await upgrade();
  await story.untilWritesGoOn();
  const pauseMs = story.ledger.longestCommitGapMs(fromMs, realClock.nowMs());
  await story.expectNothingLost();
  return pauseMs;
}

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(2)} s`;

/** In Markdown. */
export function majorTable({ runs }: MajorReport): string {
  const rows = [...Map.groupBy(runs, (run) => run.rows)].map(([count, all]) => {
    const of = (figure: keyof UpgradePauses) => median(all.map((run) => run[figure]));
    return [
      `${count.toLocaleString("en-US")} rows, ${renderBytes(of("bytes"))}`,
      seconds(of("oursMs")),
      seconds(of("bareMs")),
      (of("oursMs") / of("bareMs")).toFixed(2),
    ];
  });
  const bare = `one server, \`pg_upgrade --link --jobs=${pgUpgradeJobs()}\``;
  return table([`write downtime, with ${TABLES} tables`, "guacamole, three members", bare, "ratio"], rows);
}
