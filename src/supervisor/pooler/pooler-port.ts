/**
 * Tracks the facts from which `cluster/pooler/listening.ts` decides whether the pooler's port is open or
 * closed.
 *
 * PgBouncer cannot close its port and open it again. So a closed pooler is a new PgBouncer process with only
 * its Unix socket, through which the usual check shows when it could serve again.
 */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import {
  decideListening,
  type ListeningDecision,
  type OtherPoolers,
  type PortClosedReason,
  WHY_CLOSED,
} from "../../cluster/pooler/listening.ts";
import type { PoolerSettings } from "../../cluster/pooler/pooler.ts";
import { areRulesStale } from "../../cluster/pooler/published-rules.ts";
import { omitsReaderNames } from "../../postgres/pooler/render-pooler.ts";
import type { PoolerCheck } from "./pooler-check.ts";

export interface PortFacts {
  readonly settings: PoolerSettings;
  readonly check: Pick<PoolerCheck, "outcome" | "shownRules" | "whyFailed" | "servedReadersAtMs">;
  /** Whether this PgBouncer process has had a reader (a client of `NAME_ro`). */
  readonly hasReaders: boolean;
  readonly isPaused: boolean;
  /** The state of the other poolers as the member reports it, or null if the member is unresponsive. */
  readonly others: OtherPoolers | null;
}

export class PoolerPort {
  readonly #clock: Clock;
  readonly #log: Log;
  #decision: ListeningDecision;
  /**
   * The revision of the `pg_hba.conf` rules that the primary has last shown. It is retained across restarts
   * of PgBouncer, because the next process may reach no primary.
   */
  #publishedRules = "";
  #rulesStaleSinceMs: number | null = null;
  #othersFailedAtMs = Number.NEGATIVE_INFINITY;
  #otherPoolers: OtherPoolers | null = null;
  /**
   * Whether the pooler has ever had a read-only client (one of `NAME_ro`), or null if that is not known yet.
   * This field and `#servedReadersAtMs` are retained across restarts of PgBouncer.
   */
  #hasHadReaders: boolean | null = null;
  #servedReadersAtMs: number | null = null;

  /** @param isClosed whether an earlier supervisor has left the port closed. */
  constructor(isClosed: boolean, { clock, log }: { readonly clock: Clock; readonly log: Log }) {
    this.#clock = clock;
    this.#log = log;
    this.#decision = isClosed ? { listens: false, reason: "cut-off" } : { listens: true, reason: "borne" };
  }

  /** Why the port is to be closed, or null if PgBouncer is to listen. */
  get closedFor(): PortClosedReason | null {
    return this.#decision.listens ? null : this.#decision.reason;
  }

  get holdsWriters(): boolean {
    return this.#decision.reason === "readers";
  }

  get hasNoReaders(): boolean {
    return this.#hasHadReaders === false;
  }

  /**
   * Decides anew whether the pooler listens.
   * @returns the decision if it differs from the previous one, or else null.
   */
  decide({ settings, check, isPaused, others, hasReaders }: PortFacts): ListeningDecision | null {
    const nowMs = this.#clock.nowMs();
    this.#publishedRules = check.shownRules ?? this.#publishedRules;
    this.#rulesStaleSinceMs = areRulesStale(this.#publishedRules, settings, others === null)
      ? (this.#rulesStaleSinceMs ?? nowMs)
      : null;
    // The grace period also restarts when another pooler is first reported as serving. After a network
    // partition, the member reaches the other members before this pooler is routed to their primary.
    const haveOthersRecovered = others === "serve" && this.#otherPoolers !== "serve";
    if (others === "fail" || others === "wait" || haveOthersRecovered) this.#othersFailedAtMs = nowMs;
    this.#otherPoolers = others;
    this.#hasHadReaders ||= hasReaders;
    this.#servedReadersAtMs = check.servedReadersAtMs ?? this.#servedReadersAtMs;
    const mayHaveReaders =
      (this.#hasHadReaders || settings.othersHaveNoReaders !== true) && !omitsReaderNames(settings);
    const previous = this.#decision;
    const decision = decideListening({
      closedFor: this.closedFor,
      holdsWriters: this.holdsWriters,
      servedReadersAtMs: mayHaveReaders ? this.#servedReadersAtMs : null,
      isPaused,
      check: check.outcome,
      others: others ?? (settings.hasLaterPooler === true ? "unheard" : "unheard-before"),
      othersFailedAtMs: this.#othersFailedAtMs,
      rulesStaleSinceMs: this.#rulesStaleSinceMs,
      patienceMs: settings.patienceMs ?? 0,
      nowMs,
    });
    this.#decision = decision;
    if (decision.reason === previous.reason) return null;
    if (!decision.listens)
      this.#log.warn("supervisor.pooler.port-closed", {
        why: WHY_CLOSED[decision.reason],
        problem: check.whyFailed,
      });
    else if (this.holdsWriters)
      this.#log.warn("supervisor.pooler.readers-only", { problem: check.whyFailed });
    else if (!previous.listens || previous.reason === "readers")
      this.#log.info("supervisor.pooler.port-opened", { reason: decision.reason });
    return decision;
  }
}
