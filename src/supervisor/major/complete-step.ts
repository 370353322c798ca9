/** What is left to do on the first primary of another major. */

import { availableParallelism } from "node:os";
import { join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { runProgram, serverEnvironment } from "../../outside/program.ts";
import { logOptions, pgbackrestCommand, shellCommand } from "../../postgres/backup/pgbackrest.ts";
import { analyzePartitioned, superuserAt } from "../../postgres/major/survey-server.ts";
import { connectionOf } from "../backup/pgbackrest-driver.ts";
import { type StepResult, serverOf, type UpgradeJob } from "./upgrade-job.ts";

/** From this major on `pg_upgrade` brings most statistics along. */
const KEEPS_STATISTICS_FROM = 18;
const JOBS_MAX = 4;

/** Each part is tried, whatever the other does. */
export async function complete(job: UpgradeJob): Promise<StepResult> {
  const isUpgrade = job.request.isRollback !== true;
  const problems = [await upgradeStanza(job), isUpgrade ? await analyze(job) : null].filter(
    (each) => each !== null,
  );
  if (problems.length > 0) throw new Error(problems.join(". Also, "));
  return { notes: isUpgrade ? ["Its tables are analyzed"] : [] };
}

/** pgBackRest then keeps the WAL and the backups of each major apart. @returns the problem. */
async function upgradeStanza(job: UpgradeJob): Promise<string | null> {
  const { request, paths } = job;
  if (request.tool?.kind !== "pgbackrest") return null;
  const connection = connectionOf({ paths, server: serverOf(job) });
  const command = pgbackrestCommand({ ...request.tool, repository: null }, ...connection, "stanza-upgrade");
  const environment = serverEnvironment(process.env, paths.dataDirectory);
  const done = await runProgram({ command: [...command, ...logOptions("off")], environment, ...job.program });
  return done.ok
    ? null
    : `no WAL is archived until this works: ${shellCommand(command)} (${done.error.message})`;
}

/** @returns the problem. */
async function analyze(job: UpgradeJob): Promise<string | null> {
  const server = serverOf(job);
  const command = [
    join(server.binDirectory, "vacuumdb"),
    ...[`--host=${server.socketDirectory}`, `--port=${server.port}`, "--username=postgres"],
    ...["--all", "--analyze-in-stages", `--jobs=${Math.min(JOBS_MAX, availableParallelism())}`],
    ...(job.installation.major >= KEEPS_STATISTICS_FROM ? ["--missing-stats-only"] : []),
  ];
  const done = await runProgram({ command, environment: superuserAt(server), ...job.program });
  if (!done.ok)
    return `statistics are missing until this works: ${shellCommand(command)} (${done.error.message})`;
  return analyzePartitioned(server).then(
    () => null,
    (error: unknown) =>
      `partitioned tables have no statistics until you run ANALYZE for them (${messageOf(error)})`,
  );
}
