/**
 * On the Raft leader of a standby cluster, raises the standby limits (`STANDBY_LIMITS`) to those of the
 * primary site. It sends the same API requests that an operator would.
 */
import type { Result } from "../../base/result.ts";
import { limitsHeardIn, siteLimitsOf } from "../../cluster/site/site-limits.ts";
import { decideRaise, type LimitsStep } from "../../decision/site/decide-limits.ts";
import { leads, type OwnMember } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface LimitsLoopOptions extends OwnMember {
  /** Sends a request to this member's own API. */
  readonly asOwner: (
    method: "PATCH" | "POST",
    path: string,
    body: object,
    reason: string,
  ) => Promise<Result<unknown, { readonly why: string }>>;
}

const TURN_MS = 500;
/** The pause after a refused request. It is long because each refusal is recorded in the audit trail. */
const REFUSED_MS = 30_000;
const WHY_LENGTH_MAX = 600;

export class LimitsLoop extends LoopBase<LimitsLoopOptions> implements SideLoop {
  readonly name = "site-limits";
  readonly atStop = "leave";
  readonly reports = () => {
    const step = this.#last?.whyNot == null ? null : this.#step;
    const isSame = step !== null && step.kind !== "wait" && step.occasion === this.#last?.occasion;
    return { whyNotRaised: isSame ? this.#last?.whyNot : null };
  };
  /**
   * The outcome of the last request. A restart that was started is not repeated for the same `occasion`,
   * because an operator may have cancelled it.
   */
  #last: {
    readonly occasion: string;
    whyNot: string | null;
    readonly retryAtMs: number;
    readonly hasRestarted: boolean;
  } | null = null;

  get #step(): LimitsStep | null {
    const { state, observations } = this.options.consensus;
    if (state.following == null || state.link == null || !leads(this.options)) return null;
    return decideRaise(state, siteLimitsOf(state, observations), limitsHeardIn(this.options.status()?.link));
  }

  async turn(): Promise<Pause> {
    const { asOwner, clock, consensus } = this.options;
    const step = this.#step;
    if (step === null || step.kind === "wait") {
      const { state } = consensus;
      if (state.following == null) this.#last = null;
      return { until: () => (this.#step?.kind ?? "wait") !== "wait" };
    }
    const last = this.#last?.occasion === step.occasion ? this.#last : null;
    if (last?.hasRestarted === true && step.kind === "restart")
      last.whyNot =
        "its restart ended without applying the higher values ('guacamole operation list' there shows why)";
    if (last !== null && last.whyNot !== null && clock.nowMs() < last.retryAtMs) return TURN_MS;
    const reason = `the site ${consensus.state.link?.other?.name} raises a parameter that must be at least as high on standbys`;
    const answer = await (step.kind === "set"
      ? asOwner("PATCH", "/v1/parameters", { cluster: step.limits }, reason)
      : asOwner("POST", "/v1/restart", { onlyIfPending: true }, reason));
    const hasRestarted = answer.ok && step.kind === "restart";
    this.#last = {
      occasion: step.occasion,
      whyNot: answer.ok ? null : answer.error.why.slice(0, WHY_LENGTH_MAX).replace(/\.$/, ""),
      retryAtMs: hasRestarted ? Number.POSITIVE_INFINITY : clock.nowMs() + REFUSED_MS,
      hasRestarted,
    };
    return TURN_MS;
  }
}
