/**
 * The routes that bring a table back while the cluster keeps running. A search finds the mistaken transaction
 * in the WAL, and a temporary copy has the data from just before that transaction.
 */

import { t } from "elysia";
import { isBackupOfCluster } from "../../cluster/backup/backup.ts";
import { SEARCH_OR_COPY } from "../../cluster/backup/calls.ts";
import { historyOf } from "../../cluster/backup/histories.ts";
import {
  DEFAULT_MIN_ROWS,
  type SearchOrCopyQuestion,
  type SearchOrCopyWork,
} from "../../cluster/backup/search-or-copy.ts";
import { operationById } from "../../cluster/history/operations.ts";
import type { Member } from "../../cluster/member.ts";
import { memberById, memberName } from "../../cluster/state.ts";
import {
  backupsInListings,
  refuseIfBackupIsBeingRemoved,
  restoreCommandIn,
  restoreTestHosts,
} from "../../decision/backup/choose-copy.ts";
import { stayingDataMembers } from "../../decision/cluster-view.ts";
import { listBackups } from "../../job-launch/plan-restore-test.ts";
import { acceptedOperation, type Call, onHost, read } from "../http/endpoint.ts";
import { parseInstant, toInstant, withZone } from "../http/instant.ts";
import { OperationSchema } from "../http/operation-document.ts";
import type { ApiPorts } from "../http/ports.ts";
import { conflict, invalidInput, notFound, requireGranted } from "../http/problem.ts";
import { readSnapshot, requireEpochState, requireMemberNamed } from "../http/read-snapshot.ts";
import { EmptyRequestSchema, MEMBER_PARAM } from "../http/schema.ts";
import { RestoreSchema } from "./restore-documents.ts";
import { planRestore, withArchiveEnd } from "./restore-request.ts";
import { describeRestoresAndCopies, restoreDetailOf } from "./restore-routes.ts";
import { CopyRequestSchema, SearchRequestSchema, SearchSchema } from "./search-and-copy-documents.ts";

const ADMIN_ROUTE = { scope: "admin", group: "backups" } as const;
const STARTS_OPERATION = { ...ADMIN_ROUTE, needsBody: true, answers: { 202: OperationSchema } } as const;

