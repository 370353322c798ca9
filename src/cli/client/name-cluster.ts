/**
 * Names the cluster before a command interrupts its clients. A variable in a forgotten terminal may have chosen
 * it, so the name comes from the member that answers.
 */
import type { ClientOptions } from "./client-command.ts";
import { CliError } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { renderLines } from "./render-table.ts";
import type { Client } from "./typed-client.ts";

/** The name must not hold up a command that is to end an outage. */
const DEADLINE_MS = 2_000;

export async function nameCluster(ports: CliPorts, client: Client, { output }: ClientOptions): Promise<void> {
  // A program that asks for JSON or YAML must find nothing but the problem on standard error.
  if (output !== "table") return;
  const name = await client.get("/v1/cluster", { deadlineMs: DEADLINE_MS }).then(
    (cluster) => cluster.name,
    (error: unknown) => {
      // The command's own request reports the cause, if it lasts.
      if (error instanceof CliError) return "not known";
      throw error;
    },
  );
  ports.terminal.err(renderLines([`Cluster: ${name}`]));
}
