/**
 * The steps that create the data of the new major version: `upgrade` from the primary's data, and `relink`
 * from a standby's data.
 */

import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import type { UpgradedData } from "../../cluster/major-upgrade/major-upgrade.ts";
import { requireControlData } from "../../postgres/control-data.ts";
import { buildManifest, writeBundle } from "../../postgres/major-upgrade/bundle.ts";
import {
  pgUpgrade,
  takeOutdatedExtensions,
  type UpgradeRun,
} from "../../postgres/major-upgrade/pg-upgrade.ts";
import { type RelinkOptions, relink } from "../../postgres/major-upgrade/relink.ts";
import { archiveRemainingWal } from "./archive-remaining-wal.ts";
import {
  newInstallationOf,
  requireShutDownAtCheckpoint,
  type StepResult,
  type UpgradeJob,
  upgradeRunOf,
} from "./upgrade-job.ts";
import { separateWalDirectoryOf, upgradePathsOf, upgradeWalDirectoryOf } from "./upgrade-paths.ts";

/**
 * The step `upgrade`, on the primary's host. It archives the last WAL, runs `pg_upgrade`, and writes the
 * bundle for the standbys.
 */
export async function upgradePrimary(job: UpgradeJob): Promise<StepResult> {
  const run = upgradeRunOf(job);
  await requireShutDownAtCheckpoint(job);
  if (!existsSync(run.made.dataDirectory))
    throw new Error(`${run.made.dataDirectory} has disappeared since the checks`);
  const archiveNotes = await archiveRemainingWal(job);
  const { made, notes } = await upgradeAndBundle(job, run);
  return { made, notes: [...archiveNotes, ...notes] };
}

/** Runs `pg_upgrade`, and writes the bundle. The trial upgrade of a copy uses this function too. */
export async function upgradeAndBundle({ paths, clock }: UpgradeJob, run: UpgradeRun) {
  const { programs, dataDirectory } = run.made;
  const startedAtMs = clock.nowMs();
  const { mtimeNs } = statSync(join(run.old.dataDirectory, "global", "pg_control"), { bigint: true });
  await pgUpgrade(run, null);
  const outdated = takeOutdatedExtensions(run.workDirectory);
  const control = await requireControlData(programs, dataDirectory);
  if (control.state !== "shut down") throw new Error(`pg_upgrade left the data in state '${control.state}'`);
  const { manifest, synced } = await buildManifest(run.old.dataDirectory, dataDirectory, control, mtimeNs);
  const [bundleHash] = await Promise.all([
    writeBundle(upgradePathsOf(paths).bundleFile, dataDirectory, manifest),
    synced,
  ]);
  const { systemIdentifier } = control;
  const made: UpgradedData = {
    systemIdentifier,
    bundleHash,
    tookMs: Math.round(clock.nowMs() - startedAtMs),
  };
  const note = `PostgreSQL ${programs.major} has newer versions of the extensions ${outdated.join(", ")}: ALTER EXTENSION … UPDATE in each database that has them`;
  return { made, manifest, notes: outdated.length === 0 ? [] : [note] };
}

/**
 * The step `relink`, on a standby's host. It builds the new data from the primary's bundle and from the
 * standby's own files.
 */
export async function relinkStandby(job: UpgradeJob, read: RelinkOptions["read"]): Promise<StepResult> {
  const { paths, request, signal } = job;
  const { made } = request;
  if (made === undefined) throw new Error("the request does not identify the primary's upgraded data");
  const oldControl = await requireShutDownAtCheckpoint(job);
  const { newDirectory } = upgradePathsOf(paths);
  const wal = separateWalDirectoryOf(paths);
  const { linked, fetched } = await relink({
    oldDirectory: paths.dataDirectory,
    newDirectory,
    walDirectory: wal && upgradeWalDirectoryOf(wal),
    bundleHash: made.bundleHash,
    read,
    signal,
  });
  const { systemIdentifier, hasChecksums } = await requireControlData(newInstallationOf(job), newDirectory);
  // The leader has already compared the checksum settings, but `pg_checksums` may have run since.
  if (hasChecksums && !oldControl.hasChecksums)
    throw new Error("this standby has no data checksums, but the primary does. Leave it out with --clone");
  const copiedClause = fetched === 0 ? "" : `, and copied ${fetched} that differed from the primary's`;
  return {
    made: { ...made, systemIdentifier },
    notes: [`has linked ${linked} files of its own${copiedClause}`],
  };
}
