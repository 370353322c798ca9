/**
 * Setting the password that a role has changes nothing. A verifier with another salt would be another password to a pooler, which logs in to
 * servers with keys that it has from its clients.
 */

import { type ScramSalt, saltOf, scramVerifier } from "../../base/scram.ts";
import { needsPoolerRole } from "../../cluster/pooler/pooler-access.ts";
import { guardedParts } from "../../cluster/roles/check-role.ts";
import { roleSpecOf } from "../../cluster/roles/declared.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { type Caller, mayDo } from "../http/access.ts";
import { askStandings } from "../http/ask-primary.ts";
import type { ApiPorts } from "../http/ports.ts";
import { isSameText } from "../http/seal.ts";

/** A role can choose its own verifier, and with it how long a comparison takes. */
const ITERATIONS_MAX = 1_000_000;

export interface PresentVerifier extends ScramSalt {
  readonly verifier: string;
}

/**
 * By role: the primary's verifier if the cluster has poolers and it answers, else the declared one. A caller learns nothing of a role whose
 * password it may not set.
 */
export async function presentVerifiers(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  caller: Caller,
  names: readonly string[],
): Promise<ReadonlyMap<string, PresentVerifier>> {
  const { state } = snapshot;
  const answer =
    names.length > 0 && needsPoolerRole(state) ? await askStandings(ports, snapshot, { names }) : null;
  const onServer = new Map(answer?.ok === true ? answer.value.map(({ name, now }) => [name, now]) : []);
  return new Map(
    names.flatMap((name) => {
      const [declared, standing] = [roleSpecOf(state.spec.declared, name), onServer.get(name)];
      const isGuarded =
        standing?.isPowerful === true ||
        standing?.refusal === "own" ||
        Object.hasOwn(state.powerfulRoles ?? {}, name) ||
        guardedParts(declared ?? {}).length > 0;
      if (isGuarded && !mayDo(caller.scopes, "admin")) return [];
      const verifier = standing?.password ?? declared?.password ?? "";
      const salt = saltOf(verifier);
      return salt === null || salt.iterations > ITERATIONS_MAX
        ? []
        : [[name, { ...salt, verifier }] as const];
    }),
  );
}

/** The present verifier, if it is of this password, and no weaker than a new one would be. Null: a new one is needed. */
export async function keptVerifier(
  present: PresentVerifier | undefined,
  password: string,
  iterations: number,
): Promise<string | null> {
  if (present === undefined || present.iterations < iterations) return null;
  const tried = await scramVerifier(password, present.salt, present.iterations);
  return isSameText(tried, present.verifier) ? present.verifier : null;
}
