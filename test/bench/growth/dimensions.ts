/** What can grow, and the jobs whose work grows with it. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import {
  addOldSegments,
  numbered,
  startEmptyServer,
  startServerOnTimeline,
  startServerWithDatabases,
  startServerWithTables,
} from "./fixtures.ts";
import { type LoneMember, makeOwnedDirectory } from "./lone-member.ts";
import { untilQuiet } from "./meter.ts";

export interface Trial {
  readonly member: LoneMember;
  readonly size: number;
  /** Measures a job. Its `signal` aborts after `limits` times the time limit. */
  measure(job: string, work: (signal: AbortSignal) => Promise<unknown>, limits?: number): Promise<void>;
}

export interface Dimension {
  /** The usual size. The other one is ten times that. */
  readonly size: number;
  run(trial: Trial): Promise<void>;
}

const POLL_MS = 500;
/** As many declarations as fit into a request. */
const DECLARED_AT_ONCE = 2_500;
export const READING = "read: ";

export const DIMENSIONS: Readonly<Record<string, Dimension>> = {
  tables: { size: 5_000, run: growTables },
  databases: { size: 100, run: growDatabases },
  roles: { size: 1_000, run: growRoles },
  "archived-files": { size: 20_000, run: growArchive },
  timelines: { size: 200, run: growTimelines },
};

async function growTables(trial: Trial): Promise<void> {
  const { member, size, measure } = trial;
  await startServerWithTables(member, size);
  await member.form();
  await member.sql("postgres", "alter system set wal_level = logical");
  await measureAdoption(trial);
  await member.command("adopt", "m1", "--yes");
  const shop = "/v1/access/databases/shop";
  const declare = (job: string, ...command: readonly string[]) =>
    measure(job, async (signal) => {
      await member.command(...command, "--yes", "--no-wait");
      await untilInForce(member, shop, signal);
    });
  await declare("publish a schema", "publication", "set", "shop", "everything", "--schema", "public");
  const grant = ["database", "grant", "shop", "select", "--in", "public", "--to", "reports"];
  const columns = numbered("t", 150).map((table) => `${table}(amount)`);
  await declare("grant on 150 columns", ...grant.with(3, "update"), "--on", "columns", "--named", ...columns);
  await declare("grant on all tables", ...grant, "--on", "tables");
  await measurePeriodicJobs(trial, shop);
  await measureReading(trial, "publication list", "database list");
}

async function growDatabases(trial: Trial): Promise<void> {
  const { member, size, measure } = trial;
  await startServerWithDatabases(member, size);
  await member.form();
  await measureAdoption(trial);
  // The other jobs are measured also for a build that cannot adopt so many databases.
  const allow = (isAllowed: boolean) =>
    `update pg_database set datallowconn = ${isAllowed} where datname ~ '^tenant'`;
  await member.sql("postgres", allow(false));
  await member.command("adopt", "m1", "--yes");
  await member.sql("postgres", allow(true));
  // All are declared, and every tenth with a privilege that it has already, so that it is read and not written.
  const declared = { schemas: { public: { privileges: { public: ["usage"] } } } };
  const databases = Object.fromEntries(
    numbered("tenant", size).map((name) => [name, name.endsWith("0") ? declared : {}]),
  );
  await member.api("PATCH", "/v1/access/databases", { databases });
  await measurePeriodicJobs(trial, `/v1/access/databases/tenant${size}`);
  await measureReading(trial, "database list", "publication list");
  await measure("one more role", (signal) => addRole(member, signal));
}

async function growRoles(trial: Trial): Promise<void> {
  const { member, size, measure } = trial;
  await startEmptyServer(member);
  await member.form();
  await member.command("adopt", "m1", "--yes");
  const last = `/v1/access/roles/user${size}`;
  await measure("declare all", async (signal) => {
    await member.api("PUT", "/v1/access/roles/staff", { login: false });
    const roles = numbered("user", size).map((name) => [
      name,
      { login: true, memberOf: { staff: "member" } },
    ]);
    for (let from = 0; from < size; from += DECLARED_AT_ONCE)
      await member.api("PATCH", "/v1/access/roles", {
        roles: Object.fromEntries(roles.slice(from, from + DECLARED_AT_ONCE)),
      });
    await untilInForce(member, last, signal);
  });
  await measure("one more role", (signal) => addRole(member, signal));
  await measurePeriodicJobs(trial, last);
  await measureReading(trial, "role list", "hba show");
}

