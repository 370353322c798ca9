import type { MemberDocument } from "../../api/members/member-documents.ts";

/**
 * A member's position in the diagram, which is a tree with the primary on the left and its standbys to the
 * right.
 */
export interface Place {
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
export function placeMembers(members: readonly MemberDocument[]): readonly Place[] {
  const zoneOf = ({ tags }: MemberDocument) => tags.zone ?? "";
  const waiting = new Set(members.toSorted((one, other) => zoneOf(one).localeCompare(zoneOf(other))));
  // Only a streaming member has an upstream, because the last status of an unreachable member may be out of
  // date.
  const sourceOf = ({ state, follows }: MemberDocument) => (state === "streaming" ? follows : null);

  function grow(member: MemberDocument, column: number, row: number): readonly Place[] {
    waiting.delete(member);
    const isFollower = (other: MemberDocument) =>
      sourceOf(other) === member.name || (member.role === "primary" && sourceOf(other) === null);
    const followers = growAll(isFollower, column + 1, row);
    const rows = Math.max(1, endOf(followers) - row);
    return [{ member, source: sourceOf(member), column, row, rows }, ...followers];
  }

  function growAll(
    isWanted: (member: MemberDocument) => boolean,
    column: number,
    row: number,
  ): readonly Place[] {
    const placed: Place[] = [];
    for (const member of waiting)
      if (isWanted(member)) placed.push(...grow(member, column, Math.max(row, endOf(placed))));
    return placed;
  }

  const tree = growAll(({ role }) => role === "primary", 0, 0);
  // Members remain unplaced if there is no primary yet, or if statuses of different ages form a cycle of
  // upstreams.
  return [...tree, ...growAll(() => true, tree.length === 0 ? 0 : 1, endOf(tree))];
}

function endOf(places: readonly Place[]): number {
  return Math.max(0, ...places.map(({ row, rows }) => row + rows));
}
