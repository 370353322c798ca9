/**
 * Where the members' password comes from when the data, and so their role, is not this cluster's alone (`roadmap/0012-certificates.md`).
 * Only a primary can set it, so a cluster that follows has to know the one that the other side keeps.
 */
import { REPLICATION_ROLE } from "../hba/hba-own.ts";
import { isPasswordAsked } from "../identity/own-tls.ts";
import type { ClusterState } from "../state.ts";
import type { SourceLogin } from "./following.ts";

/** Below it members derive the password from their own CA, whatever the data has. */
export const SHARED_PASSWORD_LEVEL = 7;

type Cluster = Pick<ClusterState, "featureLevel" | "link" | "following" | "members">;

/** The secret from which both linked sites derive the password. Null: there is no other site, or one of the two is of release 0.4.0. */
export function sharedSecretOf({
  featureLevel,
  link,
}: Pick<Cluster, "featureLevel" | "link">): string | null {
  return featureLevel >= SHARED_PASSWORD_LEVEL && link?.other?.sharesPassword === true ? link.secret : null;
}

/** The password that the members' role has on a source that is no linked site. Null: the login does not tell it. */
export function passwordOnSource(featureLevel: number, login: SourceLogin | null | undefined): string | null {
  return featureLevel >= SHARED_PASSWORD_LEVEL && login?.user === REPLICATION_ROLE ? login.password : null;
}

/** Why the members of this cluster could not use a password, as a clause with its way out. Null: they could. */
export function whyNoPassword(state: Cluster): string | null {
  const { featureLevel, link, following } = state;
  if (link?.other != null) return sharedSecretOf(state) === null ? UPGRADE_BOTH : null;
  if (following?.source == null) return null;
  return whyNoPasswordFrom(featureLevel, following.source);
}

/** The same for a source that is no linked site. */
export function whyNoPasswordFrom(featureLevel: number, login: SourceLogin): string | null {
  if (featureLevel < SHARED_PASSWORD_LEVEL)
    return "a standby cluster needs a finished guacamole upgrade for that: run 'guacamole upgrade finish'";
  return passwordOnSource(featureLevel, login) === null
    ? `only the source can set it: connect to the source as ${REPLICATION_ROLE}, with that role's password`
    : null;
}

/** For a link to or from a site of release 0.4.0. */
export const UPGRADE_BOTH =
  "sites of release 0.4.0 cannot agree on one: upgrade both, and run 'guacamole upgrade finish' on each";

/** A removal or a new CA would give the members a password that the other site's primary never sets. */
export function isPasswordFrozen(state: Cluster): boolean {
  return (
    state.featureLevel >= SHARED_PASSWORD_LEVEL &&
    state.following != null &&
    state.link != null &&
    sharedSecretOf(state) === null &&
    isPasswordAsked(state)
  );
}
