import type { Epoch } from "../../base/ids.ts";
import type { ExistingData } from "../../cluster/adopt/existing-data.ts";
import { type FencingState, type PostgresStatus, servedAs } from "../../cluster/observation.ts";
import type { ClosedFor } from "../../cluster/pooler/listening.ts";
import type { PoolerState } from "../../cluster/pooler/pooler.ts";
import { type HealthView, reignsUnderLease } from "../../cluster/status/health.ts";
import { isWritable } from "../../cluster/status/writable.ts";

/** What the supervisor knows without its member. */
export interface KnownAlone {
  /** The PostgreSQL runs that the member told of. */
  readonly isSameServer: boolean;
  /** For how long the disk of its data or WAL has not answered. Absent: it has. */
  readonly diskWaitMs?: number;
  readonly hasStandbySignal: boolean;
  readonly promises: FencingState;
  /** PostgreSQL may reign under a lease of this epoch. Null: it has none. */
  readonly leasedEpoch: Epoch | null;
  /** How long the member has been silent. */
  readonly silentMs: number;
  /** Whether a process of PostgreSQL sends WAL still, to a host that has answered within this time. */
  readonly isSending: (pid: number, withinMs: number) => boolean;
  /** What a server that is not taken over yet is now. Absent: that is not known. */
  readonly existingServes?: () => ExistingData["serves"];
  /** Absent: that is not known. */
  readonly pooler?: PoolerState;
  readonly poolerClosedFor?: ClosedFor;
}

/**
 * How long a primary that acknowledges alone, without a lease, is believed in beside members that a person may have appointed: nothing here
 * would show that.
 */
const UNWITNESSED_MS_MAX = 60_000;
/** While the member is silent, no failover takes a primary out of the load balancers whose disk has hung for so long. */
const DEAD_DISK_MS_MIN = 10_000;
/** A standby that is cut off cannot end its stream here. TCP finds one that is back this much later. */
const BACKOFF_MS = 3_000;

/**
 * What the member told last, as far as it still is so: what load balancers are answered while the member is silent.
 *
 * A reign ends only after so many of its standbys have pledged that too few are left for a commit, and who pledges ends its stream first.
 * So while enough streams stand that the member saw, this primary reigns. One that came later may be anybody's, and does not count.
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
