/**
 * Joins all sections of the spec into one API document. A client can send the answer of `GET /v1/spec` back
 * unchanged.
 */
import type { Static, TOptional } from "@sinclair/typebox";
import { t } from "elysia";
import { isSameJson } from "../../base/json-hash.ts";
import { archiveSettingOf } from "../../cluster/backup/archive-setting.ts";
import type { HidingRule } from "../../cluster/spec/secrets.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { withoutArchiveCommands } from "../backup/archive-setting.ts";
import { backups } from "../backup/backups-section.ts";
import { durability, failover, placement, timing } from "../failover/policy-sections.ts";
import { access } from "../hba/access-section.ts";
import { NO_EXTRA_PROPERTIES } from "../http/schema.ts";
import { identity } from "../identity/identity-section.ts";
import { consensus } from "../members/consensus-section.ts";
import { maintenance } from "../members/maintenance-section.ts";
import { members } from "../members/members-section.ts";
import { hidingRuleForCaller, hidingRuleForExport } from "../parameters/hiding-rules.ts";
import { postgres } from "../parameters/postgres-section.ts";
import { pooler } from "../pooler/pooler-section.ts";
import { cache } from "../replication/cache-section.ts";
import { replication } from "../replication/replication-section.ts";
import { breakGlass } from "../roles/break-glass-section.ts";
import { declared } from "../roles/declared-section.ts";
import { type Section, type SectionKey, type SpecCall, withSections } from "./section.ts";

/** All sections, in the order in which the document lists them and in which they are checked. */
const SECTIONS_BY_KEY = {
  durability,
  failover,
  placement,
  timing,
  consensus,
  postgres,
  replication,
  cache,
  backups,
  maintenance,
  pooler,
  access,
  declared,
  breakGlass,
  identity,
} satisfies { [Key in SectionKey]: Section<Key> };

export const SECTIONS: readonly Section[] = Object.values(SECTIONS_BY_KEY);

/** The sections that a document can have: the members' tags, and the sections of the spec. */
export const DOCUMENT_SECTIONS: readonly (Pick<Section, "scope" | "schema"> & { readonly key: string })[] = [
  members,
  ...SECTIONS,
];

type SectionSchemas = { [Key in SectionKey]: TOptional<(typeof SECTIONS_BY_KEY)[Key]["schema"]> } & {
  members: TOptional<typeof members.schema>;
};

export const SpecBodySchema = t.Object(
  Object.fromEntries(DOCUMENT_SECTIONS.map(({ key, schema }) => [key, t.Optional(schema)])) as SectionSchemas,
  {
    ...NO_EXTRA_PROPERTIES,
    minProperties: 1,
    title: "SpecBody",
    description:
      "A section that is missing stays as it is. A section that is sent replaces all that was set there, and null restores its default, except for the pool modes and `cache`. A masked secret stays unchanged.",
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

/** Describes the present spec or an earlier version, with secrets and hidden parameters masked. */
export function describeSpec(state: ClusterState, spec: ClusterSpec, hides: HidingRule): SpecBody {
  const [archive, rest] = [archiveSettingOf(spec), withoutArchiveCommands(spec)];
  const shownSections = SECTIONS.flatMap(({ key, defaultToShow: whileUnset, show }) => {
    const stored = rest[key] ?? whileUnset?.(spec);
    return stored === undefined ? [] : [[key, stored && show(stored, { ...state, spec }, hides)]];
  });
  const body: SpecBody = Object.fromEntries(shownSections);
  return archive === null ? body : { ...body, backups: { archive, ...body.backups } };
}

/**
 * Returns the spec that a document asks for. A section that is missing, or is sent exactly as the API shows
 * it, keeps the identical object of the present spec.
 * @throws {ApiProblem} 422 for invalid values, and for a mask without a present value.
 */
export function targetSpecOf(call: SpecCall, body: SpecBody): ClusterSpec {
  const { state } = call;
  const shownForms = [hidingRuleForCaller(call), hidingRuleForExport(call)].map((hides) =>
    describeSpec(state, state.spec, hides),
  );
  const changedSections = SECTIONS.flatMap(({ key, read, readNull }) => {
    const sent = body[key];
    const isChanged = sent !== undefined && !shownForms.some((each) => isSameJson(sent, each[key]));
    return isChanged ? [[key, sent === null ? readNull?.(call) : read(sent, call)]] : [];
  });
  return withSections(state.spec, Object.fromEntries(changedSections));
}
