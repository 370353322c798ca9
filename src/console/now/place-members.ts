import type { MemberDocument } from "../../api/members/member-documents.ts";

/** A member's place in the picture: a tree that grows from the primary to the right. */
export interface Place {
  readonly member: MemberDocument;
  /** The member that it streams from now. Null: none, as far as is known. */
  readonly source: string | null;
  /** Counted from 0. */
  readonly column: number;
  readonly row: number;
  /** It stands beside all that follow it. */
  readonly rows: number;
}

/** Each member once, every source before its followers. One without a source stands with those that follow the primary. */
export function placeMembers(members: readonly MemberDocument[]): readonly Place[] {
  const zoneOf = ({ tags }: MemberDocument) => tags.zone ?? "";
  const waiting = new Set(members.toSorted((one, other) => zoneOf(one).localeCompare(zoneOf(other))));
  // The last report of a member that cannot be reached says nothing of now.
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
  // Left over are all members before there is a primary, and reports of different ages that form a circle.
  return [...tree, ...growAll(() => true, tree.length === 0 ? 0 : 1, endOf(tree))];
}

function endOf(places: readonly Place[]): number {
  return Math.max(0, ...places.map(({ row, rows }) => row + rows));
}
