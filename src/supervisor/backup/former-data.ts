/**
 * Checks the backup and archive storage of a new, empty cluster for data that an earlier cluster has left
 * there. The check writes nothing.
 */
import { readdir } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { describeStanzaLocation, type PgBackRest } from "../../cluster/backup/backup-tool.ts";
import type { StorageFinding } from "../../cluster/backup/storage-finding.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { isMountPoint, whyNotMounted } from "../../disk/mount-point.ts";
import { resolveLinks } from "../../disk/resolve-links.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { describeStanza } from "./pgbackrest-driver.ts";

/**
 * Matches the name of a guacamole backup, of a plain or compressed WAL segment, or of the archive directory
 * of a later major version.
 */
const CLUSTER_FILE_NAME = /^(?:\d{4}-\d\d-\d\dT\d{6}Z-|[0-9A-F]{24}|major-\d)/;

/** Returns one finding for each directory or stanza that is not known to be empty. */
export async function findFormerData(
  { directories, stanzas }: Pick<SupervisorRequest<"find-former-data">, "directories" | "stanzas">,
  dataDirectory: string,
  fstabFile = "/etc/fstab",
): Promise<readonly StorageFinding[]> {
  const findings: StorageFinding[] = [];
  const check = async (place: string, find: () => Promise<string | null>) => {
    try {
      const has = await find();
      if (has !== null) findings.push({ place, has });
    } catch (error) {
      findings.push({ place, problem: messageOf(error) });
    }
  };
  for (const directory of directories)
    await check(directory, () => formerDataInDirectory(directory, fstabFile));
  for (const tool of stanzas)
    await check(describeStanzaLocation(tool.stanza), () => formerDataInStanza(tool, dataDirectory));
  return findings;
}

/**
 * Returns the name of one backup or WAL file in the directory, or null if it has none.
 * @throws {Error} if the directory's disk may not be mounted.
 */
async function formerDataInDirectory(directory: string, fstabFile: string): Promise<string | null> {
  const names = await unlessMissing(readdir(directory));
  const found = names?.filter((name) => CLUSTER_FILE_NAME.test(name)).toSorted()[0];
  if (found !== undefined) return found;
  const realPath = await resolveLinks(resolve(directory));
  const problem = whyNotMounted([directory, realPath], fstabFile);
  if (problem !== null) throw new Error(problem);
  if (names === null) await requireMountedParent(directory);
  return null;
}

/**
 * Checks the nearest existing parent of a directory that does not exist yet. An empty parent that is not a
 * mount point may be where a disk should be mounted, so the directory cannot be assumed to be empty.
 */
async function requireMountedParent(directory: string): Promise<void> {
  const parent = dirname(directory);
  const names = await unlessMissing(readdir(parent));
  if (names === null) return requireMountedParent(parent);
  if (names.length === 0 && !isMountPoint(parent))
    throw new Error(`${parent} is empty: mount its disk, or make ${directory}`);
}

/**
 * Describes the system for which a repository already has the stanza, or returns null if no repository has
 * it.
 * @throws {Error} if no repository has the stanza and one of them cannot be read.
 */
async function formerDataInStanza(tool: PgBackRest, dataDirectory: string): Promise<string | null> {
  const repositories = await describeStanza(tool, dataDirectory);
  const usedRepository = repositories.find(({ system }) => system !== null);
  if (usedRepository !== undefined)
    return `the system ${usedRepository.system} in repository ${usedRepository.key}`;
  const problem = repositories.find((each) => each.problem !== undefined)?.problem;
  if (problem !== undefined) throw new Error(problem);
  return null;
}
