/** The steps that make data of the new major: of the primary's own, of a standby's own, and of a copy. */

import { existsSync, readlinkSync, statSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import type { UpgradedData } from "../../cluster/major/major-upgrade.ts";
import { runProgram } from "../../outside/program.ts";
import { controlOf } from "../../postgres/control-data.ts";
import { removeStandbySignal } from "../../postgres/data-directory.ts";
import { describeUpgraded, writeBundle } from "../../postgres/major/bundle.ts";
import {
  askAlone,
  initdbLike,
  pgUpgrade,
  takeOutdatedExtensions,
  type UpgradeRun,
} from "../../postgres/major/pg-upgrade.ts";
import { type Relink, relink } from "../../postgres/major/relink.ts";
import { superuserAt } from "../../postgres/major/survey-server.ts";
import { linksOf, mappingOption } from "../../postgres/tablespaces.ts";
import { whyNoRoomBeside } from "../replication/clone-room.ts";
import { archiveRest } from "./archive-rest.ts";
import {
  newPrograms,
  requireEnded,
  runOf,
  type StepResult,
  serverOf,
  type UpgradeJob,
} from "./upgrade-job.ts";
import {
  presentWalOf,
  rehearsedIn,
  removeNewData,
  sealTablespaces,
  upgradePlaces,
  upgradeWalOf,
} from "./upgrade-places.ts";

/** On the primary's host. */
export async function upgrade(job: UpgradeJob): Promise<StepResult> {
  const run = runOf(job);
  await requireEnded(job);
  if (!existsSync(run.made.dataDirectory))
    throw new Error(`${run.made.dataDirectory} has gone since the checks`);
  const doubts = await archiveRest(job);
  const { notes = [], ...result } = await upgradeAndBundle(job, run);
  return { ...result, notes: [...doubts, ...notes] };
}

async function upgradeAndBundle({ paths, clock }: UpgradeJob, run: UpgradeRun): Promise<StepResult> {
  const { programs, dataDirectory } = run.made;
  const fromMs = clock.nowMs();
  const { mtimeNs } = statSync(join(run.old.dataDirectory, "global", "pg_control"), { bigint: true });
  await pgUpgrade(run, null);
  const outdated = takeOutdatedExtensions(run.workDirectory);
  const control = await controlOf(programs, dataDirectory);
  if (control.state !== "shut down") throw new Error(`pg_upgrade has left data that is '${control.state}'`);
  const { manifest, synced } = await describeUpgraded(run.old.dataDirectory, dataDirectory, control, mtimeNs);
  const [bundleHash] = await Promise.all([
    writeBundle(upgradePlaces(paths).bundleFile, dataDirectory, manifest),
    synced,
  ]);
  const { systemIdentifier } = control;
  const made: UpgradedData = { systemIdentifier, bundleHash, tookMs: Math.round(clock.nowMs() - fromMs) };
  const note = `PostgreSQL ${programs.major} has newer versions of the extensions ${outdated.join(", ")}: ALTER EXTENSION … UPDATE in each database that has them`;
  return { made, notes: outdated.length === 0 ? [] : [note] };
}

/** On a standby's host. */
export async function relinkOwn(job: UpgradeJob, read: Relink["read"]): Promise<StepResult> {
  const { paths, request, signal } = job;
  const { made } = request;
  if (made === undefined) throw new Error("the primary's new data is not named");
  await requireEnded(job);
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
  const { systemIdentifier } = await controlOf(newPrograms(job), newDirectory);
  const copied = fetched === 0 ? "" : `, and copied ${fetched} that differed from the primary's`;
  return { made: { ...made, systemIdentifier }, notes: [`has linked ${linked} files of its own${copied}`] };
}

/** Upgrades a base backup of this host's server, and removes it. */
export async function rehearse(job: UpgradeJob): Promise<StepResult> {
  const { paths, installation } = job;
  const places = upgradePlaces(paths);
  const server = serverOf(job);
  const lack = await whyNoRoomBeside(paths.dataDirectory);
  if (lack !== null) throw new Error(lack);
  const [copy, made] = rehearsedIn(places);
  const run = runOf(job, [copy, made]);
  await mkdir(places.rehearsalDirectory, { mode: 0o700 });
  const mappings = linksOf(paths.dataDirectory).map((link, at) =>
    mappingOption(readlinkSync(link), join(places.rehearsalDirectory, `tablespace-${at}`)),
  );
  const copied = await runProgram({
    command: [
      join(server.binDirectory, "pg_basebackup"),
      ...[`--pgdata=${copy}`, ...mappings, "--checkpoint=fast", "--no-password", "--no-manifest"],
    ],
    environment: { ...superuserAt(server), PGOPTIONS: "" },
    ...job.program,
  });
  if (!copied.ok) throw new Error(copied.error.message);
  removeStandbySignal(copy);
  await recoverCopy(run);
  await initdbLike(run, await controlOf(installation, copy), null);
  const result = await upgradeAndBundle(job, run);
  await removeNewData(paths, null);
  return result;
}

/** WAL names a new tablespace by its path, which is the running server's. Without a link to it, recovery ends before it writes there. */
async function recoverCopy(run: UpgradeRun): Promise<void> {
  sealTablespaces(run.old.dataDirectory, true);
  try {
    await askAlone(run, "old", "SELECT");
  } catch (error) {
    if (!messageOf(error).includes("pg_tblspc/")) throw error;
    throw new Error(
      "a tablespace was created since the last checkpoint, so the copy cannot be recovered beside the data. Run CHECKPOINT on the primary, and rehearse again",
      { cause: error },
    );
  }
  sealTablespaces(run.old.dataDirectory, false);
}
