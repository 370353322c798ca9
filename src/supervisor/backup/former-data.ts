/** Looks into the storage of a cluster that is about to begin empty, for what an earlier one has left there. It writes nothing. */
import { existsSync } from "node:fs";
import { lstat, readdir, readFile, realpath } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { type PgBackRest, placeOfStanza } from "../../cluster/backup/backup-tool.ts";
import type { StorageFinding } from "../../cluster/backup/storage-finding.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { isMountPoint } from "../../disk/mount-point.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { describeStanza } from "./pgbackrest-driver.ts";

/** A backup of guacamole's, a WAL segment, also a compressed one, or the archive of a later major. */
const OF_A_CLUSTER = /^(?:\d{4}-\d\d-\d\dT\d{6}Z-|[0-9A-F]{24}|major-\d)/;

/** One finding for each place that is not known to be empty. */
export async function findFormerData(
  { directories, stanzas }: Pick<SupervisorRequest<"find-former-data">, "directories" | "stanzas">,
  dataDirectory: string,
  fstabFile = "/etc/fstab",
): Promise<readonly StorageFinding[]> {
  const findings: StorageFinding[] = [];
  const look = async (place: string, find: () => Promise<string | null>) => {
    try {
      const has = await find();
      if (has !== null) findings.push({ place, has });
    } catch (error) {
      findings.push({ place, problem: messageOf(error) });
    }
  };
  for (const directory of directories) await look(directory, () => inDirectory(directory, fstabFile));
  for (const tool of stanzas) await look(placeOfStanza(tool.stanza), () => inStanza(tool, dataDirectory));
  return findings;
}

/** @throws {Error} if its disk may be away. */
async function inDirectory(directory: string, fstabFile: string): Promise<string | null> {
  const names = await unlessMissing(readdir(directory));
  const found = names?.filter((name) => OF_A_CLUSTER.test(name)).toSorted()[0];
  if (found !== undefined) return found;
  const place = await placeOf(resolve(directory));
  for (const point of mountPointsInFstab((await unlessMissing(readFile(fstabFile, "utf8"))) ?? "")) {
    // A disk that has nothing to do with the directory may hang, or be closed to this user.
    if (!liesIn(directory, point) && !liesIn(place, point)) continue;
    if (!existsSync(point) || !isMountPoint(point))
      throw new Error(`${point} is in ${fstabFile}, and is not mounted`);
  }
  if (names === null) await requireStorageAbove(directory);
  return null;
}

/** Without links, also if its end is not made yet. @throws {Error} if a link leads to nothing. */
async function placeOf(path: string): Promise<string> {
  const place = await unlessMissing(realpath(path));
  if (place !== null) return place;
  if ((await unlessMissing(lstat(path))) !== null)
    throw new Error(`the link ${path} is broken: mount its disk, or make the directory`);
  return join(await placeOf(dirname(path)), basename(path));
}

/** A directory that is not made yet is empty, if what lies above it is more than the place for a disk. */
async function requireStorageAbove(directory: string): Promise<void> {
  const above = dirname(directory);
  const names = await unlessMissing(readdir(above));
  if (names === null) return requireStorageAbove(above);
  if (names.length === 0 && !isMountPoint(above))
    throw new Error(`${above} is empty: mount its disk, or make ${directory}`);
}

/** The second field of each line (`fstab(5)`), without the root. */
function mountPointsInFstab(fstab: string): readonly string[] {
  return fstab
    .split("\n")
    .filter((line) => !line.trimStart().startsWith("#"))
    .map((line) => (line.trim().split(/\s+/)[1] ?? "").replaceAll("\\040", " ").replace(/\/+$/, ""))
    .filter((point) => point.startsWith("/"));
}

const liesIn = (path: string, directory: string) => `${path}/`.startsWith(`${directory}/`);

/** @throws {Error} if no repository has the stanza, and one cannot be read. */
async function inStanza(tool: PgBackRest, dataDirectory: string): Promise<string | null> {
  const repositories = await describeStanza(tool, dataDirectory);
  const used = repositories.find(({ system }) => system !== null);
  if (used !== undefined) return `the system ${used.system} in repository ${used.key}`;
  const problem = repositories.find((each) => each.problem !== undefined)?.problem;
  if (problem !== undefined) throw new Error(problem);
  return null;
}
