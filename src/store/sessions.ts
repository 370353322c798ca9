/**
 * Client sessions make a command take effect only once if a client proposes it again without having received
 * the reply (Raft thesis §6.3). The sessions are part of the replicated state, so every rule depends only on
 * the log, and never on a clock.
 *
 * The number of sessions is limited, so all of them are held in memory. Their changes are written once per
 * transaction.
 */
import { and, asc, eq, lte, sql } from "drizzle-orm";
import { defined } from "../base/assert.ts";
import type { LogIndex } from "../base/ids.ts";
import type { ClientSession } from "../cluster/command-codec.ts";
import type { SessionRefusal } from "./command-reply.ts";
import type { StoreDatabase } from "./database.ts";
import { rowChecksum } from "./row-checksum.ts";
import { smSession, smSessionReply } from "./schema.ts";
import { prepareRawStatement, prepareUpsert } from "./statement.ts";

/**
 * The largest number of open sessions. When one more is opened, the least recently used session is dropped.
 */
export const SESSIONS_MAX = 256;
/** The largest number of unacknowledged replies that one client can have. */
export const UNACKNOWLEDGED_REPLIES_MAX = 1000;

interface Session {
  /** The index of the newest log entry that used the session. */
  lastIndex: LogIndex;
  /** The sequence number up to which the client has received all replies. */
  acknowledged: number;
  /**
   * The outcome of each unacknowledged command as JSON, by sequence number. All these numbers are above
   * `acknowledged`.
   */
  readonly replies: Map<number, string>;
}

export type SessionVerdict =
  /** The command is new in its session. The caller applies it, and then passes the outcome to `recordOutcome`. */
  | { readonly kind: "new" }
  | { readonly kind: "repeat"; readonly outcomeText: string }
  | { readonly kind: SessionRefusal };

export class Sessions {
  readonly #statements: ReturnType<typeof prepareStatements>;
  readonly #sessions = new Map<string, Session>();
  /** The following three fields track the changes of the open transaction, which `flush` writes. */
  readonly #droppedClients = new Set<string>();
  readonly #changedClients = new Set<string>();
  readonly #addedSequences = new Map<string, Set<number>>();

  constructor(database: StoreDatabase) {
    this.#statements = prepareStatements(database);
    this.reload();
  }

  get count(): number {
    return this.#sessions.size;
  }

