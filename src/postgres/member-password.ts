/** The password of the members' role, which servers with the owner's certificate or CAs ask for (`roadmap/0012-certificates.md`). */
import { createHmac } from "node:crypto";
import { SCRAM_SALT_BYTES, scramVerifier } from "../base/scram.ts";
import { REPLICATION_ROLE } from "../cluster/hba/hba-own.ts";
import { POOLER_ROLE } from "../cluster/pooler/pooler-access.ts";
import type { ClusterState } from "../cluster/state.ts";

/**
 * Every member computes it from the cluster state. It changes with the CA, so it outlives no stolen key. It also changes when a member is
 * removed or left behind: a rule that asks for a password cannot ask for the name in a certificate too.
 *
 * @param role the poolers' role gets its password the same way.
 */
export function memberPasswordOf(
  { authority, clusterId, removed }: Pick<ClusterState, "authority" | "clusterId" | "removed">,
  role: string = REPLICATION_ROLE,
): string {
  const purpose = `password of ${role} in ${clusterId} without ${removed?.at(-1)?.id ?? "nobody"}`;
  return createHmac("sha256", authority.privateKeyPem).update(purpose).digest("hex");
}

/**
 * Linked sites share the role with their data, so they need the same password. Each still asks for a certificate of its own CA in that
 * role's name, so the poolers of one do not get into the other.
 */
export function poolerPasswordOf(
  state: Pick<ClusterState, "authority" | "clusterId" | "removed" | "link">,
): string {
  if (state.link?.other == null) return memberPasswordOf(state, POOLER_ROLE);
  return createHmac("sha256", state.link.secret).update(`password of ${POOLER_ROLE}`).digest("hex");
}

/** The same text on every member, so that a new primary sees that its role has the right one. */
export function memberVerifierOf(password: string): Promise<string> {
  const salt = createHmac("sha256", password).update("salt").digest().subarray(0, SCRAM_SALT_BYTES);
  return scramVerifier(password, salt);
}

/** A row if the role exists, and has another verifier than $1, or one that expires. */
export const OTHER_PASSWORD_QUERY = `
  SELECT FROM pg_authid WHERE rolname = '${REPLICATION_ROLE}'
    AND (rolpassword IS DISTINCT FROM $1 OR rolvaliduntil <> 'infinity')`;

/** In a transaction. Local commit: the standbys may need it to log in. */
export function passwordStatements(verifier: string): readonly string[] {
  return [
    "SET LOCAL synchronous_commit = local",
    `ALTER ROLE ${REPLICATION_ROLE} PASSWORD '${verifier}' VALID UNTIL 'infinity'`,
  ];
}
