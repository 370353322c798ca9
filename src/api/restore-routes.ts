/**
 * PostgreSQL's data goes back to an earlier time, and the group of members stays. A standby recovers a backup beside its data; once a person
 * has seen what it reached, the cluster takes it over as with any accepted loss (`roadmap/0002-failover.md`), and the others are cloned from
 * it.
 */
import { Elysia, type Static, t } from "elysia";
import { formatPosition } from "../base/lsn.ts";
import { laterWal } from "../cluster/archive.ts";
import { whyNeverPrimary } from "../cluster/delays.ts";
import type { Member } from "../cluster/member.ts";
import { restoreCommandOf } from "../cluster/parameters.ts";
import type { RestoreReport, RestoreRequest } from "../cluster/restore.ts";
import { adoptRestored, askToRestore } from "./adopt-restored.ts";
import { EmptyRequestSchema } from "./cluster-documents.ts";
import { namedMember } from "./cluster-routes.ts";
import { type ClusterSnapshot, readSnapshot, requireReign, statusOf } from "./cluster-snapshot.ts";
import type { ApiPorts } from "./ports.ts";
import { ApiProblem } from "./problem.ts";
import {
  AdoptRestoreSchema,
  type RestoreDocument,
  RestoreRequestSchema,
  RestoreSchema,
} from "./restore-documents.ts";
import { callerOf, describeRoute } from "./route-context.ts";

/** From this feature level on every member knows restored data. */
const LEVEL = 5;
/** Members report the archive a moment after it has taken its first file. */
const ARCHIVE_END_MS_MAX = 5_000;
const POLL_MS = 200;

