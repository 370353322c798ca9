/** The old major's last WAL. A planned stop does not wait for a slow archiver, and no server of that major runs afterwards. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { WAL_FILE } from "../../cluster/backup/archive.ts";
import { USED_BY_GUACAMOLE } from "../../cluster/parameters/parameter-rules.ts";
import { readArchiveMarks } from "../../postgres/backup/archive-status.ts";
import { runArchiveCommand } from "../../postgres/backup/run-archive-command.ts";
import { runProgram, serverEnvironment } from "../../postgres/program.ts";
import type { UpgradeJob } from "./upgrade-job.ts";

/**
 * Call it for the stopped primary.
 *
 * @returns what an operator must know, a sentence each.
 * @throws {Error} if the archive lacks a file, and does not take it.
 */
export async function archiveRest(job: UpgradeJob): Promise<readonly string[]> {
  const { paths, inherited, configuration, signal } = job;
  const { dataDirectory, postgresLogFile: logFile } = paths;
  const walDirectory = join(dataDirectory, "pg_wal");
  const earlier = (await inherited.list()).map(({ wal }) => wal);
  const ready = [...readArchiveMarks(walDirectory)].flatMap(([wal, mark]) =>
    mark === "ready" && WAL_FILE.test(wal) ? wal : [],
  );
  const waiting = [...new Set([...earlier, ...ready])].filter((wal) => existsSync(join(walDirectory, wal)));
  const archiveCommand = waiting.length === 0 ? "" : await commandInForce(job);
  if (archiveCommand === "") return [];
  const restoreCommand = configuration.effective?.parameters?.[USED_BY_GUACAMOLE];
  const doubtful: string[] = [];
  for (const wal of waiting.sort()) {
    signal.throwIfAborted();
    const answer = restoreCommand === undefined ? null : await inherited.ask({ wal, restoreCommand });
    const failure =
      answer === "other"
        ? `the archive has ${wal} with other contents`
        : answer === "same"
          ? null
          : await runArchiveCommand({ dataDirectory, archiveCommand, wal, logFile });
    if (failure === null) inherited.mark({ kind: "mark-wal", wal, as: "archived" });
    // Many commands refuse a file that an earlier primary has archived.
    else if (answer !== "absent" && earlier.includes(wal)) doubtful.push(wal);
    else throw new Error(`the old major's last WAL is not archived: ${failure}`);
  }
  return doubtful.length === 0
    ? []
    : [
        `the old archive did not take ${doubtful.join(", ")} of an earlier primary. It may have these already`,
      ];
}

/** Wherever it is set. Empty: there is none. */
async function commandInForce({ installation, configuration, paths, signal }: UpgradeJob): Promise<string> {
  const asked = await runProgram({
    command: [
      join(installation.binDirectory, "postgres"),
      "-C",
      "archive_command",
      ...configuration.commandLine(),
    ],
    environment: serverEnvironment(process.env, paths.dataDirectory),
    signal,
  });
  if (!asked.ok) throw new Error(`archive_command cannot be read: ${asked.error.message}`);
  return asked.value.stdout.trim();
}
