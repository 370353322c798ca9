/** The step `check` of a major upgrade: the checks that one host runs while its server keeps running. */

import { existsSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { renderBytes } from "../../base/byte-size.ts";
import { codeNote, KEEPS_REPLICATION_FROM } from "../../cluster/major-upgrade/major-upgrade.ts";
import { firstLack } from "../../disk/room.ts";
import { controlOf } from "../../postgres/control-data.ts";
import { requireMovable } from "../../postgres/major-upgrade/own-entries.ts";
import { askAlone, initdbLike, pgUpgrade, type UpgradeRun } from "../../postgres/major-upgrade/pg-upgrade.ts";
import { type Survey, surveyServer } from "../../postgres/major-upgrade/survey-server.ts";
import { trySchema } from "../../postgres/major-upgrade/try-schema.ts";
import { tablespacesOf, versionDirectoriesOf } from "../../postgres/tablespaces.ts";
import { requireArchiveNear } from "./archive-rest.ts";
import { checkArchive } from "./check-archive.ts";
import { tryRelink } from "./trial-steps.ts";
import { requireLinksOutside, runOf, type StepResult, serverOf, type UpgradeJob } from "./upgrade-job.ts";
import { presentWalOf, removeNewData, standInFor, upgradePlaces, upgradeWalOf } from "./upgrade-places.ts";

const SPARE_BYTES = 200 * 2 ** 20;

/**
 * Runs this host's checks. The host that will run `pg_upgrade` keeps the empty new data, so that `initdb`
 * does not add to the downtime.
 */
export async function check(job: UpgradeJob): Promise<StepResult> {
  const { paths, installation, data, request } = job;
  const run = runOf(job);
  const server = serverOf(job);
  data.requireRenamable();
  requireLinksOutside(paths.dataDirectory);
  requireMovable(paths.dataDirectory);
  requireFreePlaces(job);
  const { facts, isPrimary, extensions, catalogBytes, lastArchived, locks, ownSubscriptions, authors } =
    await surveyServer(server);
  if (facts.archive !== "none") await requireArchiveNear(job, isPrimary);
  await requireRoom(paths.dataDirectory, catalogBytes);
  const wal = presentWalOf(paths);
  await initdbLike(run, server, await controlOf(installation, paths.dataDirectory), wal && upgradeWalOf(wal));
  const made = await controlOf(run.made.programs, run.made.dataDirectory);
  await tryRelink(job, made);
  const notes = await checkArchive(job, facts, lastArchived);
  await requireExtensions(run, extensions);
  await pgUpgrade(run, server.port);
  const tried = isPrimary ? await trySchemaOf(job) : [];
  if (request.isUpgrader !== true) await removeNewData(paths, null);
  const own = `the subscriptions ${ownSubscriptions.join(", ")} replicate from this same server, and stop with it. Stop writes to their source databases first: if a change is not yet replicated, the upgrade is undone`;
  const isAtRisk = ownSubscriptions.length > 0 && installation.major >= KEEPS_REPLICATION_FROM;
  const fewer = `max_locks_per_transaction stays at ${locks}, which has room for half as many locks from PostgreSQL 19 on. If it was chosen for an earlier major version, double it`;
  const losesLocks = isPrimary && locks !== null && installation.major < 19 && request.to >= 19;
  return {
    facts: { ...facts, build: made.build },
    notes: [
      ...notes,
      ...tried,
      ...(isAtRisk ? [own] : []),
      ...(losesLocks ? [fewer] : []),
      ...(authors.length > 0 ? [codeNote(authors)] : []),
    ],
  };
}

/**
 * Tests the schema in the directory of the trial upgrade, whose servers and files are cleaned up even after a
 * crash. Code of non-superuser roles may run only in a real upgrade, because the operator has then accepted
 * that `pg_upgrade` runs that code.
 */
function trySchemaOf(job: UpgradeJob): Promise<readonly string[]> {
  const { paths, request, clock } = job;
  const run = runOf(job, [paths.dataDirectory, upgradePlaces(standInFor(paths)).newDirectory]);
  return trySchema({ run, server: serverOf(job), mayRunCode: request.isUpgrader === true, clock });
}

function requireFreePlaces({ paths: { asideDirectory, dataDirectory }, request }: UpgradeJob): void {
  const parts = tablespacesOf(dataDirectory).flatMap((place) => versionDirectoriesOf(place, request.to));
  const [taken] = [asideDirectory, ...parts].filter((each) => existsSync(each));
  if (taken !== undefined) throw new Error(`${taken} exists, and the upgrade needs that name. Move it away`);
}

/**
 * Checks the free space for the new catalogs and their dump, for the WAL that creates them, and for the
 * catalogs of the databases whose default tablespace is elsewhere.
 */
async function requireRoom(dataDirectory: string, catalogBytes: Survey["catalogBytes"]): Promise<void> {
  const all = [...catalogBytes.values()].reduce((sum, bytes) => sum + bytes, 0);
  const homeOf = (oid: string) => [join(dataDirectory, "pg_tblspc", oid)].find(existsSync) ?? dataDirectory;
  const lack = await firstLack([
    { place: dataDirectory, bytes: all + SPARE_BYTES },
    { place: join(dataDirectory, "pg_wal"), bytes: all },
    ...[...catalogBytes].map(([oid, bytes]) => ({ place: homeOf(oid), bytes })),
  ]);
  if (lack === null) return;
  throw new Error(
    `the new catalogs need about ${renderBytes(lack.bytes)} beside ${realpathSync(lack.place)}, and ${renderBytes(lack.freeBytes)} are free`,
  );
}

/**
 * Checks that the new major version has each needed extension. `pg_upgrade` checks only for the libraries,
 * and does not need the extensions' control files.
 */
async function requireExtensions(run: UpgradeRun, needed: readonly string[]): Promise<void> {
  const said = await askAlone(run, "made", "SELECT name FROM pg_available_extensions");
  const missing = needed.filter((name) => !said.includes(`name = "${name}"`));
  if (missing.length === 0) return;
  throw new Error(
    `PostgreSQL ${run.made.programs.major} lacks the extensions ${missing.join(", ")}. Install them for it, or drop them`,
  );
}
