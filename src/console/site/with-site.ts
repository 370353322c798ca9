import type { MemberDocument } from "../../api/members/member-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";

/** No member's name has a space. */
export const OTHER_SITE = "other site";

/** The members, and the other site as one more: before the head that follows it, or behind the primary that feeds it. */
export function withSite({ members, site, reign }: ClusterDocument): readonly MemberDocument[] {
  const [first] = members;
  if (site === undefined || first === undefined || (site.other === null && site.head === null))
    return members;
  const other = { ...first, name: OTHER_SITE, isInCohort: false, tags: { ...first.tags, zone: "\uffff" } };
  if (site.head === null)
    return [
      ...members,
      {
        ...other,
        role: "standby",
        state: site.isStreaming === true ? "streaming" : "unknown",
        follows: reign?.primary ?? null,
      },
    ];
  return [
    { ...other, role: "primary", state: "running", follows: null },
    ...members.map((each) =>
      each.name === site.head && each.follows === null ? { ...each, follows: OTHER_SITE } : each,
    ),
  ];
}
