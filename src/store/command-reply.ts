/**
 * The state machine's reply to a committed entry of the kind `command`, which Raft delivers as
 * `Applied.reply`. Every member computes the same reply.
 */
import type { Outcome } from "../cluster/command.ts";
import type { Applied } from "../raft/ports.ts";

/**
 * The client session in which a command was proposed, and the sequence number that the client gave the
 * command.
 */
export interface SessionSequence {
  readonly client: string;
  readonly sequence: number;
}

export type CommandReply =
  /**
   * The command has an outcome. The outcome was decided by this entry, or by an earlier entry if `isRepeat`
   * is set. A repeated command changes nothing.
   */
  | {
      readonly kind: "applied";
      readonly commandId: string;
      readonly outcome: Outcome;
      readonly isRepeat: boolean;
      /** Null if the command came without a session. */
      readonly session: SessionSequence | null;
    }
  /**
   * The session is open, and the client can use it from the next entry on. Opening a session that is already
   * open (`isRepeat`) preserves the session's replies.
   */
  | { readonly kind: "session-opened"; readonly client: string; readonly isRepeat: boolean }
  /**
   * The command was refused because of its session, and this entry did not apply it. `SessionRefusal`
   * explains whether an earlier attempt may have been applied.
   */
  | ({ readonly kind: SessionRefusal; readonly commandId: string } & SessionSequence);

/**
 * The reasons for which a command is refused because of its session:
 * - `session-unknown`: The session was never opened, or was dropped because 256 other sessions were used
 *   since. The client must open a new session. Whether an earlier attempt at the command was applied is
 *   unknown, although for a while the command's id can reveal it.
 * - `sequence-acknowledged`: The command is a late duplicate. The client has already acknowledged its reply,
 *   so the reply was dropped.
 * - `session-full`: The client has too many unacknowledged replies. It must acknowledge some, and then
 *   propose again with the same sequence number, under which nothing was applied.
 */
export type SessionRefusal = "session-unknown" | "sequence-acknowledged" | "session-full";

/**
 * Returns the reply of an `Applied` as a `CommandReply`. The cast is safe because this store replies to
 * commands with nothing else.
 */
export function commandReply(applied: Applied): CommandReply {
  return applied.reply as CommandReply;
}
