import { finished } from "node:stream/promises";
import { within } from "../../base/within.ts";
import { openAsSuperuser, type SuperuserLoginInfo, type SuperuserServer } from "../local-session.ts";
import type { IdentifySystemRow } from "../probe-row.ts";

const DEADLINE_MS = 5_000;

/**
 * A hot standby feedback message without an xmin horizon: the byte `h`, then zeros for the clock, `xmin`,
 * `catalog_xmin` and their transaction ID epochs.
 */
const FEEDBACK_WITHOUT_XMIN = Buffer.concat([Buffer.from("h"), Buffer.alloc(24)]);

/**
 * Clears `xmin` and `catalog_xmin` of an inactive physical slot, by sending the feedback of a standby whose
 * `hot_standby_feedback` is off. No position is confirmed, so the slot still retains its WAL.
 *
 * SQL has no function for this. A copy of a slot inherits the xmin horizon, and a new slot would start at too
 * late an LSN. Rejects with PostgreSQL's message, for example if the slot is in use.
 *
 * @see
 * https://www.postgresql.org/docs/current/protocol-replication.html#PROTOCOL-REPLICATION-HOT-STANDBY-FEEDBACK-MESSAGE
 */
export async function releaseSlotXmin(
  server: SuperuserServer,
  home: SuperuserLoginInfo,
  slot: string,
): Promise<void> {
  const sql = openAsSuperuser(server, home, { idleTimeout: 0, settings: { replication: "database" } });
  const release = async (): Promise<void> => {
    const [system] = await sql.unsafe<IdentifySystemRow[]>("IDENTIFY_SYSTEM");
    if (system === undefined) throw new Error("IDENTIFY_SYSTEM answers with no row");
    // The stream starts at the end of the WAL, so that PostgreSQL has almost nothing to send.
    const stream = await sql.unsafe(`START_REPLICATION SLOT "${slot}" PHYSICAL ${system.xlogpos}`).writable();
    await finished(stream.end(FEEDBACK_WITHOUT_XMIN).on("data", () => undefined));
  };
  try {
    await within(release(), DEADLINE_MS, { clock: server.clock, what: `the replication slot ${slot}` });
  } finally {
    await sql.end({ timeout: 0 });
  }
}
