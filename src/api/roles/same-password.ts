/**
 * Ensures that setting the password that a role already has keeps its verifier. PgBouncer logs in to servers
 * with SCRAM keys that it gets from its clients, so it treats a verifier with another salt as another
 * password.
 */

import { SCRAM_ITERATIONS_MAX, type ScramSalt, saltOf, scramVerifier } from "../../base/scram.ts";
import { needsPoolerRole } from "../../cluster/pooler/pooler-access.ts";
import { adminOnlyRoleParts } from "../../cluster/roles/check-role.ts";
import { type RoleSpec, roleSpecOf } from "../../cluster/roles/declared.ts";
import { declarationBeforeDrop } from "../../cluster/roles/former-declarations.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { type Caller, includesScope } from "../http/access.ts";
import { askPoolerAdmission } from "../http/ask-primary.ts";
import type { ApiPorts } from "../http/ports.ts";
import { isSameText } from "../http/text-signature.ts";

export interface PresentVerifier extends ScramSalt {
  readonly verifier: string;
}

/**
 * Returns the present verifier of each role: the one on the primary if the cluster has poolers and the
 * primary answers, and otherwise the declared one. For a rotated role it is the one from before the first
 * rotation, and for a role that is to be dropped the one from before the drop. A role whose password the caller
 * may not set is left out.
 */
export async function presentVerifiers(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  caller: Caller,
  names: readonly string[],
): Promise<ReadonlyMap<string, PresentVerifier>> {
  const { state } = snapshot;
  const answer =
    names.length > 0 && needsPoolerRole(state) ? await askPoolerAdmission(ports, snapshot, { names }) : null;
  const onServer = new Map(answer?.ok === true ? answer.value.map(({ name, now }) => [name, now]) : []);
  return new Map(
    names.flatMap((name) => {
      const [present, serverRole] = [roleSpecOf(state.spec.declared, name), onServer.get(name)];
      const isDropped = present?.isAbsent === true && present.logins === undefined;
      const declared = isDropped
        ? (declarationBeforeDrop(state, ["roles", name]) as RoleSpec | null)
        : present;
      const isAdminOnly =
        serverRole?.isPowerful === true ||
        serverRole?.refusal === "own" ||
        Object.hasOwn(state.powerfulRoles ?? {}, name) ||
        adminOnlyRoleParts(declared ?? {}).length > 0;
      if (isAdminOnly && !includesScope(caller.scopes, "admin")) return [];
      const verifier = declared?.logins?.selfVerifier ?? serverRole?.password ?? declared?.password ?? "";
      const salt = saltOf(verifier);
      return salt === null || salt.iterations > SCRAM_ITERATIONS_MAX
        ? []
        : [[name, { ...salt, verifier }] as const];
    }),
  );
}

/** Checks whether a verifier is that of one of these passwords. */
export async function isVerifierOfAny(verifier: string, passwords: readonly string[]): Promise<boolean> {
  const salt = saltOf(verifier);
  if (salt === null || salt.iterations > SCRAM_ITERATIONS_MAX) return false;
  const computed = await Promise.all(
    passwords.map((each) => scramVerifier(each, salt.salt, salt.iterations)),
  );
  return computed.some((each) => isSameText(each, verifier));
}

/**
 * Returns the present verifier if it matches the password and has at least as many iterations as a new one
 * would. Returns null if a new verifier is needed.
 */
export async function reusableVerifier(
  present: PresentVerifier | undefined,
  password: string,
  iterations: number,
): Promise<string | null> {
  if (present === undefined || present.iterations < iterations) return null;
  const computed = await scramVerifier(password, present.salt, present.iterations);
  return isSameText(computed, present.verifier) ? present.verifier : null;
}
