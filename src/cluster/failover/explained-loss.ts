import type { MemberId } from "../../base/ids.ts";
import type { Position } from "../../base/lsn.ts";
import type { Cohort } from "../state.ts";

/** What would happen if some members were lost now: `decision/failover/explain.ts` finds it out, and the API shows it. */
export interface ExplainedLoss<Reason extends string = string> {
  readonly outcome: /** There is no primary. */
    | "no-primary"
    /** The primary is not affected, and commits continue. */
    | "goes-on"
    /** The primary is not affected, but commits wait, or need fewer standbys. */
    | "commits-wait"
    | "commits-weaker"
    | "failover"
    /** The epoch would end without a successor, or nothing would be done. */
    | "held";
  /** The reason, if something prevents a failover. */
  readonly reason: Reason | null;
  readonly detail: string | null;
  readonly isMajorityLeft: boolean;
  readonly successorId: MemberId | null;
  readonly cohort: Cohort | null;
  readonly passedOver: readonly { readonly memberId: MemberId; readonly reason: string }[];
  /** Times from the loss to the reaction, and to the next acknowledged commit. Null: it never happens automatically. */
  readonly detectionMs: number | null;
  readonly writableAfterMs: number | null;
  /** Which acknowledged commits may be lost. Null: none. */
  readonly loss: string | null;
  /** If the failover is held: the member that an operator could have appointed by accepting a loss. */
  readonly offer: { readonly memberId: MemberId; readonly position: Position } | null;
}
