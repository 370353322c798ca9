/**
 * Two clusters of which one follows the other (`roadmap/0025-second-site.md`). Each change of the writing site has a number, its term.
 * A site tells the other only what it has committed and never takes back, so a report may be late, repeated or lost.
 */

import type { ClusterId, TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { SourceHistory, TimelineMark } from "./following.ts";
import type { SiteLimits, SiteTrial } from "./trials.ts";

/** The role with which the following site streams. It is in the data, so both sites have it. */
export const LINK_ROLE = "guacamole_link";

/** The writing site has stopped for good in this term, unless the other refuses it. */
export interface Offer {
  readonly term: number;
  readonly history: SourceHistory;
  /** WAL that reaches this position has the shutdown checkpoint. */
  readonly lsn: Lsn;
  /** The logical slots that the next primary must have. Absent: none. */
  readonly slots?: readonly string[];
}

/** Data that descends from one `initdb`. */
export interface System {
  readonly systemIdentifier: string;
  readonly major: number;
}

/** The data that a site has, once either site's has changed. */
export interface SiteData extends System {
  /** Counts what this site has said of it. 0: it has said nothing, and has the data that both had. */
  readonly step: number;
  /** Absent: the site has not made its data by an upgrade. */
  readonly upgradedFrom?: UpgradedFrom;
  /** The other site keeps the old data until then, by the wall clock of this site's leader. Absent: it need not. */
  readonly wayBackUntilMs?: number;
}

/** The data that went into `pg_upgrade`. */
export interface UpgradedFrom extends System {
  readonly history: SourceHistory;
  /** Where its shutdown checkpoint begins. */
  readonly endLsn: Lsn;
  readonly atMs: number;
}

/** What a site has decided. */
export interface Standing {
  /** The last term in which it became the writing site. 0: never. */
  readonly tookAt: number;
  /** In that term it took an offer, so nothing was lost. */
  readonly wasOffered: boolean;
  /** Its later timelines are not the other site's, whatever their numbers. Null: it has not appointed a primary in that term, or began with the data. */
  readonly tookFrom: TimelineId | null;
  /** Of its last timelines up to `tookFrom`, whose WAL may be gone when the other site compares. Absent: a site is below level 7. */
  readonly tookMarks?: readonly TimelineMark[];
  /** It will never take an offer up to this term. */
  readonly refused: number;
  readonly offer: Offer | null;
  /** Absent: neither site's data has changed its major since they were linked. */
  readonly data?: SiteData;
}

/** What one site tells the other. */
export interface SiteReport extends Standing {
  /** The last term in which it was seen to accept writes. */
  readonly servedAt: number;
}

/** How the other site is reached. */
export interface OtherSite {
  readonly clusterId: ClusterId;
  readonly name: string;
  /** host:port */
  readonly apiAddresses: readonly string[];
  readonly postgresAddresses: readonly string[];
  /** The CAs of its API. They are never given to PostgreSQL. */
  readonly trustedPem: string;
  /** They need their role in the data. Absent: it has none. */
  readonly hasPoolers?: true;
  /** It derives the members' password from the link's secret, if this site does. Absent: it is of release 0.4.0. */
  readonly sharesPassword?: true;
}

export interface Link {
  readonly id: string;
  /** Both sites have it. The password of `LINK_ROLE` and the credential for the other's API are derived from it. */
  readonly secret: string;
  /** Until a site uses the link, `secret` is that of the token, and ends at this time. Absent: it is used. */
  readonly expiresAtMs?: number;
  /** Of the spec file's secret for which the token was given. Absent: a person asked for it, or it is used. */
  readonly sharedHash?: string;
  /** This site made the link. It wins if operators have promoted both in the same term. */
  readonly isFirst: boolean;
  /** Null: no site has used the link yet. */
  readonly other: OtherSite | null;
  readonly own: Standing;
  /** The newest that is known of the other site. */
  readonly theirs: SiteReport;
  /** The other site knows this one by the cluster id that it had before a recovery. Absent: by its own. */
  readonly knownAs?: ClusterId;
  /** Of the last timelines of this site's primary. */
  readonly marks?: readonly TimelineMark[];
}

/** A link as it was when it was removed. */
export interface Unlinked {
  readonly link: Link & { readonly other: OtherSite };
  /** This site, as the other one knew it then. */
  readonly site: OtherSite;
}

/** A site that was unlinked, and has not given way. `unlinked`: it has removed the link too, which takes a primary. */
export interface RivalSite {
  readonly linkId: string;
  readonly sign: "writes" | "unlinked";
}

/** The leader's exchange with the other site. */
export interface LinkStatus {
  /** Since its last answer. Null: it has not answered this leader yet. */
  readonly heardAgoMs: number | null;
  /** Why it does not answer, or does not stream, as a clause. Null: nothing is known to be wrong. */
  readonly problem: string | null;
  /** The WAL that the following site has not received. Null: it does not stream, or that is not known. */
  readonly lagBytes: number | null;
  /** This site's logical slots of which the other has a complete copy. Absent: it copies none, or is not heard. */
  readonly copies?: readonly string[];
  /** How far the other site has WAL, while its data is of another major. Absent: it is not, or that is not known. */
  readonly keptUpTo?: Position;
  /** The other site has stopped its primary for a major upgrade. */
  readonly isUpgrading?: true;
  /** As the other site has told them last. Absent: it has not. */
  readonly limits?: SiteLimits;
  readonly trial?: SiteTrial;
}

/** Of a site that has never written. */
export const NO_STANDING: Standing = {
  tookAt: 0,
  wasOffered: false,
  tookFrom: null,
  refused: 0,
  offer: null,
};

/** A term that neither site has used, as far as this one knows. */
export function nextTerm({ own, theirs }: Link): number {
  return (
    1 +
    Math.max(...[own, theirs].flatMap(({ tookAt, refused, offer }) => [tookAt, refused, offer?.term ?? 0]))
  );
}

/** The other site became the writing one after this one did. */
export function isOutranked({ own, theirs, isFirst }: Link): boolean {
  return theirs.tookAt > own.tookAt || (theirs.tookAt === own.tookAt && !isFirst);
}

/** The other site's offer, if this site has neither taken nor refused it. */
export function openOffer({ own, theirs }: Link): Offer | null {
  const { offer } = theirs;
  return offer !== null && offer.term > Math.max(own.tookAt, own.refused, theirs.tookAt) ? offer : null;
}

/** The part of a standing that says where this site's own timelines begin. A site of release 0.4.0 refuses a report with marks. */
export function takenFrom(
  { other, marks = [] }: Link,
  tookFrom: TimelineId | null,
  featureLevel: number,
): Pick<Standing, "tookFrom" | "tookMarks"> {
  if (featureLevel < 7 || other?.sharesPassword !== true) return { tookFrom };
  return { tookFrom, tookMarks: marks.filter(({ timeline }) => timeline <= (tookFrom ?? 0)) };
}

/** What is known after another report, which may be older than the last. */
export function withReport(known: SiteReport, heard: SiteReport): SiteReport {
  // Within a term it is told once, and then only falls.
  const isLower = heard.tookFrom !== null && heard.tookFrom < (known.tookFrom ?? Number.POSITIVE_INFINITY);
  const isNewer = heard.tookAt > known.tookAt || (heard.tookAt === known.tookAt && isLower);
  const { tookAt, wasOffered, tookFrom, tookMarks } = isNewer ? heard : known;
  const { data } = (heard.data?.step ?? -1) > (known.data?.step ?? -1) ? heard : known;
  return {
    ...(data === undefined ? {} : { data }),
    tookAt,
    wasOffered,
    tookFrom,
    ...(tookMarks === undefined ? {} : { tookMarks }),
    refused: Math.max(known.refused, heard.refused),
    offer: (heard.offer?.term ?? 0) > (known.offer?.term ?? 0) ? heard.offer : known.offer,
    servedAt: Math.max(known.servedAt, heard.servedAt),
  };
}
