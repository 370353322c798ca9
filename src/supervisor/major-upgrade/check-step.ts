/** The step `check` of a major upgrade: the checks that one host runs while its server keeps running. */

import { existsSync, readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { renderBytes } from "../../base/byte-size.ts";
import { describeFault } from "../../cluster/hba/access-test-result.ts";
import {
  KEEPS_REPLICATION_FROM_MAJOR,
  userCodeWarningOf,
} from "../../cluster/major-upgrade/major-upgrade.ts";
import { firstSpaceShortage } from "../../disk/disk-space.ts";
import { requireControlData } from "../../postgres/control-data.ts";
import { testAccessRules } from "../../postgres/hba/validate-access.ts";
import { requireMovable } from "../../postgres/major-upgrade/carried-over-entries.ts";
import {
  initdbLike,
  pgUpgrade,
  querySingleUser,
  type UpgradeRun,
} from "../../postgres/major-upgrade/pg-upgrade.ts";
import {
  bootstrapSuperuserOf,
  type ServerSurvey,
  surveyServer,
} from "../../postgres/major-upgrade/survey-server.ts";
import { testSchema } from "../../postgres/major-upgrade/try-schema.ts";
import { tablespacesOf, versionDirectoriesOf } from "../../postgres/tablespaces.ts";
import { requireArchiveCaughtUp } from "./archive-remaining-wal.ts";
import { checkArchive } from "./check-archive.ts";
import { testRelink } from "./trial-steps.ts";
import {
  requireTablespacesAndWalOutside,
  type StepResult,
  serverOf,
  type UpgradeJob,
  upgradeRunOf,
} from "./upgrade-job.ts";
import {
  removeNewData,
  separateWalDirectoryOf,
  trialDataPathsOf,
  upgradePathsOf,
  upgradeWalDirectoryOf,
} from "./upgrade-paths.ts";

const SPARE_BYTES = 200 * 2 ** 20;

/**
 * Runs this host's checks. The host that will run `pg_upgrade` keeps the empty new data, so that `initdb`
 * does not add to the downtime.
 */
export async function checkHost(job: UpgradeJob): Promise<StepResult> {
  const { paths, installation, data, request } = job;
  const run = upgradeRunOf(job);
  const server = serverOf(job);
  data.requireRenamable();
  requireTablespacesAndWalOutside(paths.dataDirectory);
  requireMovable(paths.dataDirectory);
  requireUnusedPaths(job);
  const { facts, isPrimary, extensions, catalogBytes, lastArchived, locks, ownSubscriptions, authors } =
    await surveyServer(server);
  if (facts.archive !== "none") await requireArchiveCaughtUp(job, isPrimary);
  const superuser = await bootstrapSuperuserOf(server);
  if (!superuser.canLogIn)
    throw new Error(
      `pg_upgrade logs in as the role that initdb has created, which is ${superuser.name}. Allow that until the upgrade is done: ALTER ROLE "${superuser.name.replaceAll('"', '""')}" SUPERUSER LOGIN`,
    );
  const control = await requireControlData(installation, paths.dataDirectory);
  await requireFreeSpace(paths.dataDirectory, catalogBytes, control.walSegmentBytes);
  const wal = separateWalDirectoryOf(paths);
  await initdbLike(run, server, control, wal && upgradeWalDirectoryOf(wal));
  const newControl = await requireControlData(run.made.programs, run.made.dataDirectory);
  await testRelink(job, newControl);
  const notes = await checkArchive(job, facts, lastArchived);
  await requireExtensions(run, extensions);
  await requireRulesAccepted(job, run);
  const canCheckLive = superuser.name === "postgres";
  if (canCheckLive) await pgUpgrade(run, server.port);
  const uncheckedNote = `pg_upgrade --check was left out, because it would have to log in to the running server as ${superuser.name}, the role that initdb has created. pg_upgrade makes these checks during the downtime, and --rehearse makes them on a copy`;
  const schemaNotes = isPrimary ? await testSchemaOf(job) : [];
  if (request.isUpgrader !== true) await removeNewData(paths, null);
  const subscriptionsNote = `the subscriptions ${ownSubscriptions.join(", ")} replicate from this same server, and stop with it. Stop writes to their source databases first: if a change is not yet replicated, the upgrade is undone`;
  const areSubscriptionsAtRisk =
    ownSubscriptions.length > 0 && installation.major >= KEEPS_REPLICATION_FROM_MAJOR;
  const locksNote = `max_locks_per_transaction stays at ${locks}, which has room for half as many locks from PostgreSQL 19 on. If it was chosen for an earlier major version, double it`;
  const losesLocks = isPrimary && locks !== null && installation.major < 19 && request.to >= 19;
  return {
    facts: { ...facts, build: newControl.build },
    notes: [
      ...notes,
      ...(isPrimary && !canCheckLive ? [uncheckedNote] : []),
      ...schemaNotes,
      ...(areSubscriptionsAtRisk ? [subscriptionsNote] : []),
      ...(losesLocks ? [locksNote] : []),
      ...(authors.length > 0 ? [userCodeWarningOf(authors)] : []),
    ],
  };
}

/**
 * Tests the schema in the directory of the trial upgrade, whose servers and files are cleaned up even after a
 * crash. Code of non-superuser roles may run only in a real upgrade, because the operator has then accepted
 * that `pg_upgrade` runs that code.
 */
function testSchemaOf(job: UpgradeJob): Promise<readonly string[]> {
  const { paths, request, clock } = job;
  const run = upgradeRunOf(job, [paths.dataDirectory, upgradePathsOf(trialDataPathsOf(paths)).newDirectory]);
  return testSchema({ run, server: serverOf(job), mayRunCode: request.isUpgrader === true, clock });
}

function requireUnusedPaths({ paths: { asideDirectory, dataDirectory }, request }: UpgradeJob): void {
  const versionDirectories = tablespacesOf(dataDirectory).flatMap((tablespace) =>
    versionDirectoriesOf(tablespace, request.to),
  );
  const [existingPath] = [asideDirectory, ...versionDirectories].filter((each) => existsSync(each));
  if (existingPath !== undefined)
    throw new Error(`${existingPath} exists, and the upgrade needs that name. Move it away`);
}

/**
 * Checks the free space for the new catalogs and their dump, for the WAL that creates them, and for the
 * catalogs of the databases whose default tablespace is elsewhere. The WAL takes whole segments, and the test
 * of linking needs one more.
 */
async function requireFreeSpace(
  dataDirectory: string,
  catalogBytes: ServerSurvey["catalogBytes"],
  segmentBytes: number,
): Promise<void> {
  const totalBytes = [...catalogBytes.values()].reduce((sum, bytes) => sum + bytes, 0);
  const tablespaceDirectoryOf = (oid: string) =>
    [join(dataDirectory, "pg_tblspc", oid)].find(existsSync) ?? dataDirectory;
  const shortage = await firstSpaceShortage([
    { place: dataDirectory, bytes: totalBytes + SPARE_BYTES },
    { place: join(dataDirectory, "pg_wal"), bytes: totalBytes + 2 * segmentBytes },
    ...[...catalogBytes].map(([oid, bytes]) => ({ place: tablespaceDirectoryOf(oid), bytes })),
  ]);
  if (shortage === null) return;
  throw new Error(
    `the new catalogs need about ${renderBytes(shortage.bytes)} beside ${realpathSync(shortage.place)}, and ${renderBytes(shortage.freeBytes)} are free`,
  );
}

/**
 * Checks that the new major version has each needed extension. `pg_upgrade` checks only for the libraries,
 * and does not need the extensions' control files.
 */
async function requireExtensions(run: UpgradeRun, needed: readonly string[]): Promise<void> {
  const output = await querySingleUser(run, "made", "SELECT name FROM pg_available_extensions");
  const missing = needed.filter((name) => !output.includes(`name = "${name}"`));
  if (missing.length === 0) return;
  throw new Error(
    `PostgreSQL ${run.made.programs.major} lacks the extensions ${missing.join(", ")}. Install them for it, or drop them`,
  );
}

/**
 * Checks that the new major version accepts this member's `pg_hba.conf` rules. Its build may lack an
 * authentication method.
 */
async function requireRulesAccepted({ paths }: UpgradeJob, { made }: UpgradeRun): Promise<void> {
  const { binDirectory, version } = made.programs;
  const result = await testAccessRules({
    ...{ ...paths, binDirectory, version, dataDirectory: made.dataDirectory },
    workDirectory: paths.stateDirectory,
    hba: readFileSync(paths.hbaFile, "utf8"),
    ident: readFileSync(paths.identFile, "utf8"),
  });
  if (result.kind === "untried")
    throw new Error(`the pg_hba.conf rules could not be tested on PostgreSQL ${version}: ${result.why}`);
  if (result.kind === "bad")
    throw new Error(
      `PostgreSQL ${version} rejects the pg_hba.conf rules: ${result.faults.slice(0, 1).map(describeFault)}. Change them first`,
    );
}
