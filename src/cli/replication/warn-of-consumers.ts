import type { ConsumerDocument } from "../../api/replication/logical-documents.ts";
import { CliError } from "../client/exit-code.ts";
import type { Client } from "../client/typed-client.ts";

/**
 * Names the consumers of logical replication that could not go on if another member became primary. Empty: all could.
 *
 * @param to the next primary. Undefined: it is not known yet.
 */
export async function strandedConsumers(client: Client, to: string | undefined): Promise<string> {
  const consumers = await consumersOf(client);
  const stranded = consumers.flatMap(({ slot, members }) => {
    const places = members.filter(
      ({ member, canContinue }) => !canContinue && (to === undefined || member === to),
    );
    return places.length === 0 ? [] : [`${slot} (on ${places.map(({ member }) => member).join(", ")})`];
  });
  return stranded.length === 0
    ? ""
    : ` These consumers of logical replication could not continue, and would have to copy everything anew: ${stranded.join("; ")}.`;
}

/** A member of an older release knows none. */
async function consumersOf(client: Client): Promise<readonly ConsumerDocument[]> {
  try {
    return await client.get("/v1/replication/consumers");
  } catch (error) {
    if (error instanceof CliError) return [];
    throw error;
  }
}