async function growArchive(trial: Trial): Promise<void> {
  const { member, size, measure } = trial;
  await startEmptyServer(member);
  await member.form();
  await member.command("adopt", "m1", "--yes");
  const archive = makeOwnedDirectory(join(member.directory, "archive"));
  await member.command("backup", "set", "--archive-dir", archive, "--restart", "--yes");
  const newest = await addOldSegments(member, archive, size);
  await measure("`backup create`", () => member.command("backup", "create"));
  await member.sql("postgres", "create table after_backup ()", "select pg_switch_wal()");
  await measurePeriodicJobs(trial, null);
  // Retention looks at the archive only once the archive check has found the backup restorable.
  const preview = "backup set --keep-full 1 --dry-run";
  const findsOldWal = async () =>
    (await member.command(...preview.split(" "))).includes("older WAL is expired");
  await poll(findsOldWal, AbortSignal.timeout(WAIT_MS_MAX));
  await measureReading(trial, "backup list", preview);
  const removeAll = async (signal: AbortSignal) => {
    await member.command("backup", "set", "--keep-full", "1", "--yes");
    await poll(() => !existsSync(newest), signal);
  };
  await measure("retention removes all", removeAll, 3);
}

async function growTimelines(trial: Trial): Promise<void> {
  const { member, size, measure } = trial;
  await startServerOnTimeline(member, size);
  await member.form();
  await measure("`adopt`", () => member.command("adopt", "m1", "--yes"));
  await measure("`restart`", () => member.command("restart", "--yes"));
  await measurePeriodicJobs(trial, null);
  await measureReading(trial, "history");
}

function measureAdoption({ member, measure }: Trial): Promise<void> {
  return measure("`adopt --dry-run`", () => member.command("adopt", "m1", "--dry-run"), 3);
}

/** A member that starts runs each of its loops at once. It gets three times the limit, because it pauses between databases. */
async function measurePeriodicJobs({ member, measure }: Trial, declaration: string | null): Promise<void> {
  await member.stop();
  const work = async (signal: AbortSignal) => {
    await member.start();
    await poll(() => member.isWritable(), signal);
    if (declaration === null) await untilQuiet(member, signal);
    else await untilInForce(member, declaration, signal);
  };
  await measure("start, and each periodic job once", work, 3);
}

async function measureReading({ member, measure }: Trial, ...commands: readonly string[]): Promise<void> {
  await measure(`${READING}a scrape`, () => member.api("GET", "/metrics"));
  const bundle = join(member.directory, "bundle.tar.gz");
  await measure(`${READING}\`support-bundle\``, () => member.command("support-bundle", bundle));
  for (const command of ["status", "doctor", "explain", "spec export", ...commands])
    await measure(`${READING}\`${command}\``, () => member.command(...command.split(" ")));
}

async function addRole(member: LoneMember, signal: AbortSignal): Promise<void> {
  await member.api("PUT", "/v1/access/roles/newcomer", { login: true });
  await untilInForce(member, "/v1/access/roles/newcomer", signal);
}

async function untilInForce(member: LoneMember, path: string, signal: AbortSignal): Promise<void> {
  await poll(async () => {
    const { state, reason } = JSON.parse(await member.api("GET", path));
    if (state === "impossible") throw new Error(`${path}: ${reason}`);
    return state === "in-force";
  }, signal);
  await untilQuiet(member, signal);
}

async function poll(isDone: () => boolean | Promise<boolean>, signal: AbortSignal): Promise<void> {
  while (!(await isDone())) {
    signal.throwIfAborted();
    await Bun.sleep(POLL_MS);
  }
}
