/** Finds out which values parameters accept, without a running PostgreSQL. */
import { err, ok, type Result } from "../../base/result.ts";
import type { Member } from "../../cluster/member.ts";
import { TRY_PARAMETERS } from "../../cluster/parameters/calls.ts";
import { isCustomParameter } from "../../cluster/parameters/check-parameters.ts";
import type { Parameters } from "../../cluster/parameters/parameters.ts";
import {
  type ServerSettings,
  type SettingDefinition,
  testResultOf,
} from "../../cluster/parameters/server-settings.ts";
import { type ClusterSnapshot, isUnreachable } from "../../decision/cluster-snapshot.ts";
import { stayingDataMembers } from "../../decision/cluster-view.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";

/**
 * Asks the PostgreSQL binaries of one host, which start a temporary server on throwaway data. One host is
 * enough, because all hosts need the same major version, and each query costs an `initdb`. The answer has the
 * definitions of PostgreSQL's built-in parameters among `names`, and no values.
 */
export async function readParameterDefinitions(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  names: readonly string[],
): Promise<Result<ServerSettings, string>> {
  const reachableMembers = stayingDataMembers(snapshot.state).filter(
    ({ id }) => !isUnreachable(snapshot, id),
  );
  const askedMember = reachableMembers.find(({ id }) => id === snapshot.selfId) ?? reachableMembers[0];
  if (askedMember === undefined) return err("no member with PostgreSQL can be reached");
  return readDefinitionsOnHost(ports, askedMember, names);
}

/**
 * Reads the definitions like `readParameterDefinitions`, from the binaries of one particular host.
 *
 * @param wanted the parameters that the host is to get. The temporary server reads the host's
 * `postgresql.conf`, and a value there may keep it from starting. It is then started with these parameters,
 * which override that file.
 * @throws {ApiProblem} 422 if it does not start with `wanted` either.
 */
export async function readDefinitionsOnHost(
  ports: ApiPorts,
  { id, name: memberName }: Member,
  names: readonly string[],
  wanted?: Parameters,
): Promise<Result<ServerSettings, string>> {
  const builtInNames = names.filter((name) => !isCustomParameter(name));
  if (builtInNames.length === 0) return ok(withoutValues([]));
  const testWith = (parameters: Parameters) =>
    ports.ask(id, TRY_PARAMETERS, { parameters, names: builtInNames }).then(testResultOf);
  let result = await testWith({});
  if (result.kind === "refused" && wanted !== undefined) {
    result = await testWith(wanted);
    if (result.kind === "refused") throw wouldNotStartProblem(memberName, result.why);
  }
  if (result.kind !== "fits") return err(`${memberName}: ${result.why}`);
  return result.libraries === undefined
    ? err(`PostgreSQL on ${memberName} did not list its parameters; its supervisor's log says why`)
    : ok(withoutValues(result.libraries.settings));
}

export function wouldNotStartProblem(memberName: string, why: string): ApiProblem {
  return new ApiProblem({
    status: 422,
    code: "parameter-refused",
    detail: `PostgreSQL on ${memberName} would not start with these parameters: ${why}. Nothing was changed.`,
  });
}

function withoutValues(definitions: readonly SettingDefinition[]): ServerSettings {
  const emptyValue = {
    setting: "",
    source: "default",
    sourceFile: null,
    pendingRestart: false,
    inUse: null,
    description: "",
  };
  return {
    settings: definitions.map((definition) => ({ ...definition, ...emptyValue })),
    overrides: {},
    altered: [],
    prefixes: [],
    fileErrors: [],
    takenOut: [],
    rewritten: [],
  };
}
