import { finished } from "node:stream/promises";
import { within } from "../../base/within.ts";
import { openAsSuperuser, type SuperuserHome, type SuperuserServer } from "../own-session.ts";
import type { SystemRow } from "../probe-row.ts";

const DEADLINE_MS = 5_000;

/** Hot standby feedback without a horizon: `h`, then zeros for the clock, `xmin`, `catalog_xmin` and their epochs. */
const NO_HORIZON = Buffer.concat([Buffer.from("h"), Buffer.alloc(24)]);

/**
 * Takes `xmin` and `catalog_xmin` from an inactive physical slot, as a standby does whose `hot_standby_feedback` is off. No position is
 * confirmed, so the slot keeps its WAL. SQL has no such function: a copy of a slot has its horizon, and a new slot begins too late.
 * Rejects with PostgreSQL's message, as for a slot that is in use.
 *
 * @see https://www.postgresql.org/docs/current/protocol-replication.html#PROTOCOL-REPLICATION-HOT-STANDBY-FEEDBACK-MESSAGE
 */
export async function releaseHorizon(
  server: SuperuserServer,
  home: SuperuserHome,
  slot: string,
): Promise<void> {
  const sql = openAsSuperuser(server, home, { idleTimeout: 0, settings: { replication: "database" } });
  const release = async (): Promise<void> => {
    const [system] = await sql.unsafe<SystemRow[]>("IDENTIFY_SYSTEM");
    if (system === undefined) throw new Error("IDENTIFY_SYSTEM answers with no row");
    // From the end on, so that PostgreSQL has next to no WAL to send.
    const stream = await sql.unsafe(`START_REPLICATION SLOT "${slot}" PHYSICAL ${system.xlogpos}`).writable();
    await finished(stream.end(NO_HORIZON).on("data", () => undefined));
  };
  try {
    await within(release(), DEADLINE_MS, { clock: server.clock, what: `the replication slot ${slot}` });
  } finally {
    await sql.end({ timeout: 0 });
  }
}
