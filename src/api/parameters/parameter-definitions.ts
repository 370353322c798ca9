/** Finds out which values parameters accept, in a cluster that has no running PostgreSQL yet. */
import { err, ok, type Result } from "../../base/result.ts";
import { TRY_PARAMETERS } from "../../cluster/parameters/calls.ts";
import { isCustomParameter } from "../../cluster/parameters/check-parameters.ts";
import {
  type ServerSettings,
  type SettingDefinition,
  testResultOf,
} from "../../cluster/parameters/server-settings.ts";
import { type ClusterSnapshot, isUnreachable } from "../../decision/cluster-snapshot.ts";
import { stayingDataMembers } from "../../decision/cluster-view.ts";
import type { ApiPorts } from "../http/ports.ts";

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
  const builtInNames = names.filter((name) => !isCustomParameter(name));
  if (builtInNames.length === 0) return ok(withoutValues([]));
  const result = testResultOf(
    await ports.ask(askedMember.id, TRY_PARAMETERS, { parameters: {}, names: builtInNames }),
  );
  if (result.kind !== "fits") return err(`${askedMember.name}: ${result.why}`);
  return result.libraries === undefined
    ? err(`PostgreSQL on ${askedMember.name} did not list its parameters; its supervisor's log says why`)
    : ok(withoutValues(result.libraries.settings));
}

function withoutValues(definitions: readonly SettingDefinition[]): ServerSettings {
  const emptyValue = {
    setting: "",
    source: "default",
    sourceFile: null,
    pendingRestart: false,
    description: "",
  };
  return {
    settings: definitions.map((definition) => ({ ...definition, ...emptyValue })),
    prefixes: [],
    fileErrors: [],
    takenOut: [],
  };
}