export const searchAndCopyRoutes = [
  onHost("POST /v1/restore/searches", {
    ...STARTS_OPERATION,
    summary: "Search the WAL for drops, truncations, and large deletes or updates",
    body: SearchRequestSchema,
    operationKind: "restore-find",
    async plan({ ports, snapshot, state, body, reply }) {
      const reign = requireEpochState(snapshot, "whose WAL could be searched");
      const [sinceMs, nowMs] = [parseTimeField("since", body.since), ports.clock.wallMs()];
      const untilMs =
        body.until === undefined ? Number.MAX_SAFE_INTEGER : parseTimeField("until", body.until);
      if (sinceMs >= Math.min(untilMs, nowMs))
        throw invalidInput(`The period from ${toInstant(sinceMs)} on is empty.`);
      const [history, restoreCommand] = [historyOf(reign), requireGranted(restoreCommandIn(state))];
      if (history === null) throw conflict("member-not-ready", "The cluster has no WAL yet.");
      const member = requireMemberNamed(state, body.member ?? memberName(state, reign.primaryId));
      const copies = backupsInListings(await listBackups(ports, stayingDataMembers(state)));
      const oldestWal =
        copies.find(({ backup }) => isBackupOfCluster(state, backup))?.backup.startWal ?? null;
      const { minRows = DEFAULT_MIN_ROWS, table, kind } = body;
      const search = {
        restoreCommand,
        history,
        oldestWal,
        sinceMs,
        untilMs,
        minRows,
        ...(table && { table }),
        ...(kind && { kind }),
      };
      return {
        member,
        detail: `since ${toInstant(sinceMs)}`,
        run: searchOrCopyStarter({ ports, reply }, member, async () => ({ search })),
      };
    },
    showRepeated: (call, { id }) => acceptedOperation(call, id),
  }),
  read("GET /v1/restore/searches/:id", {
    ...ADMIN_ROUTE,
    summary: "Show the result of a search, which its host keeps until its next search or copy",
    params: { id: t.String({ description: "The id of the search's operation" }) },
    answers: { 200: SearchSchema },
    async show({ ports, state, params: { id } }) {
      const operation = operationById(state, id);
      const member = operation && memberById(state, operation.memberId);
      const report = member && (await askHost(ports, member, { kind: "describe-look-back" }));
      if (report?.operationId === id && report.found !== undefined) return report.found;
      throw notFound("operation-unknown", "No host has a result of this search.", "Search again.");
    },
  }),
  onHost("POST /v1/restore/copies", {
    ...STARTS_OPERATION,
    summary: "Open a temporary copy of the data at an earlier time, which `GET /v1/restore` then shows",
    body: CopyRequestSchema,
    operationKind: "restore-open",
    async plan({ ports, snapshot, state, body, reply }) {
      const { forSeconds = 4 * 3_600, database = "postgres", table = null } = body;
      if (body.database === undefined && table !== null) throw invalidInput("Name the table's database too.");
      const [bestHost, ...otherHosts] =
        body.member === undefined ? restoreTestHosts(snapshot) : [requireMemberNamed(state, body.member)];
      if (bestHost === undefined)
        throw conflict("member-unsuitable", "No standby is running.", "Name any host with --member.");
      const { member, restore, bytes } = await planRestore(ports, body, [bestHost, ...otherHosts]);
      const isPrimary = ({ id }: Member) => Number(id === state.reign?.primaryId);
      const servers = stayingDataMembers(state).toSorted((one, other) => isPrimary(other) - isPrimary(one));
      const copyOptions = {
        bytes,
        forMs: forSeconds * 1_000,
        database,
        table,
        addresses: servers.map((each) => each.postgresAddress),
      };
      const work = async () => {
        requireGranted(refuseIfBackupIsBeingRemoved(readSnapshot(ports).state, restore.source));
        return { copy: { ...(await withArchiveEnd(ports, restore, state)), ...copyOptions } };
      };
      return {
        member,
        detail: restoreDetailOf(restore),
        run: searchOrCopyStarter({ ports, reply }, member, work),
      };
    },
    showRepeated: (call, { id }) => acceptedOperation(call, id),
  }),
  onHost("DELETE /v1/restore/copies/:member", {
    ...ADMIN_ROUTE,
    summary: "Stop and remove the temporary copy on a member's host",
    params: { member: MEMBER_PARAM.name },
    body: EmptyRequestSchema,
    answers: { 200: t.Array(RestoreSchema) },
    operationKind: "restore-forget",
    plan({ ports, state, params }) {
      const member = requireMemberNamed(state, params.member);
      const run = () =>
        askHost(ports, member, { kind: "close-look-back" }).then(() =>
          describeRestoresAndCopies(ports, true),
        );
      return { member, run, detail: "its temporary copy", ending: `${member.name} has no temporary copy` };
    },
    showRepeated: ({ ports }) => describeRestoresAndCopies(ports, true),
  }),
];

/**
 * Returns the function that starts a search or a temporary copy on a member's host. That function refuses if
 * no operation was recorded, because the work could then be left behind unnoticed.
 */
function searchOrCopyStarter(
  { ports, reply }: Pick<Call, "ports" | "reply">,
  member: Member,
  work: () => Promise<SearchOrCopyWork>,
) {
  return async ({ operationId }: { readonly operationId?: string }) => {
    if (operationId === undefined) throw conflict("no-leader", "This needs a Raft leader.");
    await askHost(ports, member, { kind: "begin-look-back", operationId, ...(await work()) });
    return acceptedOperation({ snapshot: readSnapshot(ports), reply }, operationId);
  };
}

async function askHost(ports: ApiPorts, member: Member, question: SearchOrCopyQuestion) {
  const answer = await ports.ask(member.id, SEARCH_OR_COPY, question);
  if (answer.ok) return answer.value;
  const hint = "'guacamole restore status' shows the open copies, and --member names another host.";
  throw conflict("member-unsuitable", `${member.name}: ${answer.error}.`, hint);
}

function parseTimeField(field: string, text: string): number {
  const at = parseInstant(withZone(text));
  if (at.ok) return Math.max(0, at.value);
  throw invalidInput(`${field} ${at.error}. Without a zone it is UTC.`);
}
