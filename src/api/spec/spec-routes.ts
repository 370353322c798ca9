import { Elysia, t } from "elysia";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import { changesBetween, specAt, versionsOf } from "../../cluster/spec/spec-history.ts";
import type { SpecVersion } from "../../cluster/spec/spec-version.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { changeSpec } from "../http/change-spec.ts";
import { type ClusterSnapshot, isUnreachable, readSnapshot, statusOf } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf, describeRoute, TAKES_SPEC_KEY } from "../http/route-context.ts";
import { etagOf, specChangeHeaders } from "../http/spec-version.ts";
import { requireUnderstood } from "../http/submit.ts";
import { hiddenFrom } from "../parameters/hidden-from.ts";
import { describeBlame, describeChanges, describeVersion } from "./describe-versions.ts";
import { describeSpec, SpecBodySchema } from "./spec-body.ts";
import {
  SpecAppliedSchema,
  SpecAtSchema,
  SpecBlameSchema,
  SpecDiffSchema,
  type SpecDocument,
  SpecHistorySchema,
  SpecSchema,
} from "./spec-documents.ts";
import { targetOf, targetOfVersion } from "./spec-target.ts";
import { provenSpec } from "./validate-spec.ts";

const generationOf = (description: string) => t.Integer({ minimum: 1, description, examples: [1] });

/** Versions of the settings: who changed what and why, and rollback (`roadmap/0010-spec-history.md`). */
export function specRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false }).use(wholeSpec(ports)).use(versions(ports));
}

function wholeSpec(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .get(
      "/v1/spec",
      async ({ query, request, set }) => {
        const snapshot = await readSnapshotWith(ports, query);
        const { state } = snapshot;
        set.headers["etag"] = etagOf(state);
        const { spec, generation, specHistory } = state;
        const checksum = specHistory?.at(-1)?.checksum ?? null;
        return {
          generation,
          spec: describeSpec(state, spec, hiddenFrom(callerOf(request))),
          checksum,
          members: describeInForce(snapshot),
        };
      },
      {
        query: consistencyQuery,
        response: { 200: SpecSchema },
        detail: describeRoute(
          "viewer",
          "spec",
          "Show all settings of the cluster",
          "In the form that `PUT /v1/spec` accepts. Secrets are masked; a masked value that is sent back stays unchanged. Commands, which may contain a secret, are shown to `admin` only.",
        ),
      },
    )
    .put(
      "/v1/spec",
      async ({ body, query, request, headers, set }) => {
        const caller = callerOf(request);
        const isDryRun = query.dryRun === "true";
        const asked = { caller, headers, route: "spec", isDryRun };
        const told = await changeSpec(ports, asked, async (snapshot) => {
          const { state } = snapshot;
          const target = targetOf(state, caller, body);
          const proven = await provenSpec(ports, snapshot, caller, target, query.declare === "true");
          const { change, after, notices, tried } = proven;
          if (change !== null && isDryRun) requireUnderstood(state, change);
          const changes = describeChanges(state, changesBetween(state.spec, after), hiddenFrom(caller));
          return { change: isDryRun ? null : change, told: { state, changes, notices: [...notices], tried } };
        });
        const { state: seen, ...rest } = told ?? { state: null, changes: [], notices: [], tried: [] };
        const now = isDryRun && seen !== null ? seen : readSnapshot(ports).state;
        set.headers["etag"] = etagOf(now);
        return { generation: now.generation, isDryRun, ...rest };
      },
      {
        body: SpecBodySchema,
        query: t.Object({
          dryRun: t.Optional(
            t.Union([t.Literal("true"), t.Literal("false")], {
              description: "Check everything and show the changes, but change nothing",
            }),
          ),
          declare: t.Optional(
            t.Union([t.Literal("true"), t.Literal("false")], {
              description:
                "A parameter with a dot in its name need not belong to a library: it is a setting of your own",
            }),
          ),
        }),
        headers: specChangeHeaders,
        response: { 200: SpecAppliedSchema },
        detail: {
          ...describeRoute(
            "viewer",
            "spec",
            "Apply a whole spec atomically",
            "A section that is missing stays as it is; a section that is sent replaces all that was set there. Each difference is checked like on its own route, and needs the same scope: `operator` for durability, failover, timing and postgres, `access` for access and declared, `admin` for the rest.",
          ),
          [TAKES_SPEC_KEY]: true,
        },
      },
    );
}

