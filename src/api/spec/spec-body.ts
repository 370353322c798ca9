import { type Static, t } from "elysia";
import { type AccessSpec, IDENT_MAPS_MAX, RULES_MAX } from "../../cluster/hba/hba-rule.ts";
import { providersOf } from "../../cluster/identity/identity.ts";
import type { ParameterLayers } from "../../cluster/parameters/parameters.ts";
import { declaredSlots } from "../../cluster/replication/replication-slots.ts";
import type { DeclaredSpec } from "../../cluster/roles/declared.ts";
import { type Hides, masked, RULE_PLACE } from "../../cluster/spec/secrets.ts";
import { type ClusterSpec, failoverOf, votersMaxOf } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { describeBreakGlassPolicy, effectiveTiming } from "../failover/policy-checks.ts";
import {
  cloneRateMax,
  DelaySchema,
  DurabilitySchema,
  delaysOf,
  FailoverPolicySchema,
  memberSlots,
  TimingSchema,
  upstreamName,
  upstreamsOf,
} from "../failover/policy-documents.ts";
import { HbaRuleSchema, IdentMapSchema } from "../hba/access-documents.ts";
import { closed } from "../http/schema.ts";
import { ClientCertificatesRequestSchema } from "../identity/client-certificate-documents.ts";
import { describeClientCertificates } from "../identity/client-certificate-routes.ts";
import { IdentityRequestSchema } from "../identity/identity-documents.ts";
import { describeProvider } from "../identity/identity-routes.ts";
import { describeLayers } from "../parameters/describe-parameters.ts";
import { DriftSchema } from "../parameters/parameter-documents.ts";
import { describeDelays } from "../replication/replication-checks.ts";
import { slotNames } from "../replication/slot-documents.ts";
import { policyFields } from "../roles/break-glass-documents.ts";
import { DatabaseRequestSchema } from "../roles/database-documents.ts";
import { describeDatabaseSpec, describeRoleSpec, maskedValues } from "../roles/describe-declared.ts";
import { RoleRequestSchema } from "../roles/role-documents.ts";

/** All settings as one document. The answer to a read can be sent back. */

const orDefault = <S extends Parameters<typeof t.Union>[0][number]>(schema: S) =>
  t.Optional(t.Union([schema, t.Null()]));

const ValuesSchema = t.Record(t.String(), t.Union([t.String({ maxLength: 4_000 }), t.Number(), t.Boolean()]));

/** A section that is missing stays as it is. A section that is sent replaces the present one. */
export const SpecBodySchema = t.Object(
  {
    durability: t.Optional(DurabilitySchema),
    failover: orDefault(FailoverPolicySchema),
    timing: t.Optional(
      t.Object(
        { ...TimingSchema.properties, leaseMs: t.Optional(TimingSchema.properties.leaseMs) },
        { ...closed, description: "If `leaseMs` is absent, the lease follows `suspectMs`" },
      ),
    ),
    consensus: orDefault(
      t.Object(
        {
          votersMax: t.Union([t.Literal(1), t.Literal(3), t.Literal(5), t.Literal(7)], {
            description: "The maximum number of voters",
          }),
        },
        closed,
      ),
    ),
    postgres: orDefault(
      t.Object(
        {
          parameters: t.Object(
            {
              cluster: t.Optional(ValuesSchema),
              primary: t.Optional(ValuesSchema),
              standby: t.Optional(ValuesSchema),
              members: t.Optional(
                t.Record(t.String(), ValuesSchema, { description: "By the member's name" }),
              ),
            },
            closed,
          ),
          drift: t.Optional(DriftSchema),
        },
        closed,
      ),
    ),
    replication: orDefault(
      t.Object(
        {
          slots: t.Optional(slotNames),
          memberSlots: t.Optional(memberSlots),
          upstreams: t.Optional(upstreamsOf(upstreamName)),
          delays: t.Optional(delaysOf(DelaySchema)),
          cloneRateMax: t.Optional(cloneRateMax),
        },
        { ...closed, description: "Who receives WAL from whom" },
      ),
    ),
    access: orDefault(
      t.Object(
        {
          rules: t.Array(HbaRuleSchema, { maxItems: RULES_MAX }),
          identMaps: t.Optional(t.Array(IdentMapSchema, { maxItems: IDENT_MAPS_MAX })),
        },
        { ...closed, description: "Who can connect; null: the default rules" },
      ),
    ),
    declared: orDefault(
      t.Object(
        {
          drift: t.Optional(t.Union([t.Literal("correct"), t.Literal("report")])),
          roles: t.Optional(t.Record(t.String(), RoleRequestSchema)),
          databases: t.Optional(t.Record(t.String(), DatabaseRequestSchema)),
        },
        {
          ...closed,
          description:
            "Roles and databases. Those that are no longer declared stay on the server as they are",
        },
      ),
    ),
    breakGlass: orDefault(t.Object(policyFields, closed)),
    identity: orDefault(
      t.Object(
        {
          providers: IdentityRequestSchema.properties.providers,
          clientCertificates: t.Optional(ClientCertificatesRequestSchema),
        },
        {
          ...closed,
          description: "Identity providers and authorities whose tokens and certificates the API accepts",
        },
      ),
    ),
  },
  {
    ...closed,
    minProperties: 1,
    title: "SpecBody",
    description:
      "A section that is missing stays as it is. A section that is sent replaces all that was set there, and null restores its default. A masked secret stays unchanged.",
    examples: [
      {
        durability: { mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "block" },
        postgres: { parameters: { cluster: { work_mem: "64MB" }, standby: { hot_standby_feedback: true } } },
        access: {
          rules: [
            {
              type: "hostssl",
              databases: ["sales"],
              users: ["app"],
              address: "10.0.0.0/8",
              method: "scram-sha-256",
            },
          ],
        },
        declared: { roles: { app: { login: true } } },
      },
    ],
  },
);
export type SpecBody = Static<typeof SpecBodySchema>;

