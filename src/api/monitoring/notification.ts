/** Selects the events that receivers of notifications get, and converts an event to a notification. */

import type { ClusterEvent } from "../../cluster/command.ts";
import type { EventName } from "../../cluster/history/event-fields.ts";
import type { Notification } from "../../cluster/monitoring/notification.ts";
import {
  PROBLEM_DEFINITIONS,
  remedyLink,
  SEVERITIES,
  type Severity,
  WARNINGS,
  type WarningCode,
} from "../../cluster/monitoring/warning-codes.ts";
import { memberById } from "../../cluster/state.ts";
import { OUTDATED_HAPROXY_NOTICE } from "../../cluster/status/haproxy-notice.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { describeEvent } from "../history/describe-event.ts";

export interface NotificationFilter {
  /**
   * The names of the events to send. A trailing `*` matches any suffix. If the list is empty, the warnings
   * and the events in `DEFAULT_EVENT_SEVERITIES` are sent.
   */
  readonly events: readonly string[];
  readonly minSeverity: Severity;
}

/**
 * The events that are sent by default besides warnings, with their severities. Other events have the severity
 * `info`, with the exceptions in `severityOf`.
 */
const DEFAULT_EVENT_SEVERITIES: ReadonlyMap<string, Severity> = new Map<EventName, Severity>([
  ["primary.fenced", PROBLEM_DEFINITIONS.failover.severity],
  ["primary.promoted", "info"],
  ["switchover.aborted", "warning"],
  ["switchover.not-done", "warning"],
  ["operation.failed", "warning"],
  ["hook.failed", "warning"],
  ["failover.paused", "warning"],
  ["failover.resumed", "info"],
  ["failover.loss-accepted", "critical"],
  ["cluster.recovered", "critical"],
  ["member.removed", "info"],
  ["declared.corrected", "warning"],
  ["break-glass.requested", "warning"],
  ["break-glass.opened", "warning"],
  ["break-glass.local-opened", "warning"],
  ["break-glass.left-behind", "critical"],
]);

/** The events that change the members or their addresses, which can happen without any command. */
const MEMBERSHIP_EVENTS: ReadonlySet<string> = new Set<EventName>([
  "member.joined",
  "member.moved",
  "member.removed",
]);

/** Checks whether a pattern from `NotificationFilter.events` matches an event's name. */
export function matchesEventName(pattern: string, name: string): boolean {
  return pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern;
}

/**
 * Checks whether the event is to be sent. Entries of the audit trail are never sent, because reading them
 * needs a permission.
 */
export function isChosen({ events, minSeverity }: NotificationFilter, event: ClusterEvent): boolean {
  const { name, audit } = event;
  const isNameSelected =
    events.length === 0
      ? isWarning(event) || DEFAULT_EVENT_SEVERITIES.has(name)
      : events.some((each) => matchesEventName(each, name));
  return (
    audit === undefined &&
    isNameSelected &&
    SEVERITIES.indexOf(severityOf(event)) <= SEVERITIES.indexOf(minSeverity)
  );
}

/**
 * Converts an event to a notification.
 * @param event an event from the cluster's history, or one that a member creates locally with its own
 * `message`.
 */
export function notificationOf(
  id: string,
  { state, selfId }: Pick<ClusterSnapshot, "state" | "selfId">,
  event: ClusterEvent,
): Notification {
  const cluster = state.name;
  const sender = memberById(state, selfId);
  const { name, at, message, fields } = describeEvent({ ...event, id: 0 });
  const { text: warningText, hint: hintField, ...otherFields } = fields;
  const severity = severityOf(event);
  // The test has a link too, because some firewalls refuse a request that contains a URL.
  const code = name === "notifications.test" ? "notifications-failing" : warningCodeOf(event);
  const isHaproxyOutdated = state.reign !== null && MEMBERSHIP_EVENTS.has(name);
  const hint = typeof hintField === "string" ? hintField : isHaproxyOutdated ? OUTDATED_HAPROXY_NOTICE : null;
  const link = code === null || sender === undefined ? null : remedyLink(sender.apiAddress, code);
  const lines =
    name === "warning.ended"
      ? [`[${cluster}] resolved: ${warningText}`]
      : [`[${cluster}] ${severity}: ${message}`, hint, link];
  const text = lines.flatMap((line) => line?.replace(/\p{Cc}+/gu, " ") ?? []).join("\n");
  return { id, name, at, cluster, severity, message, hint, link, details: otherFields, text };
}

function isWarning({ name }: ClusterEvent): boolean {
  return name.startsWith("warning.");
}

/**
 * Returns the code of a warning event. Returns null for other events, and for a code that only a newer
 * release knows.
 */
function warningCodeOf(event: ClusterEvent): WarningCode | null {
  const code = String(event.fields["code"]);
  return isWarning(event) && Object.hasOwn(WARNINGS, code) ? (code as WarningCode) : null;
}

/**
 * The event that clears a warning has the same severity as the one that started it, so that a receiver gets
 * both or neither.
 */
function severityOf(event: ClusterEvent): Severity {
  const { name, fields } = event;
  const code = warningCodeOf(event);
  if (code !== null) return WARNINGS[code].severity;
  if (name === "notifications.lost") return fields["severity"] === "critical" ? "critical" : "warning";
  if (isWarning(event)) return "warning";
  if (name === "primary.fenced" && fields["reason"] === "switchover") return "info";
  return DEFAULT_EVENT_SEVERITIES.get(name) ?? "info";
}
