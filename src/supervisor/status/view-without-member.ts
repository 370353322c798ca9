/**
 * Derives the view from which the supervisor answers load balancers while the member is gone or unresponsive.
 * It checks the member's last view against what the supervisor can see by itself, so that a primary that may
 * have been replaced does not pass its health check.
 */
import type { Epoch } from "../../base/ids.ts";
import type { ExistingData } from "../../cluster/adopt/existing-data.ts";
import { asSeenByClients, type FencingState, type PostgresStatus } from "../../cluster/observation.ts";
import type { PortClosedReason } from "../../cluster/pooler/listening.ts";
import type { PoolerState } from "../../cluster/pooler/pooler.ts";
import { isWritable } from "../../cluster/safety/writable.ts";
import { type HealthView, primaryNeedsLease } from "../../cluster/status/health.ts";

/** What the supervisor knows without its member. */
export interface SupervisorFacts {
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
  readonly poolerClosedFor?: PortClosedReason;
}

/**
 * How long a primary without synchronous standbys and without a lease is trusted while its member is
 * unresponsive. An operator may have promoted another member meanwhile, and nothing on this host would show
 * that.
 */
const UNCONFIRMED_PRIMARY_MS_MAX = 60_000;
/** A restart or an upgrade of the member process takes less than this, even on a busy host. */
const MEMBER_RESTART_MS_MAX = 15_000;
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
const TCP_BACKOFF_MS = 3_000;

/**
 * Returns the member's last input for the health checks, reduced to what is still true.
 *
 * A standby closes its stream before it pledges, that is, records on disk that it accepts no more WAL of this
 * primary. The primary's epoch (its term of office) ends only after so many standbys have pledged that too
 * few remain for a commit. So this server is still the primary while enough of the streams that the member
 * saw remain open. A stream that was opened later may be any client's, and is ignored.
 */
export function viewWithoutMember(lastView: HealthView, facts: SupervisorFacts): HealthView {
  const { self, state } = lastView;
  if (self === null) return { ...lastView, isPrimarySeen: false };
  const lastStatus = asSeenByClients(self.postgres);
  const postgres = postgresWithoutMember(lastView, lastStatus, facts);
  const wasAwaitingStandby =
    postgres.kind === "primary" &&
    !isWritable(state, lastView.selfId, lastStatus) &&
    facts.silentMs < MEMBER_RESTART_MS_MAX;
  return {
    ...lastView,
    self: { ...self, postgres, promises: facts.promises },
    isPrimarySeen: false,
    // The positions in the last view are as old as the member's silence.
    ...(facts.silentMs >= MEMBER_RESTART_MS_MAX ? { isLagUnknown: true } : {}),
    ...(lastView.pooler === undefined ? {} : { pooler: facts.pooler ?? "unknown" }),
    ...(facts.poolerClosedFor === undefined ? {} : { poolerClosedFor: facts.poolerClosedFor }),
    mayBeOver: !isWritable(state, lastView.selfId, postgres),
    ...(wasAwaitingStandby ? { wasAwaitingStandby } : {}),
  };
}

function postgresWithoutMember(
  { state, diskMs, hostMs }: HealthView,
  lastStatus: PostgresStatus,
  facts: SupervisorFacts,
): PostgresStatus {
  if (lastStatus.kind === "foreign") {
    const { existing, detail } = lastStatus;
    if (existing === undefined || facts.existingServes === undefined) return { kind: "foreign", detail };
    return { ...lastStatus, existing: { ...existing, serves: facts.existingServes() } };
  }
  if (lastStatus.kind !== "primary" && lastStatus.kind !== "standby") return lastStatus;
  if (!facts.isSameServer)
    return {
      kind: "unresponsive",
      detail: "PostgreSQL has stopped, and the member process is not responding",
    };
  if (lastStatus.kind === "standby")
    return facts.hasStandbySignal ? lastStatus : { kind: "starting", detail: "it is being promoted" };
  const unresponsive = (detail: string): PostgresStatus => ({ kind: "unresponsive", detail });
  if ((facts.diskWaitMs ?? 0) >= Math.max(DEAD_DISK_MS_MIN, diskMs)) return unresponsive("its disk hangs");
  const { reign } = state;
  if (primaryNeedsLease(state) && facts.leasedEpoch !== reign?.epoch)
    return unresponsive("its lease is over");
  const hasOtherDataMembers = state.members.filter(({ kind }) => kind === "data").length > 1;
  if (
    reign?.cohort.k === 0 &&
    !primaryNeedsLease(state) &&
    hasOtherDataMembers &&
    facts.silentMs > UNCONFIRMED_PRIMARY_MS_MAX
  )
    return unresponsive(
      "the member process has not responded for a long time, and no standby confirms that this is still the primary",
    );
  const withinMs = hostMs + TCP_BACKOFF_MS;
  const standbys = lastStatus.standbys.filter(
    ({ pid }) => pid !== undefined && facts.isSending(pid, withinMs),
  );
  return { ...lastStatus, standbys };
}
