/**
 * On the Raft leader of a standby cluster, raises the parameters that must be at least as high on a standby
 * as on its primary (`STANDBY_LIMITS`) to the primary site's values. It sends the same API requests that an
 * operator would.
 */
import type { Result } from "../../base/result.ts";
import { otherSiteLimitsOf, siteLimitsOf } from "../../cluster/site/site-limits.ts";
import { decideRaiseLimits, type LimitsStep } from "../../decision/site/decide-limits.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { isReadyLeader, type ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";

export interface LimitsLoopOptions extends ThisMember {
  /** Sends a request to this member's own API. */
  readonly asOwner: (
    method: "PATCH" | "POST",
    path: string,
    body: object,
    reason: string,
  ) => Promise<Result<unknown, { readonly why: string }>>;
}

const POLL_INTERVAL_MS = 500;
/** The pause after a refused request. It is long because each refusal is recorded in the audit trail. */
const REFUSED_RETRY_MS = 30_000;
const WHY_LENGTH_MAX = 600;

export class LimitsLoop extends LoopBase<LimitsLoopOptions> implements SideLoop {
  readonly name = "site-limits";
  readonly iterationOnStop = "leave";
  readonly reports = () => {
    const step = this.#lastRequest?.whyNot == null ? null : this.#nextStep;
    const isSameOccasion =
      step !== null && step.kind !== "wait" && step.occasion === this.#lastRequest?.occasion;
    return { whyNotRaised: isSameOccasion ? this.#lastRequest?.whyNot : null };
  };
  /**
   * The outcome of the last request. A restart that was started is not repeated for the same `occasion`,
   * because an operator may have cancelled it.
   */
  #lastRequest: {
    readonly occasion: string;
    whyNot: string | null;
    readonly retryAtMs: number;
    readonly hasRestarted: boolean;
  } | null = null;

  get #nextStep(): LimitsStep | null {
    const { state, observations } = this.options.consensus;
    if (state.following == null || state.link == null || !isReadyLeader(this.options)) return null;
    return decideRaiseLimits(
      state,
      siteLimitsOf(state, observations),
      otherSiteLimitsOf(this.options.status()?.link),
    );
  }

  async iterate(): Promise<IterationPause> {
    const { asOwner: callOwnApi, clock, consensus } = this.options;
    const step = this.#nextStep;
    if (step === null || step.kind === "wait") {
      const { state } = consensus;
      if (state.following == null) this.#lastRequest = null;
      return { until: () => (this.#nextStep?.kind ?? "wait") !== "wait" };
    }
    const lastRequest = this.#lastRequest?.occasion === step.occasion ? this.#lastRequest : null;
    if (lastRequest?.hasRestarted === true && step.kind === "restart")
      lastRequest.whyNot =
        "its restart ended without applying the higher values ('guacamole operation list' there shows why)";
    if (lastRequest !== null && lastRequest.whyNot !== null && clock.nowMs() < lastRequest.retryAtMs)
      return POLL_INTERVAL_MS;
    const reason = `the site ${consensus.state.link?.other?.name} raises a parameter that must be at least as high on standbys`;
    const answer = await (step.kind === "set"
      ? callOwnApi("PATCH", "/v1/parameters", { cluster: step.limits }, reason)
      : callOwnApi("POST", "/v1/restart", { onlyIfPending: true }, reason));
    const hasRestarted = answer.ok && step.kind === "restart";
    this.#lastRequest = {
      occasion: step.occasion,
      whyNot: answer.ok ? null : answer.error.why.slice(0, WHY_LENGTH_MAX).replace(/\.$/, ""),
      retryAtMs: hasRestarted ? Number.POSITIVE_INFINITY : clock.nowMs() + REFUSED_RETRY_MS,
      hasRestarted,
    };
    return POLL_INTERVAL_MS;
  }
}
