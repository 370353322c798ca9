/** What a member has the cluster remember of its host, and of what it has seen. */
import type { MemberId } from "../../base/ids.ts";
import type { Change } from "../../cluster/command.ts";
import { isUnderstoodByAll } from "../../cluster/feature-level.ts";
import { memberName } from "../../cluster/state.ts";
import { type OwnMember, propose } from "../own-member.ts";

const DEADLINE_MS = 30_000;
/** Short, because a member that stops waits for it. */
export const CONSENSUS_DEADLINE_MS = 2_000;

/** Where it cannot be agreed on, the member's own log has it. */
export async function noteForRecord(
  self: OwnMember,
  change: Extract<
    Change,
    { readonly kind: "note-hook" | "note-drift" | "note-drops" | "note-replay-freed" | "note-erased" }
  >,
): Promise<void> {
  if (!isUnderstoodByAll(self.consensus.state, change)) return;
  try {
    const noted = await propose(self, change, DEADLINE_MS);
    if (noted.kind !== "applied") warn(self, change, noted.reason);
  } catch (error) {
    warn(self, change, String(error));
  }
}

/** A removed member has said so. It tells all members, and the first proposal counts. */
export async function noteErased(self: OwnMember, memberId: MemberId): Promise<null> {
  const isNews = self.consensus.state.removed?.some(({ id, isErased }) => id === memberId && !isErased);
  if (isNews === true) await noteForRecord(self, { kind: "note-erased", memberId });
  return null;
}

/** Says what a member's clone is made from: in the log, and in that of the operation that waits for it. */
export function noteCloning(self: OwnMember, words: string): void {
  const { selfId, consensus, log } = self;
  const message = `${memberName(consensus.state, selfId)} ${words}`;
  log.info("member.cloning", { message });
  for (const { id: operationId, phase, status, kind, memberId } of consensus.state.operations)
    if (status === "running" && kind === "reinitialize" && memberId === selfId)
      void proposeFound(self, { kind: "progress-operation", operationId, phase, message });
}

/** For what a look at the primary's catalogs has found. Never rejects: where it cannot be agreed on now, the next look finds it again. */
export async function proposeFound(self: OwnMember, change: Change): Promise<void> {
  await propose(self, change, DEADLINE_MS).catch((error: unknown) => warn(self, change, String(error)));
}

/** @returns whether it is known to be in the log. If not, a later look finds the same again. */
export async function record(self: OwnMember, change: Change): Promise<boolean> {
  const result = await propose(self, change, CONSENSUS_DEADLINE_MS);
  if (result.kind === "applied" && result.outcome.ok) return true;
  warn(self, change, result.kind === "applied" ? JSON.stringify(result.outcome) : result.reason);
  return false;
}

function warn({ log }: OwnMember, { kind }: Change, why: string): void {
  log.warn("member.not-recorded", { what: kind, why });
}