export function restoreRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .get("/v1/restore", () => describeAll(ports), {
      response: { 200: t.Array(RestoreSchema) },
      detail: describeRoute("viewer", "backups", "List restores, by member"),
    })
    .post(
      "/v1/restore",
      async ({ body, set }) => {
        const snapshot = readSnapshot(ports);
        requireLevel(snapshot);
        const asked = requestOf(snapshot, body);
        const member =
          body.member === undefined ? bestStandby(snapshot) : namedMember(snapshot.state, body.member);
        refusePrimary(snapshot, member);
        const isToEnd = asked.target.kind === "latest" && body.acceptShorter !== true;
        const restore = isToEnd ? { ...asked, lastWal: await archiveEnd(ports) } : asked;
        set.status = 202;
        return describeRestore(member, await askToRestore(ports, member, { kind: "begin-restore", restore }));
      },
      {
        body: RestoreRequestSchema,
        response: { 202: RestoreSchema },
        detail: describeRoute(
          "admin",
          "backups",
          "Recover a backup beside a standby's data",
          "The cluster does not change. `GET /v1/restore` shows the progress, and where recovery ended. WAL comes from the archive, by `restore_command`.",
        ),
      },
    )
    .post(
      "/v1/restore/adopt",
      async ({ body, request, set }) => {
        const snapshot = readSnapshot(ports);
        requireLevel(snapshot);
        const member = namedMember(snapshot.state, body.member);
        // A former primary may have it, if somebody put it there.
        if (servesAs(snapshot, member) === "primary") refusePrimary(snapshot, member);
        requireReign(snapshot, "to replace");
        const report = await adoptRestored(ports, callerOf(request), member);
        set.status = 202;
        return describeRestore(member, report);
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
      async ({ params }) => {
        const member = namedMember(readSnapshot(ports).state, params.member);
        await askToRestore(ports, member, { kind: "forget-restore" });
        return describeAll(ports);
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

async function describeAll(ports: ApiPorts): Promise<RestoreDocument[]> {
  const { state } = readSnapshot(ports);
  const members = state.members.filter(({ kind }) => kind === "data");
  const answers = await Promise.all(
    members.map(async (member) => ({
      member,
      answer: await ports.restore(member.id, { kind: "describe-restore" }),
    })),
  );
  return answers.flatMap(({ member, answer }) =>
    answer.ok && answer.value !== null ? [describeRestore(member, answer.value)] : [],
  );
}

function describeRestore({ name }: Member, report: RestoreReport | null): RestoreDocument {
  if (report === null) throw new Error("a restore that was begun is known");
  const { target, position, foundBy, ...others } = report;
  return {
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

/** @throws {ApiProblem} 422 unless there is one target and one source; 409 without a `restore_command`. */
function requestOf({ state }: ClusterSnapshot, body: Static<typeof RestoreRequestSchema>): RestoreRequest {
  const targets = [
    ...(body.to === undefined ? [] : [{ kind: "time", value: body.to } as const]),
    ...(body.toLsn === undefined ? [] : [{ kind: "lsn", value: body.toLsn } as const]),
    ...(body.toName === undefined ? [] : [{ kind: "name", value: body.toName } as const]),
    ...(body.latest === undefined ? [] : [{ kind: "latest", value: "" } as const]),
  ];
  const sources = [
    ...(body.from === undefined ? [] : [{ kind: "directory", value: body.from } as const]),
    ...(body.command === undefined ? [] : [{ kind: "command", value: body.command } as const]),
  ];
  const [target] = targets;
  const [source] = sources;
  if (target === undefined || source === undefined || targets.length + sources.length > 2)
    throw new ApiProblem({
      status: 422,
      code: "invalid-request",
      detail: "A restore has one target (to, toLsn, toName or latest) and one source (from or command).",
    });
  const restoreCommand = restoreCommandOf(state.spec);
  if (restoreCommand !== "") return { target, source, restoreCommand };
  throw new ApiProblem({
    status: 409,
    code: "archive-unknown",
    detail: "guacamole does not know how to get WAL from the archive. Nothing was changed.",
    hint: "Set the command, for instance: guacamole config set restore_command='cp /backup/wal/%f %p'",
  });
}

/** The last WAL file that the cluster has archived. Standbys repeat it, since the primary may be lost. Null: no member knows one. */
async function archiveEnd(ports: ApiPorts): Promise<string | null> {
  const untilMs = ports.clock.nowMs() + ARCHIVE_END_MS_MAX;
  while (true) {
    const snapshot = readSnapshot(ports);
    const said = snapshot.state.members.map(({ id }) => statusOf(snapshot, id)?.archive?.lastWal ?? null);
    const lastWal = said.reduce(laterWal, null);
    if (lastWal !== null || ports.clock.nowMs() >= untilMs) return lastWal;
    await ports.clock.sleep(POLL_MS);
  }
}

/** Writes go on meanwhile: so it is none that commits need, if there is one. */
function bestStandby(snapshot: ClusterSnapshot): Member {
  const { state } = snapshot;
  const reign = requireReign(snapshot, "whose data could go back");
  const standbys = state.members.filter(
    (member) =>
      member.kind === "data" &&
      member.id !== reign.primaryId &&
      member.isLeaving !== true &&
      whyNeverPrimary(state.spec, member) === null,
  );
  const isUp = ({ id }: Member) => statusOf(snapshot, id)?.postgres.kind === "standby";
  const best = standbys.findLast(isUp);
  if (best !== undefined) return best;
  throw new ApiProblem({
    status: 409,
    code: "member-unsuitable",
    detail: "No standby runs that could be restored first. Nothing was changed.",
    hint: "'guacamole status' shows the members. A cluster of one member needs a second one: 'guacamole member add'.",
  });
}

function refusePrimary({ state }: ClusterSnapshot, { id, name }: Member): void {
  if (state.reign?.primaryId !== id) return;
  throw new ApiProblem({
    status: 409,
    code: "member-is-primary",
    detail: `${name} is the primary: its data stays until another member has what is restored. Nothing was changed.`,
    hint: "Name a standby, or leave the member out.",
  });
}

/** Null: it does not answer, or takes no connections. */
function servesAs(snapshot: ClusterSnapshot, { id }: Member): string | null {
  return statusOf(snapshot, id)?.postgres.kind ?? null;
}
