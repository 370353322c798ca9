/**
 * The steps that create the data of the new major version: `upgrade` from the primary's data, and `relink`
 * from a standby's data.
 */

import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import type { UpgradedData } from "../../cluster/major-upgrade/major-upgrade.ts";
import { controlOf } from "../../postgres/control-data.ts";
import { describeUpgraded, writeBundle } from "../../postgres/major-upgrade/bundle.ts";
import {
  pgUpgrade,
  takeOutdatedExtensions,
  type UpgradeRun,
} from "../../postgres/major-upgrade/pg-upgrade.ts";
import { type Relink, relink } from "../../postgres/major-upgrade/relink.ts";
import { archiveRest } from "./archive-rest.ts";
import { newPrograms, requireEnded, runOf, type StepResult, type UpgradeJob } from "./upgrade-job.ts";
import { presentWalOf, upgradePlaces, upgradeWalOf } from "./upgrade-places.ts";

/**
 * The step `upgrade`, on the primary's host. It archives the last WAL, runs `pg_upgrade`, and writes the
 * bundle for the standbys.
 */
export async function upgrade(job: UpgradeJob): Promise<StepResult> {
  const run = runOf(job);
  await requireEnded(job);
  if (!existsSync(run.made.dataDirectory))
    throw new Error(`${run.made.dataDirectory} has disappeared since the checks`);
  const doubts = await archiveRest(job);
  const { made, notes } = await upgradeAndBundle(job, run);
  return { made, notes: [...doubts, ...notes] };
}

/** Runs `pg_upgrade`, and writes the bundle. The trial upgrade of a copy uses this function too. */
export async function upgradeAndBundle({ paths, clock }: UpgradeJob, run: UpgradeRun) {
  const { programs, dataDirectory } = run.made;
  const fromMs = clock.nowMs();
  const { mtimeNs } = statSync(join(run.old.dataDirectory, "global", "pg_control"), { bigint: true });
  await pgUpgrade(run, null);
  const outdated = takeOutdatedExtensions(run.workDirectory);
  const control = await controlOf(programs, dataDirectory);
  if (control.state !== "shut down") throw new Error(`pg_upgrade left the data in state '${control.state}'`);
  const { manifest, synced } = await describeUpgraded(run.old.dataDirectory, dataDirectory, control, mtimeNs);
  const [bundleHash] = await Promise.all([
    writeBundle(upgradePlaces(paths).bundleFile, dataDirectory, manifest),
    synced,
  ]);
  const { systemIdentifier } = control;
  const made: UpgradedData = { systemIdentifier, bundleHash, tookMs: Math.round(clock.nowMs() - fromMs) };
  const note = `PostgreSQL ${programs.major} has newer versions of the extensions ${outdated.join(", ")}: ALTER EXTENSION … UPDATE in each database that has them`;
  return { made, manifest, notes: outdated.length === 0 ? [] : [note] };
}

/**
 * The step `relink`, on a standby's host. It builds the new data from the primary's bundle and from the
 * standby's own files.
 */
export async function relinkOwn(job: UpgradeJob, read: Relink["read"]): Promise<StepResult> {
  const { paths, request, signal } = job;
  const { made } = request;
  if (made === undefined) throw new Error("the request does not identify the primary's upgraded data");
  const old = await requireEnded(job);
  const { newDirectory } = upgradePlaces(paths);
  const wal = presentWalOf(paths);
  const { linked, fetched } = await relink({
    oldDirectory: paths.dataDirectory,
    newDirectory,
    walDirectory: wal && upgradeWalOf(wal),
    bundleHash: made.bundleHash,
    read,
    signal,
  });
  const { systemIdentifier, hasChecksums } = await controlOf(newPrograms(job), newDirectory);
  // The leader has already compared the checksum settings, unless the leader is of an earlier release.
  // `pg_checksums` may also have run since.
  if (hasChecksums && !old.hasChecksums)
    throw new Error("this standby has no data checksums, but the primary does. Leave it out with --clone");
  const copied = fetched === 0 ? "" : `, and copied ${fetched} that differed from the primary's`;
  return { made: { ...made, systemIdentifier }, notes: [`has linked ${linked} files of its own${copied}`] };
}
