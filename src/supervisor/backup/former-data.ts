/** Looks into the storage of a cluster that is about to begin empty, for what an earlier one has left there. It writes nothing. */
import { readdir, readFile } from "node:fs/promises";
import { dirname } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { type PgBackRest, placeOfStanza } from "../../cluster/backup/backup-tool.ts";
import type { StorageFinding } from "../../cluster/backup/storage-finding.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { isMountPoint, mountPointsUnder } from "../../disk/mount-point.ts";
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
  const fstab = (await unlessMissing(readFile(fstabFile, "utf8"))) ?? "";
  const away = awaitedMounts(fstab, directory).find((point) => !mountPointsUnder("/").includes(point));
  if (away !== undefined) throw new Error(`${away} is in ${fstabFile}, and is not mounted`);
  if (names === null) await requireStorageAbove(directory);
  return null;
}

/** A directory that is not made yet is empty, if what lies above it is more than the place for a disk. */
async function requireStorageAbove(directory: string): Promise<void> {
  const above = dirname(directory);
  const names = await unlessMissing(readdir(above));
  if (names === null) return requireStorageAbove(above);
  if (names.length === 0 && !isMountPoint(above))
    throw new Error(`${above} is empty: mount its disk, or make the directory`);
}

/** The second field of each line (`fstab(5)`), if the directory lies there. */
function awaitedMounts(fstab: string, directory: string): readonly string[] {
  return fstab
    .split("\n")
    .filter((line) => !line.trimStart().startsWith("#"))
    .map((line) => (line.trim().split(/\s+/)[1] ?? "").replaceAll("\\040", " ").replace(/\/+$/, ""))
    .filter((point) => point.startsWith("/") && `${directory}/`.startsWith(`${point}/`));
}

/** @throws {Error} if no repository has the stanza, and one cannot be read. */
async function inStanza(tool: PgBackRest, dataDirectory: string): Promise<string | null> {
  const repositories = await describeStanza(tool, dataDirectory);
  const used = repositories.find(({ system }) => system !== null);
  if (used !== undefined) return `the system ${used.system} in repository ${used.key}`;
  const problem = repositories.find((each) => each.problem !== undefined)?.problem;
  if (problem !== undefined) throw new Error(problem);
  return null;
}
