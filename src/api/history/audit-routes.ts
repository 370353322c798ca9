import { t } from "elysia";
import type { StoredEvent } from "../../cluster/consensus.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { read } from "../http/endpoint.ts";
import { parseInstantOrDay, withZone } from "../http/instant.ts";
import { invalidInput } from "../http/problem.ts";
import { requireConsensus } from "../http/read-snapshot.ts";
import { type Author, authorOf, describeChange, describeLocalAuditEntry } from "./describe-audit.ts";
import { AuditPageSchema, type AuditRecordDocument } from "./event-documents.ts";
import { readMatchingEvents } from "./event-pages.ts";
import type { LocalAuditEntries, LocalAuditEntry } from "./remembered-attempts.ts";

const RECORDS_PER_PAGE_MAX = 1000;

/** Creates the endpoint of the audit trail, which lists committed changes and refused requests. */
export function auditRoutes(rememberedAttempts: LocalAuditEntries) {
  return [
    read("GET /v1/audit", {
      scope: "admin",
      group: "operations",
      summary: "Show who changed what, and which requests were refused, oldest first",
      description:
        "Every member lists the same changes, as far back as `/v1/events`. Refusals (401, 403, rejected changes and client certificates) and backups of the cluster state are listed only by the member that got the request. It keeps the latest thousand since its start, and its log has them all. `next` is the cursor of the next page; a page that is not full is the last one for now.",
      query: {
        after: t.Optional(
          t.String({ pattern: "^[0-9]{1,15}\\.[0-9]{1,15}$", description: "`next` of the previous page" }),
        ),
        limit: t.Optional(t.Integer({ minimum: 1, maximum: RECORDS_PER_PAGE_MAX, default: 100 })),
        by: t.Optional(
          t.String({
            maxLength: 500,
            description: "A token's id or name, `issuer#subject` of an identity provider, or `local`",
          }),
        ),
        since: t.Optional(
          t.String({ maxLength: 40, description: "ISO 8601: only entries from this time on" }),
        ),
      },
      answers: { 200: AuditPageSchema },
      async show({ ports, query }) {
        const consensus = requireConsensus(ports);
        const { after = "0.0", limit = 100, by, since } = query;
        const filter = authorAndTimeFilterOf(by, since);
        const [changedAfter = 0, refusedAfter = 0] = after.split(".").map(Number);
        const changePage = await readMatchingEvents(
          consensus,
          changedAfter,
          limit,
          (event) => event.audit !== undefined && filter(authorOf(event), event.atMs),
        );
        const attempts = rememberedAttempts.after(refusedAfter);
        const { records, nextChanged, nextRefused } = mergeIntoAuditPage(
          changePage.events,
          attempts.filter((attempt) => filter(attempt, attempt.atMs)),
          limit,
          { state: consensus.state, answeredBy: ports.name },
        );
        return {
          records,
          // The cursor also skips the entries that the filter has excluded, so the next page does not scan
          // them again.
          next: `${nextChanged ?? changePage.next}.${nextRefused ?? attempts.at(-1)?.id ?? refusedAfter}`,
          answeredBy: ports.name,
        };
      },
    }),
  ];
}

/**
 * Returns a predicate for the query parameters `by` and `since`.
 * @throws {ApiProblem} 422 for an invalid time.
 */
function authorAndTimeFilterOf(
  by: string | undefined,
  since: string | undefined,
): (author: Author, atMs: number) => boolean {
  const sinceMs = since === undefined ? 0 : parseSince(since);
  return (author, atMs) => atMs >= sinceMs && (by === undefined || author.by === by || author.byName === by);
}

/**
 * Parses the query parameter `since`. A time without a zone is read as UTC, like every time in the API's
 * answers.
 * @throws {ApiProblem} 422 for an invalid time.
 */
function parseSince(since: string): number {
  const at = parseInstantOrDay(withZone(since));
  if (at.ok) return at.value;
  throw invalidInput(`since (query): ${at.error}`);
}

/**
 * Merges the committed changes and this member's local audit entries (`attempts`, such as refused requests)
 * by time, up to `limit` records. `nextChanged` and `nextRefused` are the cursors of the two lists. Each is
 * null if all entries of its list are on the page.
 */
function mergeIntoAuditPage(
  changeEvents: readonly StoredEvent[],
  attempts: readonly LocalAuditEntry[],
  limit: number,
  { state, answeredBy }: { readonly state: ClusterState; readonly answeredBy: string },
): {
  readonly records: AuditRecordDocument[];
  readonly nextChanged: number | null;
  readonly nextRefused: number | null;
} {
  const records: AuditRecordDocument[] = [];
  let [changeIndex, attemptIndex] = [0, 0];
  while (records.length < limit) {
    const [event, attempt] = [changeEvents[changeIndex], attempts[attemptIndex]];
    if (event === undefined && attempt === undefined) break;
    if (attempt === undefined || (event !== undefined && event.atMs <= attempt.atMs)) {
      if (event !== undefined) records.push(describeChange(event, state));
      changeIndex += 1;
    } else {
      records.push(describeLocalAuditEntry(attempt, answeredBy));
      attemptIndex += 1;
    }
  }
  return {
    records,
    nextChanged: changeIndex === changeEvents.length ? null : cursorBefore(changeEvents, changeIndex),
    nextRefused: attemptIndex === attempts.length ? null : cursorBefore(attempts, attemptIndex),
  };
}

/**
 * Returns the cursor just before the entry at index `at`, which is the first entry that is not on the page.
 * The ids that this cursor skips belong to entries that the filter has excluded.
 */
function cursorBefore(list: readonly { readonly id: number }[], at: number): number {
  return (list[at]?.id ?? 1) - 1;
}
