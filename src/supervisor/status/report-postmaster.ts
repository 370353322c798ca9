/** Creates the part of the supervisor's report that describes the running PostgreSQL. */
import type { WalReceiver } from "../../cluster/observation.ts";
import type { Configuration } from "../configuration.ts";
import { detectLostSocket } from "../lost-socket.ts";
import type { Postmaster } from "../postmaster.ts";
import { processState } from "../process/process-table.ts";
import type { ObservationRequest } from "../replication/wal-extent.ts";
import type { PromotionRecord } from "../safety/promotion-record.ts";
import type { SupervisorReport } from "../socket/protocol.ts";

export function reportPostmaster(
  postmaster: Postmaster,
  promotion: PromotionRecord,
  settings: Configuration["effective"],
  { isStarting }: ObservationRequest,
): SupervisorReport["postmaster"] {
  const { running, place } = postmaster;
  // If PostgreSQL has just exited, the event that reports its exit follows in a moment.
  if (running === null) return null;
  const socketLoss = place && detectLostSocket(place);
  return {
    ...running,
    state: processState(running.pid) ?? "running",
    isPromoted: promotion.isOn(running),
    ...(place === null ? {} : { place }),
    ...(socketLoss === null ? {} : { lostSocket: socketLoss }),
    ...(isStarting === true ? { walReceiver: walReceiverOf(postmaster, settings) } : {}),
  };
}

function walReceiverOf(postmaster: Postmaster, settings: Configuration["effective"]): WalReceiver | null {
  const status = settings === null ? null : postmaster.walReceiverStatus();
  if (settings === null || status === null) return null;
  const { upstream } = settings;
  const host = upstream?.host.includes(":") === true ? `[${upstream.host}]` : upstream?.host;
  return { upstream: upstream === null ? "" : `${host}:${upstream.port}`, status };
}
