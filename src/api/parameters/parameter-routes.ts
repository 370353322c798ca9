import { Elysia, t } from "elysia";
import { hashJson } from "../../base/json-hash.ts";
import type { Change } from "../../cluster/command.ts";
import { isGuarded, ownerOf } from "../../cluster/parameters/parameter-rules.ts";
import { namesOf } from "../../cluster/parameters/parameters.ts";
import { type Hides, mayCarrySecret } from "../../cluster/spec/secrets.ts";
import { postgresWithoutDefaults } from "../../cluster/spec/spec.ts";
import { type Caller, mayDo } from "../http/access.ts";
import { changeSpec } from "../http/change-spec.ts";
import { readSnapshot } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import type { ApiPorts } from "../http/ports.ts";
import { callerOf, describeRoute } from "../http/route-context.ts";
import { etagOf, specChangeHeaders } from "../http/spec-version.ts";
import { describeParameters, describeUnapplied } from "./describe-parameters.ts";
import { ParametersChangeSchema, ParametersSchema } from "./parameter-documents.ts";
import { parseChange, parseNames } from "./requested-parameters.ts";
import { askAll, proveParameters } from "./validate-parameters.ts";

/** PostgreSQL's parameters: configured and active values (`roadmap/0004-postgres-configuration.md`). */
export function parameterRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .get(
      "/v1/parameters",
      async ({ query, request, set }) => {
        const snapshot = await readSnapshotWith(ports, query);
        set.headers["etag"] = etagOf(snapshot.state);
        const names = query.name === undefined ? null : parseNames(query.name);
        const isAll = query.all === true && names === null;
        const wanted = namesOf(snapshot.state.spec.postgres?.parameters ?? {});
        const answers = await askAll(ports, snapshot, isAll ? null : (names ?? wanted));
        return describeParameters({
          state: snapshot.state,
          answers,
          names,
          notices: [],
          unapplied: describeUnapplied(snapshot),
          hides: maySee(callerOf(request)),
        });
      },
      {
        query: t.Composite([
          consistencyQuery,
          t.Object({
            name: t.Optional(
              t.String({ maxLength: 4_000, description: "Only these parameters, separated by commas" }),
            ),
            all: t.Optional(t.Boolean({ description: "Also parameters with PostgreSQL's default" })),
          }),
        ]),
        response: { 200: ParametersSchema },
        detail: describeRoute(
          "viewer",
          "postgres",
          "Show PostgreSQL's parameters: configured and active values, on each member",
          "Values that may contain a secret (commands, connection strings) are shown to those who can set them. `pendingRestart`: the configured value needs a restart. `isDrifting`: another value is active, and guacamole will not change it.",
        ),
      },
    )
    .patch(
      "/v1/parameters",
      async ({ body, request, headers, set }) => {
        const caller = callerOf(request);
        const asked = { caller, headers, route: "parameters" };
        const names = namesOf(parseChange(readSnapshot(ports).state, body));
        const told = await changeSpec(ports, asked, async (snapshot, generation) => {
          const { spec } = snapshot.state;
          const { after, notices } = await proveParameters(
            ports,
            snapshot,
            caller,
            parseChange(snapshot.state, body),
            body.declare === true,
          );
          const { postgres: present, ...others } = spec;
          const postgres = postgresWithoutDefaults(after, body.drift ?? present?.drift);
          const isSame =
            hashJson(postgres) === hashJson(postgresWithoutDefaults(present?.parameters, present?.drift));
          const wanted = postgres === null ? others : { ...others, postgres };
          const change: Change = { kind: "change-spec", generation, spec: wanted };
          return { change: isSame ? null : change, told: notices };
        });
        const seen = readSnapshot(ports).state;
        set.headers["etag"] = etagOf(seen);
        return describeParameters({
          state: seen,
          answers: await askAll(ports, readSnapshot(ports), names),
          names,
          notices: told ?? [],
          unapplied: describeUnapplied(readSnapshot(ports)),
          hides: maySee(caller),
        });
      },
      {
        body: ParametersChangeSchema,
        headers: specChangeHeaders,
        response: { 200: ParametersSchema },
        detail: describeRoute(
          "operator",
          "postgres",
          "Set PostgreSQL's parameters for the cluster, a role or a member",
          "The fields that are sent change. Every reachable server checks them first, and whether it would start with them. Parameters that run programs or load code need the scope `admin`. `notices` names those that need a restart.",
        ),
      },
    );
}

/** Values that may contain a secret are visible only to callers who can set them. */
function maySee({ scopes }: Caller): Hides {
  const [isOperator, isAdmin] = [mayDo(scopes, "operator"), mayDo(scopes, "admin")];
  return (name) => {
    const needsAdmin = isGuarded(name) || ownerOf(name) !== null;
    return mayCarrySecret(name) && !(needsAdmin ? isAdmin : isOperator);
  };
}
