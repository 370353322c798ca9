/**
 * Defines the refusal of a linked site whose cluster is below `OLDEST_LEVEL`.
 *
 * Two linked sites are migrated one after the other, so the refusal must leave the link intact. It ends by
 * itself, and stores nothing. Both sites keep sending their reports, and a refused site's report, addresses
 * and CAs are still committed: without them a promotion there would leave two primaries. Everything else is
 * neither asked nor answered, as if the site were unreachable.
 */
import { PREVIOUS_RELEASE } from "../../base/previous-release.ts";
import { OLDER_RELEASE_REMEDY, OLDEST_LEVEL } from "../feature-level.ts";

/** Checks whether a site that has answered with this feature level, or with none, is too old. */
export function isOlderSiteLevel(featureLevel: number | undefined): boolean {
  return (featureLevel ?? 0) < OLDEST_LEVEL;
}

/** The rest of a sentence whose subject is the site, and the remedy. */
export const OLDER_SITE_CLAUSE = `has not finished an upgrade to guacamole ${PREVIOUS_RELEASE} or later, and is refused until it has. ${OLDER_RELEASE_REMEDY}`;
