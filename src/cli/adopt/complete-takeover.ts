/** `guacamole adopt --complete` */
import { type OutputFormat, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import type { Client } from "../client/typed-client.ts";
import { renderPlan } from "./render-takeover.ts";

const PATH = "/v1/cluster/takeover";
/** The hosts are asked twice, and try the parameters in between. */
const DEADLINE_MS = 120_000;

/** It restarts nothing, so it asks for no confirmation. */
export async function completeTakeover(
  ports: CliPorts,
  client: Client,
  options: { readonly dryRun?: true; readonly output: OutputFormat },
): Promise<void> {
  const isDryRun = options.dryRun === true;
  const answer = isDryRun
    ? await client.get(PATH, { deadlineMs: DEADLINE_MS })
    : await client.post(PATH, { takesKey: false, deadlineMs: DEADLINE_MS });
  printResult(ports, options.output, answer, (plan) => {
    const isComplete = plan.obstacles.length === 0 && (!isDryRun || plan.changes.length === 0);
    const shown = renderPlan({ ...plan, toDo: [], obstacles: isDryRun ? plan.obstacles : [] }).trimStart();
    return `${shown}${isComplete ? "The takeover is complete.\n" : ""}`;
  });
  if (!isDryRun && answer.obstacles.length > 0)
    throw new CliError(EXIT.failed, answer.obstacles.join(" "), "Fix that, and run the command again.");
}
