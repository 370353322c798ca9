/**
 * Derives the view from which the supervisor answers load balancers while the member is gone or unresponsive.
 * It checks the member's last view against what the supervisor can see by itself, so that a primary that may
 * have been replaced does not pass its health check.
 */
import type { Epoch } from "../../base/ids.ts";
import type { ExistingData } from "../../cluster/adopt/existing-data.ts";
import { type FencingState, type PostgresStatus, servedAs } from "../../cluster/observation.ts";
import type { ClosedFor } from "../../cluster/pooler/listening.ts";
import type { PoolerState } from "../../cluster/pooler/pooler.ts";
import { type HealthView, reignsUnderLease } from "../../cluster/status/health.ts";
import { isWritable } from "../../cluster/status/writable.ts";

/** What the supervisor knows without its member. */
export interface KnownAlone {
  /** True if the running PostgreSQL is still the one that the member reported on. */
  readonly isSameServer: boolean;
  /** For how long the disk of the data or of the WAL has not responded. Absent if the disks respond. */
  readonly diskWaitMs?: number;
  readonly hasStandbySignal: boolean;
  readonly promises: FencingState;
  /** The epoch of the lease under which PostgreSQL may be primary. Null if there is no lease. */
  readonly leasedEpoch: Epoch | null;
  /** The time since the last contact with the member. */
  readonly silentMs: number;
  /** Checks whether a WAL sender still sends WAL, to a host that has responded within `withinMs`. */
  readonly isSending: (pid: number, withinMs: number) => boolean;
  /** Returns the present role of a server that is not adopted yet. Absent if the role is unknown. */
  readonly existingServes?: () => ExistingData["serves"];
  /** The state of the pooler. Absent if it is unknown. */
  readonly pooler?: PoolerState;
  readonly poolerClosedFor?: ClosedFor;
}

/**
 * How long a primary without synchronous standbys and without a lease is trusted while its member is
 * unresponsive. An operator may have promoted another member meanwhile, and nothing on this host would show
 * that.
 */
const UNWITNESSED_MS_MAX = 60_000;
/**
 * A primary whose disk has hung for at least this long fails its health checks. While the member is
 * unresponsive, no failover would remove that primary from the load balancers.
 */
const DEAD_DISK_MS_MIN = 10_000;
/**
 * A standby that is cut off by the network cannot close its stream on this host, so a stream without
 * responses is not trusted. This margin allows for TCP's backoff, which notices only this much later that a
 * standby is back.
 */
const BACKOFF_MS = 3_000;

/**
 * Returns the member's last view, reduced to what is still true.
 *
 * An epoch ends only after so many of its standbys have pledged that too few remain for a commit, and a
 * standby closes its stream before it pledges. So this server is still the primary while enough of the
 * streams that the member saw remain open. A stream that was opened later may be any client's, and is
 * ignored.
 */
export function viewAlone(told: HealthView, known: KnownAlone): HealthView {
  const { self, state } = told;
  if (self === null) return { ...told, isPrimarySeen: false };
  const postgres = postgresAlone(told, servedAs(self.postgres), known);
  return {
    ...told,
    self: { ...self, postgres, promises: known.promises },
    isPrimarySeen: false,
    ...(told.pooler === undefined ? {} : { pooler: known.pooler ?? "unknown" }),
    ...(known.poolerClosedFor === undefined ? {} : { poolerClosedFor: known.poolerClosedFor }),
    mayBeOver: !isWritable(state, told.selfId, postgres),
  };
}

function postgresAlone(
  { state, diskMs = 0, hostMs = 0 }: HealthView,
  told: PostgresStatus,
  known: KnownAlone,
): PostgresStatus {
  if (told.kind === "foreign") {
    const { existing, detail } = told;
    if (existing === undefined || known.existingServes === undefined) return { kind: "foreign", detail };
    return { ...told, existing: { ...existing, serves: known.existingServes() } };
  }
  if (told.kind !== "primary" && told.kind !== "standby") return told;
  if (!known.isSameServer)
    return {
      kind: "unresponsive",
      detail: "PostgreSQL has stopped, and the member process is not responding",
    };
  if (told.kind === "standby")
    return known.hasStandbySignal ? told : { kind: "starting", detail: "it is being promoted" };
  const unknown = (detail: string): PostgresStatus => ({ kind: "unresponsive", detail });
  if ((known.diskWaitMs ?? 0) >= Math.max(DEAD_DISK_MS_MIN, diskMs)) return unknown("its disk hangs");
  const { reign } = state;
  if (reignsUnderLease(state) && known.leasedEpoch !== reign?.epoch) return unknown("its lease is over");
  const hasOthers = state.members.filter(({ kind }) => kind === "data").length > 1;
  if (reign?.cohort.k === 0 && !reignsUnderLease(state) && hasOthers && known.silentMs > UNWITNESSED_MS_MAX)
    return unknown(
      "the member process has not responded for a long time, and no standby confirms that this is still the primary",
    );
  const withinMs = hostMs + BACKOFF_MS;
  const standbys = told.standbys.filter(({ pid }) => pid !== undefined && known.isSending(pid, withinMs));
  return { ...told, standbys };
}
