/** Rules of the handover that are left out on purpose: the ledger must notice each. */
import type { Change } from "../../../src/cluster/command.ts";
import { NO_SITE_DECISIONS, unansweredOfferOf } from "../../../src/cluster/site/link.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import type { Site } from "./site.ts";

export const PLANTED_BUGS = [
  "appoint-while-ceded",
  "go-on-after-a-time-limit",
  "take-with-one-copy",
  "take-without-the-last-record",
  "take-without-the-inherited-rule",
  "forget-the-takeover-point",
  "take-after-refusing",
  "win-every-tie",
] as const;

export type PlantedBug = (typeof PLANTED_BUGS)[number];

const TIME_LIMIT_MS = 1_000;

/** What a site with the bug does now. */
export function misbehave(bug: PlantedBug, site: Site, other: Site): void {
  const { state, world } = site;
  const { link, following, reign } = state;
  if (link == null) return;
  const rewrite = (wrong: Partial<ClusterState>) => {
    world.states[world.end] = { ...state, ...wrong };
  };
  const { offer } = link.own;
  const open = unansweredOfferOf(link);
  const take = (): Change | null =>
    open === null || following == null
      ? null
      : { kind: "take-offer", term: open.term, epoch: following.epoch };
  const copies = site.hosts.filter(({ postgres }) => open !== null && postgres.flushed >= open.lsn).length;
  switch (bug) {
    case "appoint-while-ceded":
      if (offer !== null && other.state.link?.theirs.offer?.term === offer.term)
        rewrite({ link: { ...link, own: { ...link.own, offer: null } }, switchover: null });
      return;
    case "go-on-after-a-time-limit":
      if (
        offer !== null &&
        world.wallMs(world.leader) - (reign?.fence?.fencedAtWallMs ?? 0) > TIME_LIMIT_MS
      ) {
        const report = { ...NO_SITE_DECISIONS, refused: offer.term, servedAt: 0 };
        site.agree({ kind: "hear-site", linkId: link.id, report }, bug);
      }
      return;
    case "take-with-one-copy":
    case "take-without-the-last-record": {
      const change = copies === (bug === "take-with-one-copy" ? 1 : 0) ? take() : null;
      if (change !== null) site.agree(change, bug);
      return;
    }
    case "take-without-the-inherited-rule":
    case "forget-the-takeover-point": {
      if (reign?.tookOverAt === undefined) return;
      const { tookOverAt: _, ...forgetful } = reign;
      const lacksRule = bug === "take-without-the-inherited-rule" && reign.reason === "site-promoted";
      rewrite({ reign: lacksRule ? { ...forgetful, inheritedRules: [] } : forgetful });
      return;
    }
    case "take-after-refusing":
      if (link.own.refused > link.own.tookAt && other.writer !== null) {
        rewrite({ link: { ...link, own: { ...link.own, refused: 0 } } });
        if (following != null)
          site.agree({ kind: "take-offer", term: link.own.refused, epoch: following.epoch }, bug);
      }
      return;
    case "win-every-tie":
      if (reign !== null && !link.isFirst) rewrite({ link: { ...link, isFirst: true } });
  }
}
