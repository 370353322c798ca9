/** Parses the parameter names and changes in a request. */
import { mapValues, ownProperty } from "../../base/records.ts";
import { isFixedValue } from "../../cluster/parameters/parameter-rules.ts";
import { textOfValue } from "../../cluster/parameters/parameter-value.ts";
import {
  type ParameterChanges,
  type ParameterLayersChange,
  parseParameterName,
} from "../../cluster/parameters/parameters.ts";
import { defaultHidingRule, hasMask, MASK, unmasked } from "../../cluster/spec/secrets.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { conflict, invalidInput } from "../http/problem.ts";
import { requireMemberNamed } from "../http/read-snapshot.ts";
import type { ParametersChange } from "./parameter-documents.ts";

/**
 * Parses a comma-separated list of parameter names, and returns them in lower case.
 * @throws {ApiProblem} 422 for an invalid name.
 */
export function parseNames(text: string): readonly string[] {
  return text.split(",").map((each) => requireName(each));
}

function requireName(text: string): string {
  const name = parseParameterName(text);
  if (name !== null) return name;
  throw invalidInput(
    "The name of a parameter has letters, digits and underscores, and a dot after the name of an extension. Nothing was changed.",
  );
}

/**
 * Converts a request body into a change of the layers, with member ids instead of names.
 * @throws {ApiProblem} 422 for an invalid parameter name, 409 for an unknown member or a witness.
 */
export function parseChange(state: ClusterState, body: ParametersChange): ParameterLayersChange {
  const { cluster, primary, standby, members } = body;
  const byId = Object.entries(members ?? {}).map(([name, changes]) => {
    const member = requireMemberNamed(state, name);
    if (member.kind === "data") return [member.id, parseChanges(changes)] as const;
    throw conflict("member-unsuitable", `${member.name} has no PostgreSQL. Nothing was changed.`);
  });
  return {
    ...(cluster === undefined ? {} : { cluster: parseChanges(cluster) }),
    ...(primary === undefined ? {} : { primary: parseChanges(primary) }),
    ...(standby === undefined ? {} : { standby: parseChanges(standby) }),
    ...(members === undefined ? {} : { members: Object.fromEntries(byId) }),
  };
}

/**
 * Parses the changes to one layer. A value that guacamole sets anyway becomes a removal and is not stored,
 * because it would have no effect.
 */
function parseChanges(changes: NonNullable<ParametersChange["cluster"]>): ParameterChanges {
  return Object.fromEntries(
    Object.entries(changes).map(([rawName, value]) => {
      const name = requireName(rawName);
      return [name, value === null || isFixedValue(name, textOfValue(value)) ? null : textOfValue(value)];
    }),
  );
}

/** Returns the change without the masked values that stand for present ones, because those stay as they are. */
export function withoutUnchangedSecrets(
  state: ClusterState,
  change: ParameterLayersChange,
): ParameterLayersChange {
  const layers = state.spec.postgres?.parameters ?? {};
  const hides = defaultHidingRule(state);
  const changedIn = (sent: ParameterChanges, present: ParameterChanges | undefined) =>
    Object.fromEntries(
      Object.entries(sent).filter(([name, value]) => {
        const isMasked = value !== null && (value === MASK ? hides(name) : hasMask(value));
        return !isMasked || unmasked(value, ownProperty(present, name) ?? undefined) === null;
      }),
    );
  const { cluster, primary, standby, members } = change;
  return {
    ...(cluster && { cluster: changedIn(cluster, layers.cluster) }),
    ...(primary && { primary: changedIn(primary, layers.primary) }),
    ...(standby && { standby: changedIn(standby, layers.standby) }),
    ...(members && {
      members: mapValues(members, (sent, id) => changedIn(sent, ownProperty(layers.members, id))),
    }),
  };
}
