/** The checks of one host, beside its running server. */
import { existsSync } from "node:fs";
import { statfs } from "node:fs/promises";
import { renderBytes } from "../../base/byte-size.ts";
import { fetchFromArchive } from "../../postgres/backup/fetch-from-archive.ts";
import { askAlone, initdbLike, pgUpgrade, type UpgradeRun } from "../../postgres/major/pg-upgrade.ts";
import { surveyServer } from "../../postgres/major/survey-server.ts";
import { tablespacesOf, versionDirectoriesOf } from "../../postgres/tablespaces.ts";
import { controlOf, runOf, type StepResult, serverOf, type UpgradeJob } from "./upgrade-job.ts";
import { presentWalOf, removeNewData, upgradeWalOf } from "./upgrade-places.ts";

/** New catalogs, their dump, and the WAL that makes them. */
const CATALOG_COPIES = 3;
const SPARE_BYTES = 200 * 2 ** 20;
/** The first file that the new major archives. */
const FIRST_HISTORY = "00000002.history";

/** On the host that runs `pg_upgrade` the empty new data stays, so that `initdb` is no part of the pause. */
export async function check(job: UpgradeJob): Promise<StepResult> {
  const { paths, installation, data, request } = job;
  const run = runOf(job);
  const server = serverOf(job);
  data.requireRenamable();
  requireFreePlaces(job);
  const { facts, extensions, catalogBytes } = await surveyServer(server);
  await requireRoom(paths.dataDirectory, CATALOG_COPIES * catalogBytes + SPARE_BYTES);
  await requireEmptyArchive(job);
  const wal = presentWalOf(paths);
  await initdbLike(run, await controlOf(installation, paths.dataDirectory), wal && upgradeWalOf(wal));
  await requireExtensions(run, extensions);
  await pgUpgrade(run, server.port);
  if (request.isUpgrader !== true) await removeNewData(paths, null);
  return { facts };
}

function requireFreePlaces({ paths: { asideDirectory, dataDirectory }, request }: UpgradeJob): void {
  const parts = tablespacesOf(dataDirectory).flatMap((place) => versionDirectoriesOf(place, request.to));
  const [taken] = [asideDirectory, ...parts].filter((each) => existsSync(each));
  if (taken !== undefined) throw new Error(`${taken} exists, and the upgrade needs that name. Move it away`);
}

async function requireRoom(directory: string, bytes: number): Promise<void> {
  const { bavail, bsize } = await statfs(directory);
  if (bavail * bsize >= bytes) return;
  throw new Error(
    `the new catalogs need about ${renderBytes(bytes)} beside ${directory}, and ${renderBytes(bavail * bsize)} are free`,
  );
}

async function requireEmptyArchive({
  request: { restoreCommand },
  paths,
  signal,
}: UpgradeJob): Promise<void> {
  if (restoreCommand === undefined) return;
  const path = "pg_wal/guacamole-upgrade-probe";
  const { dataDirectory } = paths;
  const isThere = await fetchFromArchive({ dataDirectory, restoreCommand, wal: FIRST_HISTORY, path, signal });
  const fetched = Bun.file(`${dataDirectory}/${path}`);
  if (!(await fetched.exists())) return;
  await fetched.delete();
  if (isThere) throw new Error(`the new archive has ${FIRST_HISTORY} already. Name an empty place`);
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
