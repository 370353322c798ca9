import { t } from "elysia";
import { defaultHidingRule } from "../../cluster/spec/secrets.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import { changesBetween, specAtGeneration, verifiedVersionsOf } from "../../cluster/spec/spec-history.ts";
import type { SpecVersion } from "../../cluster/spec/spec-version.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import { withArchiveSetting } from "../backup/archive-setting.ts";
import { read, specChange } from "../http/endpoint.ts";
import { ApiProblem, notFound } from "../http/problem.ts";
import { queryFlag } from "../http/schema.ts";
import { describeTags, members, tagChangesOf } from "../members/members-section.ts";
import { hidingRuleForCaller, hidingRuleForExport } from "../parameters/hiding-rules.ts";
import { withCurrentArchiving } from "../parameters/postgres-section.ts";
import { withoutUnchosenMode } from "../pooler/pooler-section.ts";
import {
  earlierPasswordNotices,
  ignoredPasswordNotices,
  keptRotationNotices,
  withOmittedRotatedRoles,
  withoutPastDrops,
  withPresentRotationsAndDrops,
} from "../roles/declared-section.ts";
import { withVerifiers } from "../roles/role-requests.ts";
import { withRefusedDropsUndone } from "../roles/undo-refused-drops.ts";
import { skipMirroredSections } from "../site/skip-mirrored.ts";
import { describeBlame, describeChanges, describeVersion } from "./describe-versions.ts";
import { parseFromFilesQuery } from "./from-files.ts";
import { SECTION_SCOPES } from "./section.ts";
import { DOCUMENT_SECTIONS, describeSpec, SpecBodySchema, targetSpecOf } from "./spec-body.ts";
import {
  SpecAppliedSchema,
  SpecAtSchema,
  SpecBlameSchema,
  SpecDiffSchema,
  type SpecDocument,
  SpecHistorySchema,
  SpecSchema,
} from "./spec-documents.ts";
import { specBodyLimits } from "./spec-limits.ts";
import { validateSpec } from "./validate-spec.ts";

const generationSchema = (description: string) => t.Integer({ minimum: 1, description, examples: [1] });

const FROM_FILES_DESCRIPTION = "Settings whose values are secrets from now on, separated by commas";
const EXPORT_QUERY = {
  export: queryFlag("Mask the secrets for `admin` too, as `guacamole spec export` does"),
};

const sectionsByScope = SECTION_SCOPES.map((scope) => {
  const keys = DOCUMENT_SECTIONS.filter((each) => each.scope === scope).map(({ key }) => key);
  return `\`${scope}\` for ${keys.join(", ")}`;
});

/**
 * The endpoints that show and apply the spec, list who changed what and why, and roll back
 * (`roadmap/0010-spec-history.md`).
 */