function versions(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .get(
      "/v1/spec/history",
      async ({ query, request, set }) => {
        const { state } = await readSnapshotWith(ports, query);
        set.headers["etag"] = etagOf(state);
        const hides = hiddenFrom(callerOf(request));
        const { limit = 50, before = Number.POSITIVE_INFINITY } = query;
        const older = requireChain(state)
          .toReversed()
          .filter(({ generation }) => generation < before);
        const versions = older.slice(0, limit).map((version) => describeVersion(state, version, hides));
        const next = older.length > limit ? (versions.at(-1)?.generation ?? null) : null;
        return { generation: state.generation, versions, next };
      },
      {
        query: t.Composite([
          consistencyQuery,
          t.Object({
            limit: t.Optional(t.Integer({ minimum: 1, maximum: 200, default: 50 })),
            before: t.Optional(generationOf("Only versions older than this: `next` of the previous page")),
          }),
        ]),
        response: { 200: SpecHistorySchema },
        detail: describeRoute(
          "viewer",
          "spec",
          "List the versions of the spec: who changed what, and why; newest first",
          "Each version has the checksum of the one before. The latest two hundred are kept, or fewer if they are very large. Secrets are masked.",
        ),
      },
    )
    .get(
      "/v1/spec/history/:generation",
      async ({ params, query, request }) => {
        const { state } = await readSnapshotWith(ports, query);
        const spec = requireVersion(state, params.generation);
        return {
          generation: params.generation,
          spec: describeSpec(state, spec, hiddenFrom(callerOf(request))),
        };
      },
      {
        params: t.Object({ generation: generationOf("The generation of a stored version") }),
        query: consistencyQuery,
        response: { 200: SpecAtSchema },
        detail: describeRoute("viewer", "spec", "Show one version of the spec"),
      },
    )
    .get(
      "/v1/spec/diff",
      async ({ query, request }) => {
        const { state } = await readSnapshotWith(ports, query);
        const to = query.to ?? state.generation;
        const changes = changesBetween(requireVersion(state, query.from), requireVersion(state, to));
        return {
          from: query.from,
          to,
          changes: describeChanges(state, changes, hiddenFrom(callerOf(request))),
        };
      },
      {
        query: t.Composite([
          consistencyQuery,
          t.Object({
            from: generationOf("The generation of a stored version"),
            to: t.Optional(generationOf("The other version. Absent: the present one")),
          }),
        ]),
        response: { 200: SpecDiffSchema },
        detail: describeRoute("viewer", "spec", "Compare two versions of the spec"),
      },
    )
    .get(
      "/v1/spec/blame",
      async ({ query, request }) => {
        const { state } = await readSnapshotWith(ports, query);
        requireChain(state);
        return describeBlame(state, query.path ?? "", hiddenFrom(callerOf(request)));
      },
      {
        query: t.Composite([
          consistencyQuery,
          t.Object({
            path: t.Optional(
              t.String({
                maxLength: 200,
                description: "Only settings whose path starts like this: `postgres.parameters`",
              }),
            ),
          }),
        ]),
        response: { 200: SpecBlameSchema },
        detail: describeRoute("viewer", "spec", "Show who set each value, when and why"),
      },
    )
    .post(
      "/v1/spec/history/:generation/rollback",
      async ({ params, request, headers, set }) => {
        const caller = callerOf(request);
        const route = `spec-rollback ${params.generation}`;
        const reason = caller.asked.reason ?? `back to generation ${params.generation}`;
        const asker = { ...caller, asked: { ...caller.asked, reason } };
        await changeSpec(ports, { caller: asker, headers, route }, async (snapshot) => {
          const target = targetOfVersion(snapshot.state, requireVersion(snapshot.state, params.generation));
          // Settings of an earlier version were accepted then, so unknown names are no typing errors.
          const { change } = await provenSpec(ports, snapshot, caller, target, true);
          return { change, told: null };
        });
        const now = readSnapshot(ports).state;
        set.headers["etag"] = etagOf(now);
        const versions = requireChain(now).slice(-1);
        return {
          generation: now.generation,
          versions: versions.map((version) => describeVersion(now, version, hiddenFrom(caller))),
          next: null,
        };
      },
      {
        params: t.Object({ generation: generationOf("The version to restore") }),
        headers: specChangeHeaders,
        response: { 200: SpecHistorySchema },
        detail: describeRoute(
          "admin",
          "spec",
          "Roll back to an earlier version",
          "As a new version, with the checks of every change. Roles that were declared since then are no longer declared, and stay on the server.",
        ),
      },
    );
}

/** @throws {ApiProblem} 500 if the checksums do not match. */
function requireChain(state: ClusterState): readonly SpecVersion[] {
  const versions = versionsOf(state);
  if (versions.ok) return versions.value;
  throw new ApiProblem({
    status: 500,
    code: "internal-error",
    detail: "The stored versions do not match their checksums, or the present settings.",
  });
}

/** Which members have applied the present version. */
function describeInForce(snapshot: ClusterSnapshot): SpecDocument["members"] {
  const { generation, specHistory, members } = snapshot.state;
  const checksum = specHistory?.at(-1)?.checksum ?? null;
  return members.map(({ id, name }) => {
    const said = isUnreachable(snapshot, id) ? undefined : statusOf(snapshot, id)?.spec;
    // A member with a newer version than this one has applied the present version, too.
    if (said === undefined) return { name, state: "unknown" as const, generation: null };
    if (said.generation < generation) return { name, state: "behind" as const, generation: said.generation };
    const isSame = said.generation > generation || said.checksum === checksum;
    return {
      name,
      state: isSame ? ("in-force" as const) : ("different" as const),
      generation: said.generation,
    };
  });
}

/** @throws {ApiProblem} 404 if the version is not stored, 500 if the checksums do not match. */
function requireVersion(state: ClusterState, generation: number): ClusterSpec {
  const spec = specAt(state, generation);
  if (spec.ok) return spec.value;
  if (spec.error === "chain-broken") {
    throw new ApiProblem({
      status: 500,
      code: "internal-error",
      detail: `The versions between generation ${state.generation} and ${generation} do not match their checksums.`,
    });
  }
  const kept = (state.specHistory ?? []).map((version) => version.generation);
  throw new ApiProblem({
    status: 404,
    code: "not-found",
    detail: `Generation ${generation} is not stored.`,
    hint:
      kept.length === 0
        ? "No version is stored yet, because the settings have not changed."
        : `The stored ones are ${kept[0]} to ${kept.at(-1)}: see 'guacamole spec history'.`,
  });
}