  /** Discards the unwritten changes, and reads the sessions from the database again. */
  reload(): void {
    this.#sessions.clear();
    this.#clearPendingChanges();
    for (const { client, lastIndex, acknowledged } of this.#statements.readSessions.all())
      this.#sessions.set(client, { lastIndex: lastIndex as LogIndex, acknowledged, replies: new Map() });
    for (const { client, sequence, outcome } of this.#statements.readReplies.all())
      this.#sessions.get(client)?.replies.set(sequence, outcome);
  }

  open(client: string, index: LogIndex): { readonly isRepeat: boolean } {
    const existingSession = this.#sessions.get(client);
    this.#changedClients.add(client);
    if (existingSession !== undefined) {
      existingSession.lastIndex = index;
      return { isRepeat: true };
    }
    if (this.#sessions.size >= SESSIONS_MAX) this.#drop(this.#leastRecentlyUsed());
    this.#sessions.set(client, { lastIndex: index, acknowledged: 0, replies: new Map() });
    return { isRepeat: false };
  }

  /**
   * Decides whether the command in the log entry `index` is new in its session, is a repetition, or must be
   * refused. Also records the use of the session, and drops the replies that the client has acknowledged.
   */
  checkCommand(commandSession: ClientSession, index: LogIndex): SessionVerdict {
    const session = this.#sessions.get(commandSession.client);
    if (session === undefined) return { kind: "session-unknown" };
    session.lastIndex = index;
    this.#changedClients.add(commandSession.client);
    if (commandSession.sequence <= session.acknowledged) return { kind: "sequence-acknowledged" };
    // A client that asks for a reply does not have that reply, whatever it claims to have acknowledged.
    this.#acknowledge(session, Math.min(commandSession.acknowledged, commandSession.sequence - 1));
    const outcomeText = session.replies.get(commandSession.sequence);
    if (outcomeText !== undefined) return { kind: "repeat", outcomeText };
    return { kind: session.replies.size >= UNACKNOWLEDGED_REPLIES_MAX ? "session-full" : "new" };
  }

  /** Stores a command's outcome in its session, so that a repetition of the command gets the same outcome. */
  recordOutcome({ client, sequence }: ClientSession, outcomeText: string): void {
    const session = defined(this.#sessions.get(client), "only an open session has answers");
    session.replies.set(sequence, outcomeText);
    const added = this.#addedSequences.get(client) ?? new Set();
    this.#addedSequences.set(client, added.add(sequence));
  }

  /** Writes the changed sessions and replies in the caller's transaction. */
  flush(): void {
    const {
      dropReplies,
      dropSession,
      forget: deleteAcknowledgedReplies,
      writeSession,
      addReply,
    } = this.#statements;
    for (const client of this.#droppedClients) {
      dropReplies.run(client);
      dropSession.run(client);
    }
    for (const client of this.#changedClients) {
      const session = this.#sessions.get(client);
      if (session === undefined) continue;
      const { lastIndex, acknowledged } = session;
      writeSession.run(
        client,
        lastIndex,
        acknowledged,
        rowChecksum("sm_session", client, lastIndex, acknowledged),
      );
      deleteAcknowledgedReplies.run(client, acknowledged);
    }
    for (const [client, sequences] of this.#addedSequences) {
      for (const sequence of sequences) {
        const outcome = this.#sessions.get(client)?.replies.get(sequence);
        // The reply was acknowledged within the same transaction, or its session was dropped.
        if (outcome === undefined) continue;
        addReply.run(client, sequence, outcome, rowChecksum("sm_session_reply", client, sequence, outcome));
      }
    }
    this.#clearPendingChanges();
  }

  #clearPendingChanges(): void {
    this.#droppedClients.clear();
    this.#changedClients.clear();
    this.#addedSequences.clear();
  }

  #acknowledge(session: Session, upTo: number): void {
    if (upTo <= session.acknowledged) return;
    session.acknowledged = upTo;
    for (const sequence of session.replies.keys()) if (sequence <= upTo) session.replies.delete(sequence);
  }

  #leastRecentlyUsed(): string {
    let oldest: readonly [string, Session] | undefined;
    for (const entry of this.#sessions)
      if (oldest === undefined || entry[1].lastIndex < oldest[1].lastIndex) oldest = entry;
    return defined(oldest, "there are sessions")[0];
  }

  #drop(client: string): void {
    this.#sessions.delete(client);
    this.#droppedClients.add(client);
  }
}

function prepareStatements(database: StoreDatabase) {
  const { raw, drizzle: db } = database;
  const placeholder = sql.placeholder;
  return {
    readSessions: db.select().from(smSession).prepare(),
    readReplies: db
      .select()
      .from(smSessionReply)
      .orderBy(asc(smSessionReply.client), asc(smSessionReply.sequence))
      .prepare(),
    dropSession: prepareRawStatement<[string]>(
      raw,
      db.delete(smSession).where(eq(smSession.client, placeholder("client"))),
      ["client"],
    ),
    dropReplies: prepareRawStatement<[string]>(
      raw,
      db.delete(smSessionReply).where(eq(smSessionReply.client, placeholder("client"))),
      ["client"],
    ),
    forget: prepareRawStatement<[string, number]>(
      raw,
      db
        .delete(smSessionReply)
        .where(
          and(
            eq(smSessionReply.client, placeholder("client")),
            lte(smSessionReply.sequence, placeholder("acknowledged")),
          ),
        ),
      ["client", "acknowledged"],
    ),
    writeSession: prepareUpsert<[string, number, number, number]>(database, smSession, smSession.client, [
      "client",
      "lastIndex",
      "acknowledged",
      "checksum",
    ]),
    addReply: prepareRawStatement<[string, number, string, number]>(
      raw,
      db.insert(smSessionReply).values({
        client: placeholder("client"),
        sequence: placeholder("sequence"),
        outcome: placeholder("outcome"),
        checksum: placeholder("checksum"),
      }),
      ["client", "sequence", "outcome", "checksum"],
    ),
  };
}
