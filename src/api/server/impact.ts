/**
 * Combines the functions with which the different areas of the API describe the consequences of a requested
 * change, such as its downtime, so that every endpoint can use them.
 */
import { OUTDATED_HAPROXY_NOTICE } from "../../cluster/status/haproxy-notice.ts";
import { announceDisabledProtections } from "../backup/announce-ended-protections.ts";
import { announceUnattendedChanges, lookUpImpact, startImpactLookup } from "../failover/look-up-impact.ts";
import type { ImpactPorts } from "../http/endpoint.ts";
import { announceLockouts } from "../pooler/announce-lockouts.ts";
import { announcePublications } from "../replication/announce-publications.ts";
import { prepareWithdrawalNotices } from "../roles/announce-unreached.ts";
import { announceCancelledDrops } from "../roles/cancelled-drops.ts";

export const IMPACT_PORTS: ImpactPorts = {
  lookUpImpact,
  startImpactLookup,
  prepareWithdrawalNotices,
  noticesOnAutomaticChanges: announceUnattendedChanges,
  async noticesOnHarmfulEffects(ports, snapshot, change, request) {
    const spec = change?.kind === "change-spec" ? change.spec : snapshot.state.spec;
    const cancelledDrops = await announceCancelledDrops(ports, snapshot, change);
    const lockoutWarnings = await announceLockouts(ports, snapshot, change);
    const publicationWarnings = await announcePublications(ports, snapshot, change);
    const isHaproxyOutdated =
      snapshot.state.reign !== null && spec.timing.suspectMs !== snapshot.state.spec.timing.suspectMs;
    return [
      ...cancelledDrops,
      ...announceDisabledProtections(snapshot.state, spec, request, lockoutWarnings, publicationWarnings),
      ...(isHaproxyOutdated ? [OUTDATED_HAPROXY_NOTICE] : []),
    ];
  },
};
