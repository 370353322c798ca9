/** Brings a base backup to the place where it is recovered, beside the member's data. */
import { readdirSync } from "node:fs";
import { rm, statfs } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { RestoreRequest } from "../cluster/restore.ts";
import { readControlData } from "../postgres/control-data.ts";
import { majorOfData } from "../postgres/data-directory.ts";
import { runProgram, serverEnvironment } from "../postgres/program.ts";
import { withPath } from "../postgres/shell-path.ts";
import { bytesIn } from "./clone-room.ts";
import type { LocalData } from "./local-data.ts";
import type { Programs } from "./programs.ts";
import { RequestRefused } from "./refused.ts";
import type { StatePaths } from "./state-directory.ts";

export interface CopyOptions {
  readonly paths: StatePaths;
  readonly installation: Programs;
  readonly data: LocalData;
}

type Source = RestoreRequest["source"];

const MEGABYTE = 2 ** 20;

/** A restore has failed, and an operator's command has printed something. That may contain a key, so it is not part of the message. */
export class CommandFailed extends Error {
  readonly output: string;

  constructor(message: string, output: string) {
    super(message);
    this.output = output;
  }
}

/** @throws {RequestRefused} where the restore cannot succeed. */
export async function requireFit({ paths, installation, data }: CopyOptions, source: Source): Promise<void> {
  if (source.kind === "command") return;
  const refuse = (why: string) => new RequestRefused("unavailable", `${source.value}: ${why}`);
  const major = majorOfData(source.value);
  if (major === null) throw refuse("there is no base backup of PostgreSQL in it");
  if (major !== installation.major)
    throw refuse(`it is PostgreSQL ${major}'s, and the cluster has ${installation.major}`);
  const [theirs, ours] = [
    await readControlData(installation.binDirectory, source.value),
    await data.readControl(),
  ];
  if (!theirs.ok) throw refuse(theirs.error);
  if (ours !== null && theirs.value.systemIdentifier !== ours.systemIdentifier)
    throw refuse("it is a backup of another cluster: its system identifier differs");
  const needed = (await bytesIn(source.value)) + 256 * MEGABYTE;
  const { bavail, bsize } = await statfs(dirname(paths.dataDirectory));
  if (bavail * bsize < needed)
    throw refuse(
      `it takes ${Math.ceil(needed / MEGABYTE)} MB beside the data, and ${Math.floor((bavail * bsize) / MEGABYTE)} MB are free`,
    );
}

/** Replaces the copy of an earlier restore. @throws {Error} with the reason. */
export async function copyBackup(options: CopyOptions, source: Source, signal: AbortSignal): Promise<void> {
  const { restoreDirectory, stateDirectory, dataDirectory } = options.paths;
  await removeCopy(options);
  const { kind, value } = source;
  const command =
    kind === "directory"
      ? ["cp", "-a", `${value}/.`, restoreDirectory]
      : ["/bin/sh", "-c", withPath(value, restoreDirectory)];
  const environment = serverEnvironment(process.env, dataDirectory);
  const copied = await runProgram({ command, directory: stateDirectory, environment, signal });
  if (!copied.ok)
    throw kind === "directory"
      ? new Error(copied.error.message)
      : new CommandFailed("the command that brings the backup failed", copied.error.message);
  if (majorOfData(restoreDirectory) === null) throw new Error("the command brought no base backup");
  if (readdirSync(join(restoreDirectory, "pg_tblspc")).length > 0)
    throw new Error("the backup has tablespaces, which would be shared with the present data");
}

/** Removes a copy that was not put in place. Nothing that the member's data has goes with it. */
export async function removeCopy({ paths }: CopyOptions): Promise<void> {
  await rm(paths.restoreDirectory, { recursive: true, force: true });
}
