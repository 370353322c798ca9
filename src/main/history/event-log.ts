/** Writes the cluster's events into this member's log, so that the log of any member tells what has happened. */

import type { OwnMember } from "../../agent/own-member.ts";
import { LoopBase, type SideLoop } from "../../agent/side-loops.ts";
import type { Pause } from "../../agent/wakeable-loop.ts";
import { describeFailover } from "../../api/failover/failover-routes.ts";
import { renderLost, renderPause } from "../../api/failover/failover-steps.ts";
import { isForEverybody, readWanted } from "../../api/history/event-pages.ts";
import { describeAuthor } from "../../api/http/describe-operation.ts";
import { notificationOf } from "../../api/monitoring/notification.ts";
import { isFailover } from "../../api/status/describe-recent-failover.ts";
import type { StoredEvent } from "../../cluster/consensus.ts";
import { hasPhase } from "../../cluster/failover/failover-history.ts";

/** These events need attention, although no notification is sent for them by default. */
const TROUBLING = /^(site\.(halted|reclaimed|refusing)|config\.drift|replay\.freed|pooler\.deallocate)/;

export class EventLog extends LoopBase<OwnMember & { readonly eventIdAtStart: number }> implements SideLoop {
  readonly name = "event-log";
  readonly failureEvent = "cluster.events-not-read";
  readonly atStop = "leave";
  readonly #startedAtMs = this.options.clock.wallMs();
  #lastId = this.options.eventIdAtStart;
  /** The epochs of new primaries. Their downtime and their losses reach the cluster state later, and without an event. */
  readonly #awaited = { downtime: new Set<unknown>(), losses: new Set<unknown>() };

  async turn(): Promise<Pause> {
    const { consensus } = this.options;
    const { appliedIndex } = consensus;
    const { events, next } = await readWanted(consensus, this.#lastId, Infinity, isForEverybody);
    // A new member receives the cluster's whole past at once, which does not belong in its log.
    for (const event of events) if (this.#lastId > 0 || event.atMs >= this.#startedAtMs) this.#log(event);
    this.#lastId = next;
    this.#logPrimaryChanges();
    return { until: () => consensus.appliedIndex !== appliedIndex };
  }

  #log(event: StoredEvent): void {
    const { consensus, selfId, log } = this.options;
    const { state } = consensus;
    const { byName } = describeAuthor(state, String(event.fields["by"]));
    const named = byName === undefined ? event : { ...event, fields: { ...event.fields, by: byName } };
    const { name, at, severity, message, hint } = notificationOf("", { state, selfId }, named);
    const isCalm = severity === "info" && !TROUBLING.test(name);
    const level = isCalm ? "info" : severity === "critical" && name === "warning.begun" ? "error" : "warn";
    const text = `${this.#lateness(at)}${message}`;
    log[level]("cluster.event", { text, ...(hint === null ? {} : { hint }), name, at });
    if (name === "primary.promoted")
      for (const epochs of Object.values(this.#awaited)) epochs.add(event.fields["epoch"]);
  }

  #logPrimaryChanges(): void {
    const { consensus, log } = this.options;
    for (const record of consensus.state.failovers ?? []) {
      const { number, kind, from, to, nextEpoch, loss, lost } = record;
      const isOver = hasPhase(record, "writable") && this.#awaited.downtime.delete(nextEpoch);
      const hasLosses = lost !== undefined && this.#awaited.losses.delete(nextEpoch);
      if (!isOver && !hasLosses) continue;
      const change = describeFailover(consensus.state, record);
      const isPlanned = kind === "switchover";
      const what = isPlanned ? "Switchover" : isFailover(record) ? "Failover" : "Change of the primary";
      const moved = from === to ? `Restart of the primary ${to}` : `${what} from ${from} to ${to}`;
      const title = `${this.#lateness(change.at)}${moved}`;
      const commits = loss === null ? "No synchronous commit was lost." : `Possible data loss: ${loss}.`;
      const cause = isPlanned ? "" : ` Cause: ${change.reasonText}`;
      const text = `${title}: ${to} is primary and accepts writes.${cause} Downtime: ${renderPause(change)}. ${commits}`;
      const fields = { from, to, hint: `'guacamole history show ${number}' has the details.` };
      if (isOver)
        log[isPlanned && loss === null ? "info" : "warn"]("cluster.primary-changed", { text, ...fields });
      const losses = hasLosses ? renderLost(change).join(" ") : "";
      if (losses !== "")
        log.warn("cluster.primary-change-losses", { text: `${title}: ${losses}`, ...fields });
    }
  }

  /** A member that was down gets the events of that time when it is back, and they must not read as news. */
  #lateness(at: string): string {
    return Date.parse(at) < this.#startedAtMs ? `Earlier, at ${at}: ` : "";
  }
}