export const specRoutes = [
  read("GET /v1/spec", {
    scope: "viewer",
    group: "spec",
    summary: "Show all settings of the cluster",
    description:
      "In the form that `PUT /v1/spec` accepts. Passwords are masked; a masked value that is sent back stays unchanged. Other secrets and commands are shown to `admin` only.",
    query: EXPORT_QUERY,
    answers: { 200: SpecSchema },
    show: ({ snapshot, state, caller, query }) => ({
      generation: state.generation,
      spec: describeSpec(state, state.spec, hidingRuleForCaller({ caller, state }, query.export)),
      checksum: state.specHistory?.at(-1)?.checksum ?? null,
      members: describeAppliedVersions(snapshot),
    }),
  }),
  specChange("PUT /v1/spec", {
    scope: "viewer",
    group: "spec",
    summary: "Apply a whole spec atomically",
    description: `A section that is missing stays as it is; a section that is sent replaces all that was set there. Each difference is checked like on its own route, and needs the same scope: ${sectionsByScope.join("; ")}. A linked standby cluster skips access and declared.`,
    query: {
      dryRun: queryFlag("Check everything and show the changes, but change nothing"),
      declare: queryFlag("Accept custom parameters, whose names have a dot but belong to no library"),
      passwords: queryFlag(
        "Accept passwords in plain text. By default they are refused, so that none is kept in a spec file. Sending the present password changes nothing",
      ),
      fromFiles: t.Optional(t.String({ maxLength: 8_000, description: FROM_FILES_DESCRIPTION })),
      keepArchive: queryFlag(
        "Keep `archive_mode`, `archive_command`, `archive_library`, `archive_timeout` and `restore_command`, unless they are sent",
      ),
    },
    body: SpecBodySchema,
    limits: specBodyLimits,
    answers: { 200: SpecAppliedSchema },
    repeatAs: "spec",
    async change(originalCall) {
      const hasPasswords = originalCall.query.passwords === "true";
      const bodyWithVerifiers = hasPasswords
        ? await withVerifiers(originalCall, originalCall.body)
        : originalCall.body;
      const { body, notices: skipNotices } = skipMirroredSections(
        { ...originalCall, hasPasswords },
        bodyWithVerifiers,
      );
      // The state that is passed on already has the sent tags, so that the other sections are checked against
      // the new tags.
      const { tags, state, notices: tagNotices } = tagChangesOf(originalCall.state, body.members);
      const call = { ...originalCall, state, snapshot: { ...originalCall.snapshot, state } };
      const { query } = call;
      const files = parseFromFilesQuery(call, query.fromFiles);
      const declaresSettings = query.declare === "true";
      const present = await withRefusedDropsUndone(call.ports, state, body.declared?.roles);
      const { target: sent, notices: keptNotices } = withOmittedRotatedRoles(
        targetSpecOf({ ...call, state: present, hasPasswords }, body),
        state.spec,
      );
      const rotationNotices = [...keptNotices, ...ignoredPasswordNotices(body.declared?.roles, present.spec)];
      const withKeptArchive = query.keepArchive === "true" ? withCurrentArchiving(state, sent) : sent;
      const { target, notices: archiveNotices } = await withArchiveSetting(
        { ...call, isDryRun: query.dryRun === "true" },
        withKeptArchive,
        body.backups?.archive,
      );
      const { change, after, notices, tried } = await validateSpec(
        { ...call, declaresSettings, ...files.change },
        target,
        tags,
      );
      const differences = [
        ...changesBetween(describeTags(originalCall.state), describeTags(state), [members.key]),
        ...changesBetween(state.spec, after),
      ];
      // The list of changes ends up in the log of whichever tool applies the file, so it is masked in the
      // same way for every caller, even for `admin`.
      const changes = describeChanges(state, differences, defaultHidingRule({ fromFiles: files.all }));
      const allNotices = [
        ...skipNotices,
        ...tagNotices,
        ...rotationNotices,
        ...notices,
        ...archiveNotices,
        ...files.notices,
      ];
      return { change, result: { changes, notices: allNotices, tried } };
    },
    show: ({ state, query }, result) => ({
      generation: state.generation,
      isDryRun: query.dryRun === "true",
      ...(result ?? { changes: [], notices: [], tried: [] }),
    }),
  }),
  read("GET /v1/spec/history", {
    scope: "viewer",
    group: "spec",
    summary: "List the versions of the spec: who changed what, and why; newest first",
    description:
      "Each version has the checksum of the one before. The latest two hundred are kept, or fewer if they are very large. Secrets are masked.",
    query: {
      limit: t.Optional(t.Integer({ minimum: 1, maximum: 200, default: 50 })),
      before: t.Optional(generationSchema("Only versions older than this: `next` of the previous page")),
    },
    answers: { 200: SpecHistorySchema },
    show({ state, caller, query: { limit = 50, before = Number.POSITIVE_INFINITY } }) {
      const older = requireVerifiedVersions(state)
        .toReversed()
        .filter(({ generation }) => generation < before);
      const hides = hidingRuleForExport({ caller, state });
      const versions = older.slice(0, limit).map((version) => describeVersion(state, version, hides));
      const next = older.length > limit ? (versions.at(-1)?.generation ?? null) : null;
      return { generation: state.generation, versions, next };
    },
  }),
  read("GET /v1/spec/history/:generation", {
    scope: "viewer",
    group: "spec",
    summary: "Show one version of the spec",
    params: { generation: generationSchema("The number of a stored version") },
    query: EXPORT_QUERY,
    answers: { 200: SpecAtSchema },
    show({ state, caller, query, params: { generation } }) {
      const hides = hidingRuleForCaller({ caller, state }, query.export);
      return { generation, spec: describeSpec(state, requireVersion(state, generation), hides) };
    },
  }),
  read("GET /v1/spec/diff", {
    scope: "viewer",
    group: "spec",
    summary: "Compare two versions of the spec",
    query: {
      from: generationSchema("The number of a stored version"),
      to: t.Optional(generationSchema("The other version. Absent: the present one")),
    },
    answers: { 200: SpecDiffSchema },
    show({ state, caller, query: { from, to = state.generation } }) {
      const changes = changesBetween(requireVersion(state, from), requireVersion(state, to));
      return { from, to, changes: describeChanges(state, changes, hidingRuleForExport({ caller, state })) };
    },
  }),
  read("GET /v1/spec/blame", {
    scope: "viewer",
    group: "spec",
    summary: "Show who set each value, when and why",
    query: {
      path: t.Optional(
        t.String({
          maxLength: 200,
          description: "Only settings whose path starts like this: `postgres.parameters`",
        }),
      ),
    },
    answers: { 200: SpecBlameSchema },
    show({ state, caller, query }) {
      requireVerifiedVersions(state);
      return describeBlame(state, query.path ?? "", hidingRuleForExport({ caller, state }));
    },
  }),
  specChange("POST /v1/spec/history/:generation/rollback", {
    scope: "admin",
    group: "spec",
    summary: "Roll back to an earlier version",
    description:
      "The rollback creates a new version, and is checked like any change. Roles that were added since then are no longer managed, and stay on the server. Password rotations stay as they are, with their roles.",
    params: { generation: generationSchema("The version to restore") },
    answers: { 200: SpecHistorySchema },
    repeatAs: ({ params }) => `spec-rollback ${params.generation}`,
    async change(call) {
      const { generation } = call.params;
      const version = requireVersion(call.state, generation);
      const present = await withRefusedDropsUndone(call.ports, call.state, version.declared?.roles);
      const { target: earlier, notices: keptNotices } = withOmittedRotatedRoles(
        withPresentRotationsAndDrops(version, present),
        call.state.spec,
      );
      const { target: restored, notices: dropNotices } = withoutPastDrops(earlier, call.state.spec);
      const { target, notices: modeNotices } = withoutUnchosenMode(restored, call.state);
      // The parameters of an earlier version were accepted at that time, so an unknown name is not a typing
      // error.
      const { change, notices } = await validateSpec({ ...call, declaresSettings: true }, target);
      return {
        change,
        reason: `rollback to spec version ${generation}`,
        result: [
          ...dropNotices,
          ...modeNotices,
          ...keptNotices,
          ...keptRotationNotices(version, present.spec),
          ...earlierPasswordNotices(target, call.state.spec),
          ...notices,
        ],
      };
    },
    show: ({ state, caller }, notices) => ({
      generation: state.generation,
      versions: requireVerifiedVersions(state)
        .slice(-1)
        .map((version) => describeVersion(state, version, hidingRuleForExport({ caller, state }))),
      next: null,
      notices: notices ?? [],
    }),
  }),
];

