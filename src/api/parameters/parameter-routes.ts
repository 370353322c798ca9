import { t } from "elysia";
import { hashJson } from "../../base/json-hash.ts";
import { didYouMean } from "../../base/nearest.ts";
import { needsAdmin } from "../../cluster/parameters/keep-archive.ts";
import { whyManagedByGuacamole } from "../../cluster/parameters/parameter-rules.ts";
import { namesOf } from "../../cluster/parameters/parameters.ts";
import {
  defaultHidingRule,
  type HidingRule,
  isSecretParameter,
  isSecretSetting,
} from "../../cluster/spec/secrets.ts";
import { postgresWithoutDefaults } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { statusOf } from "../../decision/cluster-snapshot.ts";
import { pendingCancelHoldOf } from "../failover/describe-cancel-hold.ts";
import { type Caller, includesScope } from "../http/access.ts";
import { changeToSpec } from "../http/change-spec.ts";
import { type ClusterCall, read, specChange } from "../http/endpoint.ts";
import { readSnapshot } from "../http/read-snapshot.ts";
import { queryFlag } from "../http/schema.ts";
import { describeRestartWindow } from "../members/describe-window.ts";
import { withSections } from "../spec/section.ts";
import {
  describeMembersBehindSpec,
  describeParameters,
  namesMissingOnSomeMembers,
} from "./describe-parameters.ts";
import { ParametersChangeSchema, type ParametersDocument, ParametersSchema } from "./parameter-documents.ts";
import { parseChange, parseNames, withoutUnchangedSecrets } from "./requested-parameters.ts";
import { readSettingsOfAllMembers, validateParameters } from "./validate-parameters.ts";

/** The routes that show and change PostgreSQL's parameters (`roadmap/0004-postgres-configuration.md`). */
export const parameterRoutes = [
  read("GET /v1/parameters", {
    scope: "viewer",
    group: "postgres",
    summary: "Show PostgreSQL's parameters: configured and active values, on each member",
    description:
      "Secrets are shown only to the scope `admin`, and commands and connection strings only to callers who may set them. `pendingRestart`: the configured value needs a restart. `isDrifting`: another value is active, and guacamole will not change it.",
    query: {
      name: t.Optional(
        t.String({ maxLength: 4_000, description: "Only these parameters, separated by commas" }),
      ),
      all: t.Optional(t.Boolean({ description: "Include parameters that have their default value" })),
    },
    answers: { 200: ParametersSchema },
    isPending: ({ snapshot }) => (describeMembersBehindSpec(snapshot) ?? []).length > 0,
    show(call) {
      const { name, all } = call.query;
      const names = name === undefined ? null : parseNames(name);
      const configuredNames = namesOf(call.state.spec.postgres?.parameters ?? {});
      return showParameters(call, {
        names,
        asked: names ?? (all === true ? null : configuredNames),
        notices: [],
      });
    },
  }),
  specChange("PATCH /v1/parameters", {
    scope: "operator",
    group: "postgres",
    summary: "Set PostgreSQL's parameters for the cluster, a role or a member",
    description:
      "Only the fields that are sent change. Every reachable server checks them first, and whether it would start with them. Parameters of the archive, and those that run programs or load code, need the scope `admin`. `notices` names those that need a restart.",
    query: { dryRun: queryFlag("Check them, and change nothing") },
    body: ParametersChangeSchema,
    answers: { 200: ParametersSchema },
    repeatAs: "parameters",
    async change({ ports, caller, snapshot, state, body }) {
      const requestedChange = withoutUnchangedSecrets(state, parseChange(state, body));
      const { after, notices } = await validateParameters(
        ports,
        snapshot,
        caller,
        requestedChange,
        body.declare === true,
      );
      const currentSection = state.spec.postgres;
      const postgres = postgresWithoutDefaults(after, body.drift ?? currentSection?.drift);
      const [configuredNames, namesAfterChange] = [namesOf(currentSection?.parameters ?? {}), namesOf(after)];
      // Removing a parameter that is not configured may be a typo, and gets a notice. Parameters that
      // guacamole manages are exempt: setting one to the value that guacamole uses anyway counts as a
      // removal, and has its own notice.
      const notConfiguredNotices = namesOf(requestedChange)
        .filter(
          (name) =>
            !configuredNames.includes(name) &&
            !namesAfterChange.includes(name) &&
            whyManagedByGuacamole(name) === null,
        )
        .map(
          (name) => `${name} is not configured, so it is not removed.${didYouMean(name, configuredNames)}`,
        );
      const result = [...notConfiguredNotices, ...notices];
      if (
        hashJson(postgres) ===
        hashJson(postgresWithoutDefaults(currentSection?.parameters, currentSection?.drift))
      )
        return { change: null, result };
      return { ...changeToSpec(state, withSections(state.spec, { postgres })), result };
    },
    show(call, notices) {
      const names = namesOf(parseChange(call.state, call.body));
      return showParameters(call, { names, asked: names, notices: notices ?? [] });
    },
  }),
];

interface ShowOptions {
  /** The parameters that the request names, or null if it names none. */
  readonly names: readonly string[] | null;
  /** The parameters to request from the servers, or null for all parameters. */
  readonly asked: readonly string[] | null;
  readonly notices: readonly string[];
}

async function showParameters(
  { ports, caller, snapshot, state }: ClusterCall,
  { names, asked: namesToQuery, notices }: ShowOptions,
): Promise<ParametersDocument> {
  // A member that applies the spec while the servers are asked may still give its old values, so this comes first.
  const unapplied = describeMembersBehindSpec(readSnapshot(ports));
  const firstAnswers = await readSettingsOfAllMembers(ports, snapshot, namesToQuery);
  // A server reports a default value only on request, and it is needed if another server has changed it.
  const missing = names === null && namesToQuery !== null ? namesMissingOnSomeMembers(firstAnswers) : [];
  const answers =
    missing.length === 0
      ? firstAnswers
      : await readSettingsOfAllMembers(ports, snapshot, [...(namesToQuery ?? []), ...missing]);
  return {
    ...describeParameters({
      state,
      answers,
      names,
      notices,
      unapplied,
      pendingCancelHoldOf: (id) => pendingCancelHoldOf(state, statusOf(readSnapshot(ports), id)),
      hides: hidingRuleForParameters(caller, state),
    }),
    ...describeRestartWindow(state, ports.clock.wallMs()),
  };
}

/**
 * Returns the rule for masking values, or null for `admin`, who sees everything. `operator` sees the commands
 * and connection strings that it may set.
 */
function hidingRuleForParameters({ scopes }: Caller, state: ClusterState): HidingRule | null {
  if (includesScope(scopes, "admin")) return null;
  if (!includesScope(scopes, "operator")) return defaultHidingRule(state);
  const [hides, layers] = [defaultHidingRule(state), state.spec.postgres?.parameters ?? {}];
  // Some of PostgreSQL's built-in parameters, such as `enable_parallel_hash`, have names that only look like
  // those of secrets.
  const isSecret = (name: string) =>
    isSecretSetting(state, name) && (name.includes(".") || !isSecretParameter(name));
  return (name) =>
    isSecret(name) || (hides(name) && (needsAdmin(layers, name) || whyManagedByGuacamole(name) !== null));
}
