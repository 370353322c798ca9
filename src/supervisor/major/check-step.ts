/** The checks of one host, beside its running server. */

import { existsSync } from "node:fs";
import { renderBytes } from "../../base/byte-size.ts";
import { codeNote, KEEPS_REPLICATION_FROM } from "../../cluster/major/major-upgrade.ts";
import { freeBytesIn } from "../../disk/room.ts";
import { controlOf } from "../../postgres/control-data.ts";
import { requireMovable } from "../../postgres/major/own-entries.ts";
import { askAlone, initdbLike, pgUpgrade, type UpgradeRun } from "../../postgres/major/pg-upgrade.ts";
import { surveyServer } from "../../postgres/major/survey-server.ts";
import { tablespacesOf, versionDirectoriesOf } from "../../postgres/tablespaces.ts";
import { requireArchiveNear } from "./archive-rest.ts";
import { checkArchive } from "./check-archive.ts";
import { requireLinksOutside, runOf, type StepResult, serverOf, type UpgradeJob } from "./upgrade-job.ts";
import { presentWalOf, removeNewData, upgradeWalOf } from "./upgrade-places.ts";

/** New catalogs, their dump, and the WAL that makes them. */
const CATALOG_COPIES = 3;
const SPARE_BYTES = 200 * 2 ** 20;

/** On the host that runs `pg_upgrade` the empty new data stays, so that `initdb` is no part of the pause. */
export async function check(job: UpgradeJob): Promise<StepResult> {
  const { paths, installation, data, request } = job;
  const run = runOf(job);
  const server = serverOf(job);
  data.requireRenamable();
  requireLinksOutside(paths.dataDirectory);
  requireMovable(paths.dataDirectory);
  requireFreePlaces(job);
  const { facts, isPrimary, extensions, catalogBytes, lastArchived, ownSubscriptions, authors } =
    await surveyServer(server);
  if (facts.archive !== "none") await requireArchiveNear(job, isPrimary);
  await requireRoom(paths.dataDirectory, CATALOG_COPIES * catalogBytes + SPARE_BYTES);
  const wal = presentWalOf(paths);
  await initdbLike(run, await controlOf(installation, paths.dataDirectory), wal && upgradeWalOf(wal));
  const notes = await checkArchive(job, facts, lastArchived);
  await requireExtensions(run, extensions);
  await pgUpgrade(run, server.port);
  if (request.isUpgrader !== true) await removeNewData(paths, null);
  const own = `the subscriptions ${ownSubscriptions.join(", ")} end with the server that they receive from. Stop the writers of their source databases first: if a change is left over, the upgrade is undone`;
  const isAtRisk = ownSubscriptions.length > 0 && installation.major >= KEEPS_REPLICATION_FROM;
  return {
    facts,
    notes: [...notes, ...(isAtRisk ? [own] : []), ...(authors.length > 0 ? [codeNote(authors)] : [])],
  };
}

function requireFreePlaces({ paths: { asideDirectory, dataDirectory }, request }: UpgradeJob): void {
  const parts = tablespacesOf(dataDirectory).flatMap((place) => versionDirectoriesOf(place, request.to));
  const [taken] = [asideDirectory, ...parts].filter((each) => existsSync(each));
  if (taken !== undefined) throw new Error(`${taken} exists, and the upgrade needs that name. Move it away`);
}

async function requireRoom(directory: string, bytes: number): Promise<void> {
  const freeBytes = await freeBytesIn(directory);
  if (freeBytes >= bytes) return;
  throw new Error(
    `the new catalogs need about ${renderBytes(bytes)} beside ${directory}, and ${renderBytes(freeBytes)} are free`,
  );
}

/** `pg_upgrade` looks only for libraries, and needs no control files. */
async function requireExtensions(run: UpgradeRun, needed: readonly string[]): Promise<void> {
  const said = await askAlone(run, "made", "SELECT name FROM pg_available_extensions");
  const missing = needed.filter((name) => !said.includes(`name = "${name}"`));
  if (missing.length === 0) return;
  throw new Error(
    `PostgreSQL ${run.made.programs.major} lacks the extensions ${missing.join(", ")}. Install them for it, or drop them`,
  );
}
