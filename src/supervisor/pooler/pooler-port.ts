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
  readonly isCutOff: boolean;
  /** The state of the other poolers as the member reports it, or null if the member is unresponsive. */
  readonly others: OtherPoolers | null;
}

/** How long a load balancer may still send new clients to a pooler that has begun to fail its health check. */
const BALANCER_DELAY_MS = 3_000;

export class PoolerPort {
  readonly #clock: Clock;
  readonly #log: Log;
  #decision: ListeningDecision;
  #decidedAtMs = 0;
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

  /** Whether the pooler cannot serve, and listens only because it is the last of the connection string. */
  get isLast(): boolean {
    return this.#decision.reason === "last";
  }

  /** Whether `isLast` began so recently that writers may still come who have another pooler to go to. */
  get isNewlyLast(): boolean {
    return this.isLast && this.#clock.nowMs() - this.#decidedAtMs < BALANCER_DELAY_MS;
  }

  get hasNoReaders(): boolean {
    return this.#hasHadReaders === false;
  }

  /**
   * Decides anew whether the pooler listens.
   * @returns the decision if it differs from the previous one, or else null.
   */
  decide({ settings, check, isPaused, isCutOff, others, hasReaders }: PortFacts): ListeningDecision | null {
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
      mayHaveReaders,
      isCutOff,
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
    this.#decidedAtMs = nowMs;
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
