/** Turns events and changes of the primary into lines for a member's log. */

import type { LogLine } from "../../base/log.ts";
import type { StoredEvent } from "../../cluster/consensus.ts";
import type { ClusterState, FailoverRecord } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { leaderlessWarning } from "../../decision/monitoring/watched-warnings.ts";
import { describeFailover } from "../failover/failover-routes.ts";
import { renderDowntime, renderOtherLosses, titleOfChange } from "../failover/failover-steps.ts";
import { describeAuthor } from "../http/describe-operation.ts";
import { notificationOf } from "../monitoring/notification.ts";
import { describeAvailabilityProblems } from "../status/describe-service.ts";
import { describeLostMajority } from "../status/warnings.ts";

/** Matches the events that are logged as warnings, although no notification is sent for them by default. */
const WARNING_LEVEL_EVENTS =
  /^(site\.(halted|reclaimed|refusing)|config\.drift|replay\.freed|pooler\.deallocate)/;

/** Returns the log line for an event. Its level is derived from the severity of the event's notification. */
export function lineOfEvent(view: Parameters<typeof notificationOf>[1], event: StoredEvent): LogLine {
  const { byName } = describeAuthor(view.state, String(event.fields["by"]));
  const eventWithAuthorName =
    byName === undefined ? event : { ...event, fields: { ...event.fields, by: byName } };
  const { name, severity, message, hint } = notificationOf("", view, eventWithAuthorName);
  const isInformational = severity === "info" && !WARNING_LEVEL_EVENTS.test(name);
  const level = isInformational
    ? "info"
    : severity === "critical" && name === "warning.begun"
      ? "error"
      : "warn";
  return { level, event: "cluster.event", text: message, hint: hint ?? undefined, name };
}

/**
 * Returns the log line for a lost Raft majority. The line starts by stating whether the cluster still accepts
 * writes.
 */
export function lineOfLostMajority(snapshot: ClusterSnapshot): LogLine {
  const { text, hint } = leaderlessWarning(snapshot, describeLostMajority(snapshot));
  const texts = [...describeAvailabilityProblems(snapshot, true).map((each) => each.text), text];
  return { level: "error", event: "cluster.majority-lost", text: texts.join(" "), hint };
}

/**
 * Returns the two log lines for a change of the primary. `downtime` reports the cause and the downtime.
 * `losses` reports what was lost besides commits, and is null if nothing was.
 */
export function linesOfChange(state: ClusterState, record: FailoverRecord) {
  const change = describeFailover(state, record);
  const { number, kind, from, to, loss, cancelledLoss, reasonText } = change;
  const isPlanned = kind === "switchover";
  const title = titleOfChange(change);
  const commitsText =
    loss === null
      ? (cancelledLoss ?? "No synchronous commit was lost.")
      : `Possible data loss: ${loss}.${cancelledLoss === undefined ? "" : ` ${cancelledLoss}`}`;
  const cause = isPlanned ? "" : ` Cause: ${reasonText}`;
  const text = `${title}: ${to} is primary and accepts writes.${cause} Downtime: ${renderDowntime(change)}. ${commitsText}`;
  const fields = { from, to, hint: `'guacamole history show ${number}' has the details.` };
  const level = isPlanned && loss === null && cancelledLoss === undefined ? "info" : "warn";
  const downtime: LogLine = { level, event: "cluster.primary-changed", text, ...fields };
  const lossText = renderOtherLosses(change).join(" ");
  const losses: LogLine = {
    level: "warn",
    event: "cluster.change-losses",
    text: `${title}: ${lossText}`,
    ...fields,
  };
  return { downtime, losses: lossText === "" ? null : losses };
}
