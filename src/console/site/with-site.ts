import type { MemberDocument } from "../../api/members/member-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";

/**
 * The name of the pseudo-member that represents the other site. It cannot collide with a real member, because
 * member names contain no spaces.
 */
export const OTHER_SITE = "other site";

/**
 * Returns the members plus a pseudo-member for the other site. In a standby cluster it is the upstream of the
 * standby leader (`site.head`), and in the primary site it is a standby of the primary.
 */
export function membersWithOtherSite({ members, site, reign }: ClusterDocument): readonly MemberDocument[] {
  const [first] = members;
  if (site === undefined || first === undefined || (site.other === null && site.head === null))
    return members;
  const pseudoMember = {
    ...first,
    name: OTHER_SITE,
    isInCohort: false,
    tags: { ...first.tags, zone: "\uffff" },
  };
  if (site.head === null)
    return [
      ...members,
      {
        ...pseudoMember,
        role: "standby",
        state: site.isStreaming === true ? "streaming" : "unknown",
        follows: reign?.primary ?? null,
      },
    ];
  return [
    { ...pseudoMember, role: "primary", state: "running", follows: null },
    ...members.map((each) =>
      each.name === site.head && each.follows === null ? { ...each, follows: OTHER_SITE } : each,
    ),
  ];
}
