/**
 * Writes the cluster's events into this member's log, so that the log of any member shows what has happened
 * in the cluster.
 */

import type { LogLine } from "../../base/log.ts";
import type { StoredEvent } from "../../cluster/consensus.ts";
import { hasPhase } from "../../cluster/failover/failover-history.ts";
import type { ClusterState, FailoverRecord } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { WARNING_BEGINS_AFTER_MS } from "../../decision/monitoring/decide-warnings.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { snapshotOf, type ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";

export interface EventLogOptions extends ThisMember {
  /**
   * The id of the last event that was stored when this process started. An earlier process has logged the
   * events up to this id.
   */
  readonly eventIdAtStart: number;
  /**
   * Formats an event as a log line. This function and the next two come from the API layer, so that the log
   * uses the API's sentences.
   */
  readonly lineOfEvent: (
    view: Pick<ThisMember, "selfId"> & { state: ClusterState },
    event: StoredEvent,
  ) => LogLine;
  readonly linesOfChange: (
    state: ClusterState,
    record: FailoverRecord,
  ) => Record<PrimaryChangeLineKind, LogLine | null>;
  readonly lineOfLostMajority: (snapshot: ClusterSnapshot) => LogLine;
}

/**
 * The two log lines about a change of the primary. Their facts reach the cluster state after the promotion,
 * and without an event.
 */
type PrimaryChangeLineKind = "downtime" | "losses";

const EVENTS_PER_READ = 500;
const LEADERLESS_POLL_MS = 1_000;

export class EventLog extends LoopBase<EventLogOptions> implements SideLoop {
  readonly name = "event-log";
  readonly failureEvent = "cluster.events-not-read";
  readonly iterationOnStop = "leave";
  readonly #startedAtMs = this.options.clock.wallMs();
  #lastEventId = this.options.eventIdAtStart;
  /**
   * True while a new member reads events from before its start. It receives the cluster's whole history,
   * which does not belong in its log.
   */
  #isSkippingHistory = this.#lastEventId === 0;
  /**
   * The lines about changes of the primary that are not logged yet. Each key is the epoch of the new primary,
   * followed by the `PrimaryChangeLineKind`.
   */
  readonly #pendingPrimaryChangeLines = new Set<string>();
  /**
   * Since when this member has had no Raft leader, and whether that has been logged. Null while it has a
   * leader.
   */
  #leaderless: { readonly sinceMs: number; isLogged: boolean } | null = null;

  async iterate(): Promise<IterationPause> {
    const { consensus, selfId, lineOfEvent, linesOfChange } = this.options;
    const { appliedIndex } = consensus;
    const events = await consensus.readEvents(this.#lastEventId, EVENTS_PER_READ);
    const { state } = consensus;
    for (const event of events) {
      const { id, name, atMs, fields, audit } = event;
      this.#lastEventId = id;
      this.#isSkippingHistory &&= atMs < this.#startedAtMs;
      // An entry of the audit trail is logged only by the member that received the request.
      if (this.#isSkippingHistory || audit !== undefined) continue;
      this.#logWithEventTime(lineOfEvent({ state, selfId }, event), atMs);
      if (name === "primary.promoted")
        this.#pendingPrimaryChangeLines.add(`${fields["epoch"]} downtime`).add(`${fields["epoch"]} losses`);
    }
    if (events.length === EVENTS_PER_READ) return 0;
    for (const record of state.failovers ?? []) {
      const isKnown = { downtime: hasPhase(record, "writable"), losses: record.lost !== undefined };
      for (const part of ["downtime", "losses"] as const)
        if (isKnown[part] && this.#pendingPrimaryChangeLines.delete(`${record.nextEpoch} ${part}`))
          this.#logWithEventTime(linesOfChange(state, record)[part], record.atMs);
    }
    this.#logLostMajority();
    if (this.#leaderless !== null) return LEADERLESS_POLL_MS;
    return { until: () => consensus.appliedIndex !== appliedIndex || consensus.raft.leaderId === null };
  }

  /**
   * Logs the loss and the return of the Raft majority. Without a majority no event can be recorded, so each
   * member detects and logs this itself.
   */
  #logLostMajority(): void {
    const { consensus, clock, log, lineOfLostMajority } = this.options;
    if (consensus.raft.leaderId !== null) {
      if (this.#leaderless?.isLogged === true)
        log.info("cluster.majority-back", { text: "This member reaches a majority of the members again." });
      this.#leaderless = null;
      return;
    }
    this.#leaderless ??= { sinceMs: clock.nowMs(), isLogged: false };
    if (this.#leaderless.isLogged || clock.nowMs() - this.#leaderless.sinceMs < WARNING_BEGINS_AFTER_MS)
      return;
    this.#leaderless.isLogged = true;
    this.#logWithEventTime(lineOfLostMajority(snapshotOf(this.options)), clock.wallMs());
  }

  /**
   * Logs a line, and prefixes it with its time if the event is older than this process. A member that was
   * down receives the missed events when it is back, and they must not look like current events.
   */
  #logWithEventTime(line: LogLine | null, atMs: number): void {
    if (line === null) return;
    const { level, event, text, ...fields } = line;
    const at = new Date(atMs).toISOString();
    const prefix = atMs < this.#startedAtMs ? `Earlier, at ${at}: ` : "";
    this.options.log[level](event, { text: `${prefix}${text}`, ...fields, at });
  }
}
