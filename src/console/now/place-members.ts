import type { MemberDocument } from "../../api/members/member-documents.ts";

/**
 * A member's position in the diagram, which is a tree with the primary on the left and its standbys to the
 * right.
 */
export interface Placement {
  readonly member: MemberDocument;
  /** The name of the upstream from which the member streams now, or null if none is known. */
  readonly source: string | null;
  /** Columns and rows are counted from 0. */
  readonly column: number;
  readonly row: number;
  /** The number of rows that the member spans, so that it is beside all its downstream members. */
  readonly rows: number;
}

/**
 * Lays out each member once, with every upstream before its downstream members. A member without a known
 * upstream is placed among the primary's standbys.
 */
export function placeMembers(members: readonly MemberDocument[]): readonly Placement[] {
  const zoneOf = ({ tags }: MemberDocument) => tags.zone ?? "";
  const unplaced = new Set(members.toSorted((one, other) => zoneOf(one).localeCompare(zoneOf(other))));
  // Only a streaming member has an upstream, because the last status of an unreachable member may be out of
  // date.
  const sourceOf = ({ state, follows }: MemberDocument) => (state === "streaming" ? follows : null);

  function placeSubtree(member: MemberDocument, column: number, row: number): readonly Placement[] {
    unplaced.delete(member);
    const isFollower = (other: MemberDocument) =>
      sourceOf(other) === member.name || (member.role === "primary" && sourceOf(other) === null);
    const followers = placeSubtrees(isFollower, column + 1, row);
    const rows = Math.max(1, nextFreeRowOf(followers) - row);
    return [{ member, source: sourceOf(member), column, row, rows }, ...followers];
  }

  function placeSubtrees(
    isRoot: (member: MemberDocument) => boolean,
    column: number,
    row: number,
  ): readonly Placement[] {
    const placed: Placement[] = [];
    for (const member of unplaced)
      if (isRoot(member)) placed.push(...placeSubtree(member, column, Math.max(row, nextFreeRowOf(placed))));
    return placed;
  }

  const tree = placeSubtrees(({ role }) => role === "primary", 0, 0);
  // Members remain unplaced if there is no primary yet, or if statuses of different ages form a cycle of
  // upstreams.
  return [...tree, ...placeSubtrees(() => true, tree.length === 0 ? 0 : 1, nextFreeRowOf(tree))];
}

function nextFreeRowOf(placements: readonly Placement[]): number {
  return Math.max(0, ...placements.map(({ row, rows }) => row + rows));
}
