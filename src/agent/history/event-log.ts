/** Writes the cluster's events into this member's log, so that the log of any member tells what has happened. */

import type { LogLine } from "../../base/log.ts";
import type { StoredEvent } from "../../cluster/consensus.ts";
import { hasPhase } from "../../cluster/failover/failover-history.ts";
import type { ClusterState, FailoverRecord } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { BEGINS_AFTER_MS } from "../../decision/monitoring/decide-warnings.ts";
import { type OwnMember, snapshotOf } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface EventLogOptions extends OwnMember {
  /** Events up to this one were logged by an earlier process. */
  readonly eventIdAtStart: number;
  /** The lines in the API's words. */
  readonly lineOfEvent: (
    view: Pick<OwnMember, "selfId"> & { state: ClusterState },
    event: StoredEvent,
  ) => LogLine;
  readonly linesOfChange: (state: ClusterState, record: FailoverRecord) => Record<Part, LogLine | null>;
  readonly lineOfLostMajority: (snapshot: ClusterSnapshot) => LogLine;
}

/** These parts of a change of the primary reach the cluster state after the promotion, and without an event. */
type Part = "downtime" | "losses";

const EVENTS_AT_ONCE = 500;
const LEADERLESS_MS = 1_000;

export class EventLog extends LoopBase<EventLogOptions> implements SideLoop {
  readonly name = "event-log";
  readonly failureEvent = "cluster.events-not-read";
  readonly atStop = "leave";
  readonly #startedAtMs = this.options.clock.wallMs();
  #lastId = this.options.eventIdAtStart;
  /** A new member receives the cluster's whole past, which does not belong in its log. */
  #isInPast = this.#lastId === 0;
  /** The parts that are not logged yet, each after the epoch of its new primary. */
  readonly #awaited = new Set<string>();
  /** Since when this member has no Raft leader, and whether the log says so. */
  #leaderless: { readonly sinceMs: number; isLogged: boolean } | null = null;

  async turn(): Promise<Pause> {
    const { consensus, selfId, lineOfEvent, linesOfChange } = this.options;
    const { appliedIndex } = consensus;
    const events = await consensus.readEvents(this.#lastId, EVENTS_AT_ONCE);
    const { state } = consensus;
    for (const event of events) {
      const { id, name, atMs, fields, audit } = event;
      this.#lastId = id;
      this.#isInPast &&= atMs < this.#startedAtMs;
      // The audit trail is logged by the member that got the request.
      if (this.#isInPast || audit !== undefined) continue;
      this.#log(lineOfEvent({ state, selfId }, event), atMs);
      if (name === "primary.promoted")
        this.#awaited.add(`${fields["epoch"]} downtime`).add(`${fields["epoch"]} losses`);
    }
    if (events.length === EVENTS_AT_ONCE) return 0;
    for (const record of state.failovers ?? []) {
      const isKnown = { downtime: hasPhase(record, "writable"), losses: record.lost !== undefined };
      for (const part of ["downtime", "losses"] as const)
        if (isKnown[part] && this.#awaited.delete(`${record.nextEpoch} ${part}`))
          this.#log(linesOfChange(state, record)[part], record.atMs);
    }
    this.#logLostMajority();
    if (this.#leaderless !== null) return LEADERLESS_MS;
    return { until: () => consensus.appliedIndex !== appliedIndex || consensus.raft.leaderId === null };
  }

  /** Without a majority no event can be recorded, so each member logs that by itself. */
  #logLostMajority(): void {
    const { consensus, clock, log, lineOfLostMajority } = this.options;
    if (consensus.raft.leaderId !== null) {
      if (this.#leaderless?.isLogged === true)
        log.info("cluster.majority-back", { text: "This member reaches a majority of the members again." });
      this.#leaderless = null;
      return;
    }
    this.#leaderless ??= { sinceMs: clock.nowMs(), isLogged: false };
    if (this.#leaderless.isLogged || clock.nowMs() - this.#leaderless.sinceMs < BEGINS_AFTER_MS) return;
    this.#leaderless.isLogged = true;
    this.#log(lineOfLostMajority(snapshotOf(this.options)), clock.wallMs());
  }

  /** A member that was down gets the events of that time when it is back, and they must not read as news. */
  #log(line: LogLine | null, atMs: number): void {
    if (line === null) return;
    const { level, event, text, ...fields } = line;
    const at = new Date(atMs).toISOString();
    const earlier = atMs < this.#startedAtMs ? `Earlier, at ${at}: ` : "";
    this.options.log[level](event, { text: `${earlier}${text}`, ...fields, at });
  }
}
