/** An event as a receiver gets it, and which events it gets. */

import type { ClusterEvent } from "../../cluster/command.ts";
import type { EventName } from "../../cluster/history/event-fields.ts";
import type { Notification } from "../../cluster/monitoring/notification.ts";
import {
  remedyLink,
  SEVERITIES,
  type Severity,
  WARNINGS,
  type WarningCode,
} from "../../cluster/monitoring/warning-codes.ts";
import { memberById } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { describeEvent } from "../history/describe-event.ts";

export interface Choice {
  /** Names of events; `*` at the end stands for any rest. Empty: those that a person wants to hear of. */
  readonly events: readonly string[];
  readonly minSeverity: Severity;
}

/** The events that are sent by default, besides warnings. Any other has the severity `info`. */
const NOTABLE: ReadonlyMap<string, Severity> = new Map<EventName, Severity>([
  ["primary.fenced", "critical"],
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
  ["break-glass.requested", "warning"],
  ["break-glass.opened", "warning"],
  ["break-glass.local-opened", "warning"],
  ["break-glass.left-behind", "critical"],
]);

/** Whether a pattern of `Choice` stands for this name. */
export function matchesName(pattern: string, name: string): boolean {
  return pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern;
}

/** The audit trail is for those who may read it, and is never sent. */
export function isChosen({ events, minSeverity }: Choice, event: ClusterEvent): boolean {
  const { name, audit } = event;
  const isNamed =
    events.length === 0
      ? isWarning(event) || NOTABLE.has(name)
      : events.some((each) => matchesName(each, name));
  return (
    audit === undefined && isNamed && SEVERITIES.indexOf(severityOf(event)) <= SEVERITIES.indexOf(minSeverity)
  );
}

/** @param event one of the log, or one that a member makes up itself, with its own `message`. */
export function notificationOf(
  id: string,
  { state, selfId }: Pick<ClusterSnapshot, "state" | "selfId">,
  event: ClusterEvent,
): Notification {
  const cluster = state.name;
  const sender = memberById(state, selfId);
  const { name, at, message, fields } = describeEvent({ ...event, id: 0 });
  const { text: _text, hint: said, ...rest } = fields;
  const severity = severityOf(event);
  const code = codeOf(event);
  const hint = typeof said === "string" ? said : null;
  const link = code === null || sender === undefined ? null : remedyLink(sender.apiAddress, code);
  const lines =
    name === "warning.ended"
      ? [`[${cluster}] resolved, ${message}`]
      : [`[${cluster}] ${severity}: ${message}`, hint, link];
  const text = lines.flatMap((line) => line?.replace(/\p{Cc}+/gu, " ") ?? []).join("\n");
  return { id, name, at, cluster, severity, message, hint, link, details: rest, text };
}

function isWarning({ name }: ClusterEvent): boolean {
  return name.startsWith("warning.");
}

/** Null also for a code that only a newer release knows. */
function codeOf(event: ClusterEvent): WarningCode | null {
  const code = String(event.fields["code"]);
  return isWarning(event) && Object.hasOwn(WARNINGS, code) ? (code as WarningCode) : null;
}

/** The end of a warning has the severity of its beginning, so that whoever gets one gets both. */
function severityOf(event: ClusterEvent): Severity {
  const { name, fields } = event;
  const code = codeOf(event);
  if (code !== null) return WARNINGS[code].severity;
  if (isWarning(event) || name === "notifications.lost") return "warning";
  if (name === "primary.fenced" && fields["reason"] === "switchover") return "info";
  return NOTABLE.get(name) ?? "info";
}
