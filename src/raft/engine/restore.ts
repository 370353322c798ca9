import type { LogIndex } from "../../base/ids.ts";
import type { StagedSnapshot } from "../ports.ts";
import type { Message } from "./message.ts";
import type { EngineState } from "./state.ts";

/**
 * This file is the follower's side of a snapshot transfer. The leader's side is the `snapshot` state of
 * `Progress`.
 */

type SnapshotMessage = Extract<Message, { type: "snapshot" }>;

/**
 * Handles a snapshot on a follower. The caller has checked that the sender is the leader of this term, and
 * that the snapshot is complete and verified.
 *
 * The snapshot is installed only if it reaches beyond the commit index, because committed entries are never
 * replaced. If the log already has the snapshot's last entry, it also has all earlier entries (log matching),
 * so the log is retained and only the commit index advances.
 */
export function handleSnapshot(state: EngineState, message: SnapshotMessage, content: unknown): void {
  const { meta } = message;
  const { log, membership } = state;
  const respond = (index: LogIndex): void =>
    state.send(message.from, { type: "append-response", index, rejection: null });
  if (meta.index <= log.commitIndex) {
    respond(log.commitIndex);
    return;
  }
  if (log.hasEntry(meta)) {
    state.commitTo(meta.index);
    respond(meta.index);
    return;
  }
  const staged: StagedSnapshot = { meta, content };
  log.restore(meta);
  membership.restore(meta.config);
  state.stagedSnapshot = staged;
  respond(meta.index);
}
