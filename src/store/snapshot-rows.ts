/**
 * Reads the rows of the state machine for a snapshot, in the same order on every member, and replaces the
 * rows with those of a snapshot.
 */
import { asc, gt, sql } from "drizzle-orm";
import type { SQLiteTable } from "drizzle-orm/sqlite-core";
import { unreachable } from "../base/assert.ts";
import type { StoreDatabase } from "./database.ts";
import { rowChecksum } from "./row-checksum.ts";
import { smEvent, smPart, smReply, smSession, smSessionReply, smState } from "./schema.ts";
import { readStateText, replaceState } from "./state-row.ts";

/**
 * One row of the state machine in a snapshot. JSON columns remain text, so that they are restored byte for
 * byte.
 */
export type SnapshotRecord =
  | readonly ["state", state: string]
  | readonly ["event", id: number, event: string]
  | readonly ["reply", sequence: number, commandId: string, outcome: string]
  | readonly ["session", client: string, lastIndex: number, acknowledged: number]
  | readonly ["session-reply", client: string, sequence: number, outcome: string];

/** The number of events that are read at once, so that memory use does not grow with the number of events. */
const EVENT_BATCH_SIZE = 256;

export function* readRows(database: StoreDatabase): Generator<SnapshotRecord> {
  const { drizzle: db } = database;
  const state = readStateText(database);
  if (state !== null) yield ["state", state];
  for (let afterId = 0; ;) {
    const rows = db
      .select()
      .from(smEvent)
      .where(gt(smEvent.id, afterId))
      .orderBy(asc(smEvent.id))
      .limit(EVENT_BATCH_SIZE)
      .all();
    for (const { id, event } of rows) yield ["event", id, event];
    if (rows.length < EVENT_BATCH_SIZE) break;
    afterId = rows.at(-1)?.id ?? afterId;
  }
  const replies = db.select().from(smReply).orderBy(asc(smReply.sequence)).all();
  for (const { sequence, commandId, outcome } of replies) yield ["reply", sequence, commandId, outcome];
  const sessions = db.select().from(smSession).orderBy(asc(smSession.client)).all();
  for (const { client, lastIndex, acknowledged } of sessions)
    yield ["session", client, lastIndex, acknowledged];
  for (const { client } of sessions) {
    const sessionReplies = db
      .select()
      .from(smSessionReply)
      .where(sql`${smSessionReply.client} = ${client}`)
      .orderBy(asc(smSessionReply.sequence))
      .all();
    for (const { sequence, outcome } of sessionReplies) yield ["session-reply", client, sequence, outcome];
  }
}

/** Replaces the whole state machine with `records`, in the caller's transaction. */
export function replaceRows(database: StoreDatabase, records: Iterable<SnapshotRecord>): void {
  const { drizzle: db } = database;
  const tables: readonly SQLiteTable[] = [smState, smPart, smEvent, smReply, smSession, smSessionReply];
  for (const table of tables) db.delete(table).run();
  const insert = prepareInserts(database);
  for (const record of records) {
    switch (record[0]) {
      case "state":
        replaceState(database, record[1]);
        break;
      case "event": {
        const [, id, event] = record;
        insert.event.run({ id, event, checksum: rowChecksum("sm_event", id, event) });
        break;
      }
      case "reply": {
        const [, sequence, commandId, outcome] = record;
        const checksum = rowChecksum("sm_reply", sequence, commandId, outcome);
        insert.reply.run({ sequence, commandId, outcome, checksum });
        break;
      }
      case "session": {
        const [, client, lastIndex, acknowledged] = record;
        const checksum = rowChecksum("sm_session", client, lastIndex, acknowledged);
        insert.session.run({ client, lastIndex, acknowledged, checksum });
        break;
      }
      case "session-reply": {
        const [, client, sequence, outcome] = record;
        const checksum = rowChecksum("sm_session_reply", client, sequence, outcome);
        insert.sessionReply.run({ client, sequence, outcome, checksum });
        break;
      }
      default:
        unreachable(record);
    }
  }
}

function prepareInserts({ drizzle: db }: StoreDatabase) {
  const placeholder = sql.placeholder;
  const checksum = placeholder("checksum");
  const sequence = placeholder("sequence");
  const outcome = placeholder("outcome");
  const client = placeholder("client");
  return {
    event: db
      .insert(smEvent)
      .values({ id: placeholder("id"), event: placeholder("event"), checksum })
      .prepare(),
    reply: db
      .insert(smReply)
      .values({ sequence, commandId: placeholder("commandId"), outcome, checksum })
      .prepare(),
    session: db
      .insert(smSession)
      .values({
        client,
        lastIndex: placeholder("lastIndex"),
        acknowledged: placeholder("acknowledged"),
        checksum,
      })
      .prepare(),
    sessionReply: db.insert(smSessionReply).values({ client, sequence, outcome, checksum }).prepare(),
  };
}
