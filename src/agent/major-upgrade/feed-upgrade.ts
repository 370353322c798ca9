import type { MemberId } from "../../base/ids.ts";
import type { CallHost } from "../../cluster/host-calls.ts";
import { type PiecePosition, READ_UPGRADED_DATA } from "../../cluster/major-upgrade/calls.ts";
import { ask as askSupervisor } from "../../supervisor/socket/ask.ts";
import type { SupervisorPort } from "../ports.ts";

/**
 * Fetches each piece of the upgraded data that a standby's supervisor requests from the primary's host, and
 * delivers it. Resolves when the supervisor has requested no piece for a moment.
 */
export async function relayUpgradedData(
  supervisor: SupervisorPort,
  ask: CallHost,
  { operationId, primaryId }: { readonly operationId: string; readonly primaryId: MemberId },
): Promise<void> {
  let delivery: { readonly piece?: PiecePosition & { readonly data: string } } = {};
  for (;;) {
    const { wantedPiece } = await askSupervisor(supervisor, { kind: "take-piece", operationId, ...delivery });
    if (wantedPiece === undefined) return;
    const read = await ask(primaryId, READ_UPGRADED_DATA, { operationId, ...wantedPiece });
    if (!read.ok) throw new Error(`cannot fetch the upgraded data from the primary: ${read.error}`);
    delivery = { piece: { ...wantedPiece, data: read.value } };
  }
}
