/**
 * Replaces the configuration files that a clone or a rewind copies from a server outside the cluster. Those
 * files do not suit this host: they name the source's files, libraries and memory sizes, and an
 * `archive_command` that would write into the source's archive.
 */
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import { SETTINGS_COPIED_FROM_SOURCE } from "../../cluster/site/source-facts.ts";
import { runProgram, SHORT_PROGRAM_MS_MAX } from "../../system/program.ts";
import { replaceKeepingOriginal } from "../adopt/base-file.ts";
import { requireControlData } from "../control-data.ts";
import { writeDataFile } from "../data-files.ts";
import { KEEPALIVE_LINES, walSizesFor } from "../initdb.ts";
import { quoteSetting } from "../parameters/render-config.ts";
import type { CloneRun } from "../replication/clone.ts";
import { askByReplicationProtocol } from "./remote-psql.ts";

const POSTGRESQL_CONF_FILE = "postgresql.conf";
const AUTO_CONF_FILE = "postgresql.auto.conf";
const QUERY_MS_MAX = 30_000;
const HEADER_COMMENT = `# Settings of the server that this data was copied from.
# Those of the cluster count more: 'guacamole config show'.
`;

/**
 * Gives a clone a new `postgresql.conf` with the keepalives of a new cluster, and with the source's values of
 * `SETTINGS_COPIED_FROM_SOURCE`. A value that this host's PostgreSQL refuses, such as an unknown locale or
 * time zone, is left out. The source's files are kept beside the new ones.
 */
export async function replaceSourceConfigFiles(
  { binDirectory, workDirectory, source, program: { signal } }: CloneRun,
  log: Log,
): Promise<void> {
  const baseFile = join(workDirectory, POSTGRESQL_CONF_FILE);
  removePatroniFile(workDirectory);
  replaceKeepingOriginal(join(workDirectory, AUTO_CONF_FILE), "");
  const { walSegmentBytes } = await requireControlData({ binDirectory }, workDirectory);
  const header = `${KEEPALIVE_LINES}\n${HEADER_COMMENT}${walSizesFor(walSegmentBytes / 2 ** 20)}`;
  replaceKeepingOriginal(baseFile, header);
  const remote = {
    binDirectory,
    server: source,
    signal: AbortSignal.any([signal, AbortSignal.timeout(QUERY_MS_MAX)]),
  };
  // Each value is prefixed with `=`, so that an empty value still has its line in the output.
  const answer = await askByReplicationProtocol(
    remote,
    SETTINGS_COPIED_FROM_SOURCE.map((name) => `\\echo -n =\nSHOW ${name}`),
  );
  // A failure here does not discard hours of cloning, because each start raises the standby limits to what
  // the data needs.
  if (!answer.ok)
    return log.warn("supervisor.clone.settings-not-copied", {
      names: SETTINGS_COPIED_FROM_SOURCE.join(", "),
      why: answer.error.why,
    });
  const lines: string[] = [];
  for (const [at, name] of SETTINGS_COPIED_FROM_SOURCE.entries()) {
    const value = answer.value.lines[at + 1]?.slice(1) ?? "";
    const checkArguments = ["-C", name, "-D", workDirectory, "-c", `${name}=${value}`];
    const command = [join(binDirectory, "postgres"), ...checkArguments];
    const check = await runProgram({ command, signal, deadlineMs: SHORT_PROGRAM_MS_MAX });
    if (check.ok) lines.push(`${name} = ${quoteSetting(value)}\n`);
    else log.warn("supervisor.clone.settings-not-copied", { names: name, why: check.error.message });
  }
  writeDataFile(baseFile, `${header}${lines.join("")}`);
}

/**
 * Reads this member's configuration files, and must be called before a rewind.
 * @returns a function that restores them after the rewind.
 */
export function saveLocalConfigFiles(dataDirectory: string): () => void {
  const savedFiles = [POSTGRESQL_CONF_FILE, AUTO_CONF_FILE].map((name) => {
    const file = join(dataDirectory, name);
    return { file, contents: existsSync(file) ? readFileSync(file) : Buffer.alloc(0) };
  });
  return () => {
    removePatroniFile(dataDirectory);
    for (const { file, contents } of savedFiles) writeDataFile(file, (put) => put(contents), file);
  };
}

/** Removes Patroni's file, with which the data would look as if Patroni managed it. */
function removePatroniFile(dataDirectory: string): void {
  rmSync(join(dataDirectory, "patroni.dynamic.json"), { force: true });
}
