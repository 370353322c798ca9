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
import { hotStatement, upsert } from "./statement.ts";

/**
 * The largest number of open sessions. When one more is opened, the least recently used session is dropped.
 */
export const SESSIONS_MAX = 256;
/** The largest number of unacknowledged replies that one client can have. */
export const OPEN_REPLIES_MAX = 1000;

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
  /** The command is new in its session. The caller applies it, and then passes the outcome to `remember`. */
  | { readonly kind: "new" }
  | { readonly kind: "repeat"; readonly outcomeText: string }
  | { readonly kind: SessionRefusal };

export class Sessions {
  readonly #statements: ReturnType<typeof prepare>;
  readonly #sessions = new Map<string, Session>();
  /** The following three fields track the changes of the open transaction, which `flush` writes. */
  readonly #dropped = new Set<string>();
  readonly #touched = new Set<string>();
  readonly #added = new Map<string, Set<number>>();

  constructor(database: StoreDatabase) {
    this.#statements = prepare(database);
    this.reload();
  }

  get count(): number {
    return this.#sessions.size;
  }

  /** Discards the unwritten changes, and reads the sessions from the database again. */
  reload(): void {
    this.#sessions.clear();
    this.#settle();
    for (const { client, lastIndex, acknowledged } of this.#statements.readSessions.all())
      this.#sessions.set(client, { lastIndex: lastIndex as LogIndex, acknowledged, replies: new Map() });
    for (const { client, sequence, outcome } of this.#statements.readReplies.all())
      this.#sessions.get(client)?.replies.set(sequence, outcome);
  }

  open(client: string, index: LogIndex): { readonly isRepeat: boolean } {
    const before = this.#sessions.get(client);
    this.#touched.add(client);
    if (before !== undefined) {
      before.lastIndex = index;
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
  judge(use: ClientSession, index: LogIndex): SessionVerdict {
    const session = this.#sessions.get(use.client);
    if (session === undefined) return { kind: "session-unknown" };
    session.lastIndex = index;
    this.#touched.add(use.client);
    if (use.sequence <= session.acknowledged) return { kind: "sequence-acknowledged" };
    // A client that asks for a reply does not have that reply, whatever it claims to have acknowledged.
    this.#acknowledge(session, Math.min(use.acknowledged, use.sequence - 1));
    const outcomeText = session.replies.get(use.sequence);
    if (outcomeText !== undefined) return { kind: "repeat", outcomeText };
    return { kind: session.replies.size >= OPEN_REPLIES_MAX ? "session-full" : "new" };
  }

  /** Stores a command's outcome in its session, so that a repetition of the command gets the same outcome. */
  remember({ client, sequence }: ClientSession, outcomeText: string): void {
    const session = defined(this.#sessions.get(client), "only an open session has answers");
    session.replies.set(sequence, outcomeText);
    const added = this.#added.get(client) ?? new Set();
    this.#added.set(client, added.add(sequence));
  }

  /** Writes the changed sessions and replies in the caller's transaction. */
  flush(): void {
    const { dropReplies, dropSession, forget, writeSession, addReply } = this.#statements;
    for (const client of this.#dropped) {
      dropReplies.run(client);
      dropSession.run(client);
    }
    for (const client of this.#touched) {
      const session = this.#sessions.get(client);
      if (session === undefined) continue;
      const { lastIndex, acknowledged } = session;
      writeSession.run(
        client,
        lastIndex,
        acknowledged,
        rowChecksum("sm_session", client, lastIndex, acknowledged),
      );
      forget.run(client, acknowledged);
    }
    for (const [client, sequences] of this.#added) {
      for (const sequence of sequences) {
        const outcome = this.#sessions.get(client)?.replies.get(sequence);
        // The reply was acknowledged within the same transaction, or its session was dropped.
        if (outcome === undefined) continue;
        addReply.run(client, sequence, outcome, rowChecksum("sm_session_reply", client, sequence, outcome));
      }
    }
    this.#settle();
  }

  #settle(): void {
    this.#dropped.clear();
    this.#touched.clear();
    this.#added.clear();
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
    this.#dropped.add(client);
  }
}

function prepare(database: StoreDatabase) {
  const { raw, drizzle: db } = database;
  const place = sql.placeholder;
  return {
    readSessions: db.select().from(smSession).prepare(),
    readReplies: db
      .select()
      .from(smSessionReply)
      .orderBy(asc(smSessionReply.client), asc(smSessionReply.sequence))
      .prepare(),
    dropSession: hotStatement<[string]>(
      raw,
      db.delete(smSession).where(eq(smSession.client, place("client"))),
      ["client"],
    ),
    dropReplies: hotStatement<[string]>(
      raw,
      db.delete(smSessionReply).where(eq(smSessionReply.client, place("client"))),
      ["client"],
    ),
    forget: hotStatement<[string, number]>(
      raw,
      db
        .delete(smSessionReply)
        .where(
          and(
            eq(smSessionReply.client, place("client")),
            lte(smSessionReply.sequence, place("acknowledged")),
          ),
        ),
      ["client", "acknowledged"],
    ),
    writeSession: upsert<[string, number, number, number]>(database, smSession, smSession.client, [
      "client",
      "lastIndex",
      "acknowledged",
      "checksum",
    ]),
    addReply: hotStatement<[string, number, string, number]>(
      raw,
      db.insert(smSessionReply).values({
        client: place("client"),
        sequence: place("sequence"),
        outcome: place("outcome"),
        checksum: place("checksum"),
      }),
      ["client", "sequence", "outcome", "checksum"],
    ),
  };
}