/**
 * Returns all stored versions, oldest first, after verifying their hash chain.
 * @throws {ApiProblem} 500 if the checksums do not match.
 */
function requireVerifiedVersions(state: ClusterState): readonly SpecVersion[] {
  const versions = verifiedVersionsOf(state);
  if (versions.ok) return versions.value;
  throw new ApiProblem({
    status: 500,
    code: "internal-error",
    detail: "The stored spec versions do not match their checksums or the current settings.",
  });
}

/** Describes for each member whether it has applied the present version of the spec. */
function describeAppliedVersions(snapshot: ClusterSnapshot): SpecDocument["members"] {
  const { generation, specHistory } = snapshot.state;
  const checksum = specHistory?.at(-1)?.checksum ?? null;
  return snapshot.state.members.map(({ id, name }) => {
    const applied = isUnreachable(snapshot, id) ? undefined : statusOf(snapshot, id)?.spec;
    // A member that reports a newer version than the answering member knows has applied the present version,
    // too.
    if (applied === undefined) return { name, state: "unknown" as const, generation: null };
    if (applied.generation < generation)
      return { name, state: "behind" as const, generation: applied.generation };
    const isSame = applied.generation > generation || applied.checksum === checksum;
    return {
      name,
      state: isSame ? ("in-force" as const) : ("different" as const),
      generation: applied.generation,
    };
  });
}

/**
 * Returns the spec of a stored version.
 * @throws {ApiProblem} 404 if the version is not stored, 500 if the checksums do not match.
 */
function requireVersion(state: ClusterState, generation: number): ClusterSpec {
  const spec = specAtGeneration(state, generation);
  if (spec.ok) return spec.value;
  if (spec.error === "chain-broken") {
    throw new ApiProblem({
      status: 500,
      code: "internal-error",
      detail: `The spec versions between ${state.generation} and ${generation} do not match their checksums.`,
    });
  }
  const storedGenerations = (state.specHistory ?? []).map((version) => version.generation);
  throw notFound(
    "not-found",
    `Spec version ${generation} is not stored.`,
    storedGenerations.length === 0
      ? "No version is stored yet, because the settings have not changed."
      : `The stored versions are ${storedGenerations[0]} to ${storedGenerations.at(-1)}: see 'guacamole spec history'.`,
  );
}
