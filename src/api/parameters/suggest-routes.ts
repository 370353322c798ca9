import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import type { Member } from "../../cluster/member.ts";
import { READ_SETTINGS } from "../../cluster/parameters/calls.ts";
import { isInEffect, settingNamed } from "../../cluster/parameters/check-parameters.ts";
import { isStandbyLimit } from "../../cluster/parameters/parameter-rules.ts";
import { showValue } from "../../cluster/parameters/parameter-value.ts";
import { desiredParameters } from "../../cluster/parameters/parameters.ts";
import type { ServerSettings } from "../../cluster/parameters/server-settings.ts";
import {
  DEFAULT_CONNECTIONS,
  SLOT_WAL_LIMIT_PARAMETER,
  type Suggestion,
  suggestParameters,
  WORKLOADS,
  withoutLoweringSlotLimit,
} from "../../cluster/parameters/suggest-parameters.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { read } from "../http/endpoint.ts";
import { requireEpochState, requireMemberNamed } from "../http/read-snapshot.ts";
import { orNull } from "../http/schema.ts";
import { readHardwareOfMembers } from "./ask-machines.ts";
import { roleIn } from "./describe-parameters.ts";

const workloads = WORKLOADS.map((each) => t.Literal(each));
const workload = t.Union(workloads, { default: "mixed" });

const SuggestionsSchema = t.Object(
  {
    for: t.String({ description: "`cluster`: for the weakest member. Otherwise the member's name" }),
    workload,
    connections: t.Number(),
    machines: t.Array(
      t.Object({
        member: t.String(),
        memoryBytes: t.Number(),
        isMemoryLimited: t.Boolean({
          description: "A container limits the memory to less than the machine has",
        }),
        cores: t.Number(),
        disk: t.Union([t.Literal("ssd"), t.Literal("rotating"), t.Literal("unknown")]),
        diskBytes: t.Number(),
        memoryId: t.String({ description: "Members with this id share memory and disk" }),
      }),
    ),
    suggestions: t.Array(
      t.Object({
        name: t.String(),
        value: t.String(),
        desired: orNull(t.String({ description: "The configured value. Null: none" })),
        effective: orNull(t.String()),
        isDifferent: t.Boolean(),
        needsRestart: t.Boolean(),
        reason: t.String(),
      }),
    ),
    unseen: t.Array(t.Object({ member: t.String(), why: t.String() })),
  },
  { title: "Suggestions" },
);
export type SuggestionsDocument = Static<typeof SuggestionsSchema>;

/** The route that suggests initial parameter values for the members' hardware. It changes nothing. */
export const suggestRoutes = [
  read("GET /v1/parameters/suggest", {
    scope: "viewer",
    group: "postgres",
    summary: "Suggest values for PostgreSQL's parameters, by the members' memory, cores and disks",
    description:
      "Rules of thumb, each with its reason, beside the configured and active values. Nothing changes: use `PATCH /v1/parameters` to set them.",
    query: {
      member: t.Optional(t.String({ description: "For this member only. Absent: for the weakest member" })),
      workload: t.Optional(workload),
      connections: t.Optional(t.Integer({ minimum: 10, maximum: 10_000 })),
    },
    answers: { 200: SuggestionsSchema },
    async show({ ports, snapshot, query }) {
      const { workload: workloadKind = "mixed", connections = DEFAULT_CONNECTIONS[workloadKind] } = query;
      const onlyMember = query.member === undefined ? null : requireMemberNamed(snapshot.state, query.member);
      const { weakest, machines, unseen } = await readHardwareOfMembers(ports, snapshot.state, onlyMember);
      const [comparedMember] = onlyMember === null ? primaryOf(snapshot) : [onlyMember];
      // The limits that standbys share with the primary must be equal on all members, so they are not
      // suggested for a single member.
      const suggestions = suggestParameters(weakest, workloadKind, connections).filter(
        ({ name }) => onlyMember === null || !isStandbyLimit(name),
      );
      const names = suggestions.map(({ name }) => name);
      const answer =
        comparedMember === undefined ? null : await ports.ask(comparedMember.id, READ_SETTINGS, { names });
      const server = answer?.ok === true ? answer.value : null;
      return {
        for: onlyMember?.name ?? "cluster",
        workload: workloadKind,
        connections,
        machines,
        suggestions: suggestions
          .map((each) => describeSuggestion(snapshot, comparedMember ?? null, server, each))
          // A lower limit can invalidate a slot, so none is suggested while the present one is unknown.
          .filter(
            ({ name, desired }) => name !== SLOT_WAL_LIMIT_PARAMETER || server !== null || desired !== null,
          ),
        unseen,
      };
    },
  }),
];

/** Returns the primary, or the standby leader in a standby cluster, as a list of at most one member. */
function primaryOf(snapshot: ClusterSnapshot): readonly Member[] {
  const primaryId =
    snapshot.state.following?.headId ?? requireEpochState(snapshot, "to compare with").primaryId;
  return snapshot.state.members.filter(({ id }) => id === primaryId);
}

/** Describes a suggestion together with the member's configured and active value. */
function describeSuggestion(
  { state }: ClusterSnapshot,
  member: Member | null,
  server: ServerSettings | null,
  suggestion: Suggestion,
): SuggestionsDocument["suggestions"][number] {
  const { name } = suggestion;
  const layers = state.spec.postgres?.parameters ?? {};
  const desired =
    member === null
      ? null
      : (desiredParameters(layers, member.id, roleIn(state, member.id)).get(name) ?? null);
  const setting = server === null ? null : settingNamed(server, name);
  const effective = setting === null ? null : showValue(setting);
  const { value, reason } = withoutLoweringSlotLimit(suggestion, effective ?? desired?.value ?? null);
  const isAlreadyActive = setting !== null && isInEffect({ value, from: "cluster" }, setting) === true;
  return {
    name,
    value,
    desired: desired?.value ?? null,
    effective,
    isDifferent: !isAlreadyActive && desired?.value !== value,
    needsRestart: setting?.context === "postmaster" && !isAlreadyActive,
    reason,
  };
}