/** A present or earlier spec, with masked secrets and parameters. */
export function describeSpec(state: ClusterState, spec: ClusterSpec, hides: Hides): Required<SpecBody> {
  return {
    durability: { ...spec.durability },
    failover: { ...failoverOf(spec) },
    timing: effectiveTiming({ ...state, spec }),
    consensus: { votersMax: votersMaxOf(spec) as 1 | 3 | 5 | 7 },
    postgres: {
      parameters: describeParameters(state, spec.postgres?.parameters ?? {}, hides),
      drift: spec.postgres?.drift ?? "correct",
    },
    replication: {
      slots: [...declaredSlots(spec)],
      ...(spec.replication?.memberSlots === true ? { memberSlots: true } : {}),
      ...(spec.replication?.upstreams === undefined ? {} : { upstreams: { ...spec.replication.upstreams } }),
      ...(spec.replication?.cloneRateMax === undefined
        ? {}
        : { cloneRateMax: spec.replication.cloneRateMax }),
      ...(spec.replication?.delays === undefined ? {} : { delays: describeDelays(spec.replication.delays) }),
    },
    access: spec.access === undefined ? null : describeAccess(spec.access),
    declared: spec.declared === undefined ? null : describeDeclared(spec.declared, hides),
    breakGlass: describeBreakGlassPolicy(spec),
    identity: describeIdentity(spec),
  };
}

function describeIdentity(spec: ClusterSpec): NonNullable<SpecBody["identity"]> {
  const certificates = spec.identity?.clientCertificates;
  return {
    providers: providersOf(spec).map(describeProvider),
    ...(certificates === undefined ? {} : { clientCertificates: describeClientCertificates(certificates) }),
  };
}

function describeParameters(state: ClusterState, layers: ParameterLayers, hides: Hides) {
  const { cluster, primary, standby, members } = describeLayers(state, layers);
  return {
    cluster: maskedValues(cluster, hides),
    primary: maskedValues(primary, hides),
    standby: maskedValues(standby, hides),
    members: Object.fromEntries(
      Object.entries(members).map(([name, values]) => [name, maskedValues(values, hides)] as const),
    ),
  };
}

function describeAccess({ hba, identMaps = [] }: AccessSpec): NonNullable<SpecBody["access"]> {
  return {
    rules: hba.map((rule) => masked(rule, RULE_PLACE)) as NonNullable<SpecBody["access"]>["rules"],
    identMaps: identMaps.map((map) => ({ ...map })),
  };
}

function describeDeclared(
  { drift, roles = {}, databases = {} }: DeclaredSpec,
  hides: Hides,
): NonNullable<SpecBody["declared"]> {
  return {
    drift: drift ?? "correct",
    roles: Object.fromEntries(
      Object.entries(roles).map(([name, role]) => [name, describeRoleSpec(role, hides)] as const),
    ),
    databases: Object.fromEntries(
      Object.entries(databases).map(
        ([name, database]) => [name, describeDatabaseSpec(database, hides)] as const,
      ),
    ),
  };
}
