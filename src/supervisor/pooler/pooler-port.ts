/**
 * Keeps the facts by which the pooler's port is open or closed (`cluster/pooler/listening.ts`). PgBouncer cannot close its port and open it
 * again, so a closed pooler is another process with only its Unix socket. The same check as ever then shows that it could serve.
 */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import {
  type ClosedFor,
  decideListening,
  type Listening,
  type OtherPoolers,
  WHY_CLOSED,
} from "../../cluster/pooler/listening.ts";
import type { PoolerSettings } from "../../cluster/pooler/pooler.ts";
import { areRulesStale } from "../../cluster/pooler/shown-rules.ts";
import { withholdsReaders } from "../../postgres/pooler/render-pooler.ts";
import type { PoolerCheck } from "./pooler-check.ts";

export interface PortFacts {
  readonly settings: PoolerSettings;
  readonly check: Pick<PoolerCheck, "outcome" | "shownRules" | "whyFailed" | "servedReadersAtMs">;
  /** This process of PgBouncer has had one. */
  readonly hasReaders: boolean;
  readonly isPaused: boolean;
  /** As the member says. Null: it is silent. */
  readonly others: OtherPoolers | null;
}

export class PoolerPort {
  readonly #clock: Clock;
  readonly #log: Log;
  #decided: Listening;
  /** It outlasts a process of PgBouncer, whose successor may reach no primary. */
  #shownRules = "";
  #staleSinceMs: number | null = null;
  #othersFailedAtMs = Number.NEGATIVE_INFINITY;
  #others: OtherPoolers | null = null;
  /** These outlast a process, too. Null: not known yet. */
  #hasHadReaders: boolean | null = null;
  #servedReadersAtMs: number | null = null;

  /** @param isClosed an earlier supervisor has left it so. */
  constructor(isClosed: boolean, { clock, log }: { readonly clock: Clock; readonly log: Log }) {
    this.#clock = clock;
    this.#log = log;
    this.#decided = isClosed ? { listens: false, reason: "cut-off" } : { listens: true, reason: "borne" };
  }

  /** Null: it is to listen. */
  get closedFor(): ClosedFor | null {
    return this.#decided.listens ? null : this.#decided.reason;
  }

  get holdsWriters(): boolean {
    return this.#decided.reason === "readers";
  }

  get hasNoReaders(): boolean {
    return this.#hasHadReaders === false;
  }

  /** @returns the decision, if it is another than before. */
  decide({ settings, check, isPaused, others, hasReaders }: PortFacts): Listening | null {
    const nowMs = this.#clock.nowMs();
    this.#shownRules = check.shownRules ?? this.#shownRules;
    this.#staleSinceMs = areRulesStale(this.#shownRules, settings, others === null)
      ? (this.#staleSinceMs ?? nowMs)
      : null;
    // After a cut the member hears of the others before this pooler is led to their primary.
    const isNews = others === "serve" && this.#others !== "serve";
    if (others === "fail" || others === "wait" || isNews) this.#othersFailedAtMs = nowMs;
    this.#others = others;
    this.#hasHadReaders ||= hasReaders;
    this.#servedReadersAtMs = check.servedReadersAtMs ?? this.#servedReadersAtMs;
    const isRead =
      (this.#hasHadReaders || settings.othersHaveNoReaders !== true) && !withholdsReaders(settings);
    const before = this.#decided;
    const decided = decideListening({
      closedFor: this.closedFor,
      holdsWriters: this.holdsWriters,
      servedReadersAtMs: isRead ? this.#servedReadersAtMs : null,
      isPaused,
      check: check.outcome,
      others: others ?? (settings.hasLaterPooler === true ? "unheard" : "unheard-before"),
      othersFailedAtMs: this.#othersFailedAtMs,
      staleSinceMs: this.#staleSinceMs,
      patienceMs: settings.patienceMs ?? 0,
      nowMs,
    });
    this.#decided = decided;
    if (decided.reason === before.reason) return null;
    if (!decided.listens)
      this.#log.warn("supervisor.pooler.port-closed", {
        why: WHY_CLOSED[decided.reason],
        problem: check.whyFailed,
      });
    else if (this.holdsWriters)
      this.#log.warn("supervisor.pooler.readers-only", { problem: check.whyFailed });
    else if (!before.listens || before.reason === "readers")
      this.#log.info("supervisor.pooler.port-opened", { reason: decided.reason });
    return decided;
  }
}
