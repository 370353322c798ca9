/**
 * Replaces the configuration files that a clone or a rewind copies from a server outside the cluster. Those
 * files do not suit this host: they name the source's files, libraries and memory sizes, and an
 * `archive_command` that would write into the source's archive.
 */
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import { CARRIED_SETTINGS } from "../../cluster/site/source-facts.ts";
import { BRIEF_MS_MAX, runProgram } from "../../system/program.ts";
import { replaceKeeping } from "../adopt/base-file.ts";
import { controlOf } from "../control-data.ts";
import { writeDataFile } from "../data-files.ts";
import { SEGMENT_MB_MAX } from "../initdb.ts";
import { quoteSetting } from "../parameters/render-config.ts";
import type { CloneRun } from "../replication/clone.ts";
import { askAsStandby } from "./guest-psql.ts";

const BASE_FILE = "postgresql.conf";
const AUTO_FILE = "postgresql.auto.conf";
const ASK_MS_MAX = 30_000;
const HEAD = `# Settings of the server that this data was copied from.
# Those of the cluster count more: 'guacamole config show'.
`;

/**
 * Gives a clone a new `postgresql.conf` with the source's values of `CARRIED_SETTINGS`. A value that this
 * host's PostgreSQL refuses, such as an unknown locale or time zone, is left out. The source's files are kept
 * beside the new ones.
 */
export async function replaceSourceFiles(
  { binDirectory, workDirectory, source, program: { signal } }: CloneRun,
  log: Log,
): Promise<void> {
  const baseFile = join(workDirectory, BASE_FILE);
  removeManagersFiles(workDirectory);
  replaceKeeping(join(workDirectory, AUTO_FILE), "");
  const { walSegmentBytes } = await controlOf({ binDirectory }, workDirectory);
  const head = `${HEAD}${walSizesFor(walSegmentBytes / 2 ** 20)}`;
  replaceKeeping(baseFile, head);
  const guest = {
    binDirectory,
    server: source,
    signal: AbortSignal.any([signal, AbortSignal.timeout(ASK_MS_MAX)]),
  };
  // Each value is prefixed with `=`, so that an empty value still has its line in the output.
  const asked = await askAsStandby(
    guest,
    CARRIED_SETTINGS.map((name) => `\\echo -n =\nSHOW ${name}`),
  );
  // A failure here does not discard hours of cloning, because each start raises the standby limits to what
  // the data needs.
  if (!asked.ok)
    return log.warn("supervisor.clone.settings-not-copied", {
      names: CARRIED_SETTINGS.join(", "),
      why: asked.error.why,
    });
  const lines: string[] = [];
  for (const [at, name] of CARRIED_SETTINGS.entries()) {
    const value = asked.value.lines[at + 1]?.slice(1) ?? "";
    const asking = ["-C", name, "-D", workDirectory, "-c", `${name}=${value}`];
    const command = [join(binDirectory, "postgres"), ...asking];
    const tried = await runProgram({ command, signal, deadlineMs: BRIEF_MS_MAX });
    if (tried.ok) lines.push(`${name} = ${quoteSetting(value)}\n`);
    else log.warn("supervisor.clone.settings-not-copied", { names: name, why: tried.error.message });
  }
  writeDataFile(baseFile, `${head}${lines.join("")}`);
}

/**
 * Returns the WAL size settings for large segments, with which PostgreSQL does not start on its built-in
 * sizes. The values are those that `initdb` writes.
 */
function walSizesFor(segmentMb: number): string {
  return segmentMb > SEGMENT_MB_MAX
    ? `min_wal_size = ${5 * segmentMb}MB\nmax_wal_size = ${64 * segmentMb}MB\n`
    : "";
}

/**
 * Reads this member's configuration files, and must be called before a rewind.
 * @returns a function that restores them after the rewind.
 */
export function keepOwnFiles(dataDirectory: string): () => void {
  const own = [BASE_FILE, AUTO_FILE].map((name) => {
    const file = join(dataDirectory, name);
    return { file, contents: existsSync(file) ? readFileSync(file) : Buffer.alloc(0) };
  });
  return () => {
    removeManagersFiles(dataDirectory);
    for (const { file, contents } of own) writeDataFile(file, (put) => put(contents), file);
  };
}

/** Removes Patroni's file, with which the data would look as if Patroni managed it. */
function removeManagersFiles(dataDirectory: string): void {
  rmSync(join(dataDirectory, "patroni.dynamic.json"), { force: true });
}
