/**
 * Decides where the password of the members' replication role comes from when this cluster shares its data,
 * and therefore that role, with another site or a source (`roadmap/0012-certificates.md`). Only a primary can
 * set the password, so a standby cluster has to know the password that its source maintains.
 */
import { REPLICATION_ROLE } from "../hba/hba-own.ts";
import { isReplicationPasswordRequired } from "../identity/custom-tls.ts";
import type { ClusterState } from "../state.ts";
import type { SourceLogin } from "./standby-cluster.ts";

/**
 * Below this feature level, members derive the password from their own CA, whichever password the role has in
 * the data.
 */
export const SHARED_PASSWORD_LEVEL = 7;

type Cluster = Pick<ClusterState, "featureLevel" | "link" | "following" | "members">;

/**
 * Returns the secret from which both linked sites derive the password. Null if there is no other site, or
 * either site is still at the feature level of release 0.4.0.
 */
export function sharedSecretOf({
  featureLevel,
  link,
}: Pick<Cluster, "featureLevel" | "link">): string | null {
  return featureLevel >= SHARED_PASSWORD_LEVEL && link?.other?.sharesPassword === true ? link.secret : null;
}

/**
 * Returns the password that the members' role has on a source that is not a linked site. Null if the login
 * for the source does not reveal it.
 */
export function passwordOnSource(featureLevel: number, login: SourceLogin | null | undefined): string | null {
  return featureLevel >= SHARED_PASSWORD_LEVEL && login?.user === REPLICATION_ROLE ? login.password : null;
}

/**
 * Returns why the members of this cluster could not authenticate to each other with a password, as a clause
 * with its remedy. Null if they could.
 */
export function whyNoMemberPassword(state: Cluster): string | null {
  const { featureLevel, link, following } = state;
  if (link?.other != null) return sharedSecretOf(state) === null ? UPGRADE_BOTH_SITES_CLAUSE : null;
  if (following?.source == null) return null;
  return whyNoMemberPasswordWithSource(featureLevel, following.source);
}

/** Like `whyNoMemberPassword`, for a source that is not a linked site. */
export function whyNoMemberPasswordWithSource(featureLevel: number, login: SourceLogin): string | null {
  if (featureLevel < SHARED_PASSWORD_LEVEL)
    return "a standby cluster needs a finished guacamole upgrade for that: run 'guacamole upgrade finish'";
  return passwordOnSource(featureLevel, login) === null
    ? `only the source can set it: connect to the source as ${REPLICATION_ROLE}, with that role's password`
    : null;
}

/** The clause and remedy for a link in which either site runs release 0.4.0. */
export const UPGRADE_BOTH_SITES_CLAUSE =
  "sites of release 0.4.0 cannot agree on one: upgrade both, and run 'guacamole upgrade finish' on each";

/**
 * Checks whether the members' password must not change. Removing a member or replacing the CA would then give
 * the members a password that the other site's primary never sets.
 */
export function isPasswordFrozen(state: Cluster): boolean {
  return (
    state.featureLevel >= SHARED_PASSWORD_LEVEL &&
    state.following != null &&
    state.link != null &&
    sharedSecretOf(state) === null &&
    isReplicationPasswordRequired(state)
  );
}
