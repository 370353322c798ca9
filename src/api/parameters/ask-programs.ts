/** Finds out which values parameters accept, in a cluster that has no running PostgreSQL yet. */
import { err, ok, type Result } from "../../base/result.ts";
import { TRY_PARAMETERS } from "../../cluster/parameters/calls.ts";
import { isCustom } from "../../cluster/parameters/check-parameters.ts";
import { type ServerSettings, type SettingKind, trialOf } from "../../cluster/parameters/server-settings.ts";
import { type ClusterSnapshot, isUnreachable } from "../../decision/cluster-snapshot.ts";
import { stayingDataMembers } from "../../decision/cluster-view.ts";
import type { ApiPorts } from "../http/ports.ts";

/**
 * Asks the PostgreSQL binaries of one host, which start a temporary server on throwaway data. One host is
 * enough, because all hosts need the same major version, and each query costs an `initdb`. The answer has the
 * definitions of PostgreSQL's built-in parameters among `names`, and no values.
 */
export async function askPrograms(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  names: readonly string[],
): Promise<Result<ServerSettings, string>> {
  const reached = stayingDataMembers(snapshot.state).filter(({ id }) => !isUnreachable(snapshot, id));
  const asked = reached.find(({ id }) => id === snapshot.selfId) ?? reached[0];
  if (asked === undefined) return err("no member with PostgreSQL can be reached");
  const own = names.filter((name) => !isCustom(name));
  if (own.length === 0) return ok(withoutValues([]));
  const trial = trialOf(await ports.ask(asked.id, TRY_PARAMETERS, { parameters: {}, names: own }));
  if (trial.kind !== "fits") return err(`${asked.name}: ${trial.why}`);
  return trial.libraries === undefined
    ? err(`PostgreSQL on ${asked.name} did not list its parameters; its supervisor's log says why`)
    : ok(withoutValues(trial.libraries.settings));
}

function withoutValues(kinds: readonly SettingKind[]): ServerSettings {
  const unset = { setting: "", source: "default", sourceFile: null, pendingRestart: false, description: "" };
  return {
    settings: kinds.map((kind) => ({ ...kind, ...unset })),
    prefixes: [],
    fileErrors: [],
    takenOut: [],
  };
}
