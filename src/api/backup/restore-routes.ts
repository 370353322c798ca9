/**
 * PostgreSQL's data goes back to an earlier time, and the group of members stays. A standby recovers a backup beside its data; once a person
 * has seen what it reached, the cluster takes it over as with any accepted loss (`roadmap/0002-failover.md`), and the others are cloned from
 * it.
 */
import { Elysia, t } from "elysia";
import { formatPosition } from "../../base/lsn.ts";
import { RESTORE } from "../../cluster/backup/calls.ts";
import type { RestoreReport, RestoreRequest } from "../../cluster/backup/restore.ts";
import type { Member } from "../../cluster/member.ts";
import { memberName } from "../../cluster/state.ts";
import { mayDo } from "../http/access.ts";
import { type ClusterSnapshot, readSnapshot, requireReign, statusOf } from "../http/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, inSteps } from "../http/problem.ts";
import { callerOf, describeRoute } from "../http/route-context.ts";
import { EmptyRequestSchema } from "../status/cluster-documents.ts";
import { namedMember } from "../status/cluster-routes.ts";
import { adoptRestored, askToRestore } from "./adopt-restored.ts";
import { HostOperation } from "./host-operations.ts";
import {
  AdoptRestoreSchema,
  type RestoreDocument,
  RestoreRequestSchema,
  RestoreSchema,
} from "./restore-documents.ts";
import { planRestore, requireNoPrimary, withArchiveEnd } from "./restore-request.ts";

/** From this feature level on every member knows restored data. */
const LEVEL = 5;
const NOT_COMPARED =
  "release 0.3.0 has recovered it, which follows the newest timeline, and does not compare the result with the request";

export function restoreRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .get("/v1/restore", ({ request }) => describeAll(ports, mayDo(callerOf(request).scopes, "admin")), {
      response: { 200: t.Array(RestoreSchema) },
      detail: describeRoute("viewer", "backups", "List restores, by member"),
    })
    .post(
      "/v1/restore",
      async ({ body, request, set }) => {
        requireLevel(readSnapshot(ports));
        const operation = new HostOperation(ports, request, "restore");
        set.status = 202;
        const earlier = await operation.earlier();
        if (earlier !== null) return describeAgain(ports, earlier.memberId, earlier.id);
        const { member, restore } = await planRestore(ports, body);
        const report = await operation.run(member, detailOf(restore), async () => {
          const asked = { ...(await withArchiveEnd(ports, restore)), ...operation.id };
          return askToRestore(ports, member, { kind: "begin-restore", restore: asked });
        });
        return describeRestore(member, report);
      },
      {
        body: RestoreRequestSchema,
        response: { 202: RestoreSchema },
        detail: describeRoute(
          "admin",
          "backups",
          "Recover a backup beside a standby's data",
          "The cluster does not change; its primary archives its WAL first. `GET /v1/restore` shows the progress, and where recovery ended. WAL comes from the archive, by `restore_command`.",
        ),
      },
    )
    .post(
      "/v1/restore/adopt",
      async ({ body, request, set }) => {
        const snapshot = readSnapshot(ports);
        requireLevel(snapshot);
        const member = namedMember(snapshot.state, body.member);
        const operation = new HostOperation(ports, request, "restore-adopt");
        set.status = 202;
        if ((await operation.earlier()) !== null) return describeAgain(ports, member.id, null);
        // A former primary may have it, if somebody put it there.
        if (statusOf(snapshot, member.id)?.postgres.kind === "primary") requireNoPrimary(snapshot, member);
        requireReign(snapshot, "to replace");
        const adopt = () => inSteps((onChange) => adoptRestored(ports, callerOf(request), member, onChange));
        return describeRestore(member, await operation.run(member, "", adopt));
      },
      {
        body: AdoptRestoreSchema,
        response: { 202: RestoreSchema },
        detail: describeRoute(
          "admin",
          "backups",
          "Make the recovered data the cluster's",
          "**All that was written after the target is lost.** The member becomes primary, and the others are cloned from it, whatever data they have. Its data from before is kept until it is removed with `DELETE /v1/restore/{member}`. Also for data that somebody restored by hand in the member's data directory.",
        ),
      },
    )
    .delete(
      "/v1/restore/:member",
      async ({ params, request }) => {
        const member = namedMember(readSnapshot(ports).state, params.member);
        const operation = new HostOperation(ports, request, "restore-forget");
        if ((await operation.earlier()) === null) {
          await operation.run(member, "", () => askToRestore(ports, member, { kind: "forget-restore" }));
          await operation.finish("succeeded", `${member.name} keeps nothing of a restore`);
        }
        return describeAll(ports, true);
      },
      {
        params: t.Object({ member: t.String({ description: "Name of a member", examples: ["m2"] }) }),
        body: EmptyRequestSchema,
        response: { 200: t.Array(RestoreSchema) },
        detail: describeRoute(
          "admin",
          "backups",
          "Remove what a restore has kept on a member",
          "The data from before the restore, or data that was recovered and not used.",
        ),
      },
    );
}

async function describeAll(ports: ApiPorts, withOutput: boolean): Promise<RestoreDocument[]> {
  const { state } = readSnapshot(ports);
  const members = state.members.filter(({ kind }) => kind === "data");
  const answers = await Promise.all(
    members.map(async (member) => ({
      member,
      answer: await ports.ask(member.id, RESTORE, {
        kind: "describe-restore",
        ...(withOutput ? { withOutput } : {}),
      }),
    })),
  );
  return answers.flatMap(({ member, answer }) =>
    answer.ok && answer.value !== null ? [describeRestore(member, answer.value)] : [],
  );
}

/** The answer to a repeated request. @param operationId of the recovery that is meant; null: any. */
async function describeAgain(
  ports: ApiPorts,
  memberId: Member["id"],
  operationId: string | null,
): Promise<RestoreDocument> {
  const name = memberName(readSnapshot(ports).state, memberId);
  const restore = (await describeAll(ports, true)).find(({ member }) => member === name);
  if (restore !== undefined && (operationId === null || restore.operation === operationId)) return restore;
  throw new ApiProblem({
    status: 409,
    code: "stale-operation",
    detail: `This request was made before, and ${name} does not report its restore.`,
    hint: "'guacamole operation list' shows what became of it. To run it again, use another Idempotency-Key.",
  });
}

/** A command may contain a key, so only its presence is recorded. */
function detailOf({ target, source, history }: RestoreRequest): string {
  const to = target.kind === "latest" ? "to the end of the archive" : `to ${target.kind} ${target.value}`;
  const on = history === undefined ? "" : ` on timeline ${history.timeline}`;
  return `${source.kind === "directory" ? source.value : "from a shell command"}, ${to}${on}`;
}

function describeRestore({ name }: Member, report: RestoreReport | null): RestoreDocument {
  if (report === null) throw new Error("a restore that was begun is known");
  const { target, position, foundBy, operationId, ...others } = report;
  const isUnchecked = target !== null && report.phase === "ready" && report.timeline === undefined;
  return {
    ...(operationId === undefined ? {} : { operation: operationId }),
    ...(isUnchecked ? { missing: NOT_COMPARED } : {}),
    ...others,
    member: name,
    target: target === null ? "by hand" : `${target.kind} ${target.value}`.trim(),
    position: position === null ? null : formatPosition(position),
  };
}

function requireLevel({ state }: ClusterSnapshot): void {
  if (state.featureLevel >= LEVEL) return;
  throw new ApiProblem({
    status: 409,
    code: "feature-level-low",
    detail: "Some members run a release that knows no restores. Nothing was changed.",
    hint: "'guacamole upgrade' shows which.",
  });
}
