/** What is left to do on the first primary of another major. */

import { availableParallelism } from "node:os";
import { join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { shellCommand } from "../../postgres/backup/pgbackrest.ts";
import { analyzePartitioned, superuserAt } from "../../postgres/major-upgrade/survey-server.ts";
import { runProgram } from "../../system/program.ts";
import { type StepResult, serverOf, type UpgradeJob } from "./upgrade-job.ts";

/** From this major on `pg_upgrade` brings most statistics along. */
const KEEPS_STATISTICS_FROM = 18;
const JOBS_MAX = 4;

/** pgBackRest's stanza is left to `StanzaLoop`, which also serves a site that follows. */
export async function complete(job: UpgradeJob): Promise<StepResult> {
  if (job.request.isRollback === true) return { notes: [] };
  const problem = await analyze(job);
  if (problem !== null) throw new Error(problem);
  return { notes: ["Its tables are analyzed"] };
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
    return `planner statistics are missing until this command succeeds: ${shellCommand(command)} (${done.error.message})`;
  return analyzePartitioned(server).then(
    () => null,
    (error: unknown) =>
      `partitioned tables have no statistics until you run ANALYZE for them (${messageOf(error)})`,
  );
}
