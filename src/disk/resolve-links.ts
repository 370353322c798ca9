import { lstat, realpath } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { unlessMissing } from "./missing.ts";

/**
 * Resolves the symbolic links in a path, even if its last components do not exist yet.
 * @throws {Error} if a link is broken.
 */
export async function resolveLinks(path: string): Promise<string> {
  const realPath = await unlessMissing(realpath(path));
  if (realPath !== null) return realPath;
  if ((await unlessMissing(lstat(path))) !== null)
    throw new Error(`the link ${path} is broken: mount its disk, or make the directory`);
  return join(await resolveLinks(dirname(path)), basename(path));
}
