/** Declares the spec's section `postgres`, which has PostgreSQL's parameters. */
import { t } from "elysia";
import { mapValues, ownProperty } from "../../base/records.ts";
import { hasBothArchivers, withArchiveParametersRetained } from "../../cluster/parameters/keep-archive.ts";
import { changedLayers, diffLayers, isSameParameters } from "../../cluster/parameters/parameters.ts";
import { maskedSetting } from "../../cluster/spec/secrets.ts";
import { type ClusterSpec, postgresWithoutDefaults } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { unmaskedValues } from "../spec/masked-values.ts";
import { conflictingValueProblem, section, withSections } from "../spec/section.ts";
import { describeLayers } from "./describe-parameters.ts";
import { DriftSchema } from "./parameter-documents.ts";
import { parseChange } from "./requested-parameters.ts";
import { validateParameters } from "./validate-parameters.ts";

/**
 * The maximum number of parameters in one layer, which is more than twice as many as PostgreSQL has. Every
 * server checks each changed parameter.
 */
const LAYER_PARAMETERS_MAX = 1_000;

const values = (description: string) =>
  t.Record(t.String(), t.Union([t.String({ maxLength: 4_000 }), t.Number(), t.Boolean()]), {
    description,
    maxProperties: LAYER_PARAMETERS_MAX,
  });

const LayersSchema = t.Object(
  {
    cluster: t.Optional(values("Parameters for every member")),
    primary: t.Optional(values("Parameters for the primary")),
    standby: t.Optional(values("Parameters for the standbys")),
    members: t.Optional(
      t.Record(t.String(), values("By parameter"), {
        description: "Parameters for individual members, by member name",
      }),
    ),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    description: "A member's value overrides its role's value, which overrides the cluster's",
  },
);

export const postgres = section("postgres", {
  scope: "operator",
  schema: orNull(
    t.Object(
      { parameters: LayersSchema, drift: t.Optional(DriftSchema) },
      { ...NO_EXTRA_PROPERTIES, description: "PostgreSQL's parameters" },
    ),
  ),
  defaultToShow: () => ({}),
  show: ({ parameters = {}, drift }, state, hides) => ({
    parameters: describeLayers(state, parameters, (value, name) => maskedSetting(name, value, hides)),
    drift: drift ?? ("correct" as const),
  }),
  read({ parameters, drift }, { state }) {
    const sent = parseChange(state, parameters);
    const currentLayers = state.spec.postgres?.parameters ?? {};
    const layers = {
      cluster: unmaskedValues(sent.cluster, currentLayers.cluster),
      primary: unmaskedValues(sent.primary, currentLayers.primary),
      standby: unmaskedValues(sent.standby, currentLayers.standby),
      members: mapValues(sent.members ?? {}, (values, id) =>
        unmaskedValues(values, ownProperty(currentLayers.members, id)),
      ),
    };
    const ids = state.members.map(({ id }) => id);
    return postgresWithoutDefaults(changedLayers({}, layers, ids), drift);
  },
  async checkOnServers({ postgres: { parameters = {}, drift } = {} }, call) {
    const { ports, snapshot, state, caller, declaresSettings } = call;
    const ids = state.members.map(({ id }) => id);
    const stored = state.spec.postgres?.parameters ?? {};
    // Leftover parameters of removed members are dropped first, so that they do not count as a difference.
    const currentLayers = changedLayers(stored, {}, ids);
    const wantedLayers = changedLayers(parameters, {}, ids);
    if (isSameParameters(currentLayers, wantedLayers))
      return { stored: postgresWithoutDefaults(stored, drift) };
    const change = diffLayers(currentLayers, wantedLayers);
    const { after, notices } = await validateParameters(ports, snapshot, caller, change, declaresSettings);
    return { stored: postgresWithoutDefaults(after, drift), notices };
  },
});

/**
 * Returns the sent spec, with the current archiving parameters added where it does not set them.
 * @throws {ApiProblem} 422 if a server would then have both `archive_command` and `archive_library`, which
 * stops archiving.
 */
export function withCurrentArchiving({ spec, members }: ClusterState, sent: ClusterSpec): ClusterSpec {
  const target = withSections(sent, {
    postgres: withArchiveParametersRetained(spec.postgres, sent.postgres),
  });
  const ids = members.map(({ id }) => id);
  if (hasBothArchivers(target.postgres, ids) && !hasBothArchivers(spec.postgres, ids))
    throw conflictingValueProblem(
      "postgres.parameters",
      "a server would have both archive_command and archive_library. Set one of them to ''",
    );
  return target;
}
