/** Describes entries of the audit trail, for the API and for syslog. */

import type { StoredEvent } from "../../cluster/consensus.ts";
import { maskAudited } from "../../cluster/history/mask-audited.ts";
import { defaultHidingRule } from "../../cluster/spec/secrets.ts";
import { type ClusterState, memberName } from "../../cluster/state.ts";
import { toInstant } from "../http/instant.ts";
import type { AuditRecordDocument } from "./event-documents.ts";
import type { LocalAuditEntry } from "./remembered-attempts.ts";

export interface Author {
  readonly by: string | null;
  readonly byName: string | null;
}

export function authorOf({ fields, audit }: StoredEvent): Author {
  const { by } = fields;
  return { by: typeof by === "string" ? by : null, byName: audit?.byName ?? null };
}

/** Describes a committed change. */
export function describeChange(event: StoredEvent, state: ClusterState): AuditRecordDocument {
  const { audit, atMs, id } = event;
  return {
    id: `change-${id}`,
    at: toInstant(atMs),
    outcome: "changed",
    ...authorOf(event),
    address: audit?.address ?? null,
    member: audit?.member === undefined ? null : memberName(state, audit.member),
    request: audit?.request ?? "",
    named: [],
    reason: audit?.reason ?? null,
    status: null,
    code: null,
    why: null,
    kind: audit?.kind ?? null,
    values: (audit?.values ?? []).map((value) => maskAudited(value, defaultHidingRule(state))),
    untold: audit?.untold ?? 0,
    ...(audit?.part === undefined ? {} : { part: audit.part }),
  };
}

/**
 * Describes an entry that only one member has, such as a refused request.
 * @param member the name of the member that received the request.
 */
export function describeLocalAuditEntry(attempt: LocalAuditEntry, member: string): AuditRecordDocument {
  const { atMs, id, by, byName, address, request, named, status, code, why, change } = attempt;
  return {
    id: `attempt-${member}-${id}`,
    at: toInstant(atMs),
    outcome: code !== null ? "refused" : change === undefined ? "read" : "changed",
    by,
    byName,
    address,
    member,
    request,
    named: [...named],
    reason: change?.reason ?? null,
    status,
    code,
    why,
    kind: null,
    values: [],
    untold: 0,
  };
}
