import type { OperationDocument } from "../../api/http/operation-document.ts";
import { CliError } from "../client/exit-code.ts";
import { followOperation } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";
import { withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";

/**
 * As `followOperation`. The remaining tasks are also printed if it fails: the primary may be the cluster's all the same, and then
 * there is no dry run that shows it again.
 */
export async function followTakeover(
  ports: CliPorts,
  client: Client,
  begun: OperationDocument,
  toDo: readonly string[],
): Promise<OperationDocument> {
  try {
    return await followOperation(ports, client, begun);
  } catch (error) {
    if (error instanceof CliError && toDo.length > 0) {
      const lines = toDo.map((line) => `  ${withoutControls(line)}\n`).join("");
      ports.terminal.err(`Left for you to do, once guacamole manages the primary:\n${lines}`);
    }
    throw error;
  }
}
