/**
 * Finds members whose cluster state differs from the majority's, by comparing hashes. Equal Raft logs give
 * equal states, so a difference means a bug or damage, and the members in the minority must stop. The
 * comparison is a pure function.
 */
import type { LogIndex, MemberId } from "../../base/ids.ts";

/** The hash of a member's cluster state at a Raft log index. */
export interface HashReport {
  readonly memberId: MemberId;
  readonly index: LogIndex;
  readonly hash: string;
}

export interface HashView {
  readonly selfId: MemberId;
  /** The voters, among which a majority is required. */
  readonly voterIds: readonly MemberId[];
  /** The latest report of each other member. */
  readonly reports: readonly HashReport[];
  /** Returns this member's hash at an index, or null if it does not have that hash any more, or not yet. */
  hashAt(index: LogIndex): string | null;
}

export type HashVerdict =
  | { readonly kind: "equal" }
  /** This member belongs to a majority, and the members in `minority` differ from it. */
  | { readonly kind: "others-differ"; readonly minority: readonly HashReport[] }
  /** A majority has the hash `hash` at this index, and this member has a different one. */
  | { readonly kind: "we-differ"; readonly index: LogIndex; readonly hash: string }
  /** No hash has a majority, so it is unknown which members are wrong. */
  | { readonly kind: "undecided"; readonly differing: readonly HashReport[] };

export function compareHashes(view: HashView): HashVerdict {
  const { reports, voterIds, selfId } = view;
  const comparableReports = reports.filter(
    ({ memberId, index }) => memberId !== selfId && view.hashAt(index) !== null,
  );
  const differing = comparableReports.filter(({ index, hash }) => view.hashAt(index) !== hash);
  if (differing.length === 0) return { kind: "equal" };
  const isMajority = (ids: readonly MemberId[]) =>
    voterIds.filter((id) => ids.includes(id)).length * 2 > voterIds.length;
  // Members may report different indexes. The hashes are chained, so an equal hash confirms this member's
  // state up to its index. It is no evidence about a later index, at which this member may be the wrong one.
  const idsAgreeingAt = (index: LogIndex) =>
    comparableReports
      .filter((report) => report.index >= index && !differing.includes(report))
      .map(({ memberId }) => memberId);
  const minority = differing.filter(({ index }) => isMajority([selfId, ...idsAgreeingAt(index)]));
  if (minority.length > 0) return { kind: "others-differ", minority };
  for (const { index, hash } of differing) {
    const sameHashReports = differing.filter((other) => other.index === index && other.hash === hash);
    if (isMajority(sameHashReports.map(({ memberId }) => memberId)))
      return { kind: "we-differ", index, hash };
  }
  return { kind: "undecided", differing };
}
