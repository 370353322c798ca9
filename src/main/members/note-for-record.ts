/** What a member has the cluster remember of its host. */
import type { MemberId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import type { Change } from "../../cluster/command.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import { isUnderstoodByAll } from "../../cluster/feature-level.ts";
import { memberName } from "../../cluster/state.ts";
import { newId } from "../process/system-random.ts";

const DEADLINE_MS = 30_000;

/** Where it cannot be agreed on, the member's own log has it. */
export async function noteForRecord(
  consensus: Consensus,
  change: Extract<Change, { readonly kind: "note-hook" | "note-drift" | "note-replay-freed" }>,
  atMs: number,
  log: Log,
): Promise<void> {
  if (!isUnderstoodByAll(consensus.state, change)) return;
  const by = memberName(consensus.state, change.memberId);
  try {
    const noted = await consensus.propose({ id: newId(), atMs, by, change }, DEADLINE_MS);
    if (noted.kind !== "applied") log.warn("member.not-recorded", { what: change.kind, why: noted.reason });
  } catch (error) {
    log.warn("member.not-recorded", { what: change.kind, why: String(error) });
  }
}

/** Says what a member's clone is made from: in the log, and in that of the operation that waits for it. */
export function noteCloning(
  consensus: Consensus,
  memberId: MemberId,
  words: string,
  atMs: number,
  log: Log,
): void {
  const message = `${memberName(consensus.state, memberId)} ${words}`;
  log.info("member.cloning", { message });
  for (const { id: operationId, phase, ...operation } of consensus.state.operations)
    if (
      operation.status === "running" &&
      operation.kind === "reinitialize" &&
      operation.memberId === memberId
    )
      void proposeFound(
        consensus,
        memberId,
        atMs,
        { kind: "progress-operation", operationId, phase, message },
        log,
      );
}

/** For what a look at the primary's catalogs has found. Where it cannot be agreed on now, the next look finds it again. */
export async function proposeFound(
  consensus: Consensus,
  memberId: MemberId,
  atMs: number,
  change: Change,
  log: Log,
): Promise<void> {
  const by = memberName(consensus.state, memberId);
  try {
    await consensus.propose({ id: newId(), atMs, by, change }, DEADLINE_MS);
  } catch (error) {
    log.warn("member.not-recorded", { what: change.kind, why: String(error) });
  }
}
