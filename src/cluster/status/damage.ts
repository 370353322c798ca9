/**
 * Records damaged pages that a member's PostgreSQL has counted (`pg_stat_database.checksum_failures`). A
 * crash or a reset of the statistics clears that counter but leaves the damage. So the cluster state retains
 * the finding until the data is replaced or an operator confirms the finding.
 */
import { type ApplyResult, accept, type ChangeOf, refuse, withMember } from "../applied.ts";
import {
  type ChecksumFailure,
  type Member,
  UPGRADED_DATA_ID_PREFIX,
  unconfirmedDamageOf,
} from "../member.ts";
import { type ClusterState, memberById } from "../state.ts";

/**
 * Compares the server's latest checksum failure with the member's record, and returns the command that
 * updates the record. Further failures do not change an unconfirmed record, so a damaged page that is read
 * all the time does not fill the Raft log.
 *
 * @param dataId identifies the data directory that the server runs on.
 * @returns null if the record is up to date.
 */
export function damageToRecord(
  { id: memberId, damage }: Member,
  dataId: string,
  failure: ChecksumFailure | null,
): ChangeOf<"note-damage"> | null {
  // A major upgrade gives the same files a new data ID.
  const isOfThisData =
    damage !== undefined && (damage.dataId === dataId || dataId.startsWith(UPGRADED_DATA_ID_PREFIX));
  const knownUntilMs = isOfThisData ? (damage.confirmedUntilMs ?? Number.POSITIVE_INFINITY) : 0;
  if (failure !== null && failure.atMs > knownUntilMs)
    return { kind: "note-damage", memberId, damage: { ...failure, dataId } };
  return damage === undefined || isOfThisData ? null : { kind: "note-damage", memberId, damage: null };
}

/** Replaces or removes a member's damage record. */
export function applyDamageRecord(
  state: ClusterState,
  { memberId, damage }: ChangeOf<"note-damage">,
): ApplyResult {
  const member = memberById(state, memberId);
  if (member === undefined) return refuse(state, "member-unknown");
  const { damage: _replaced, ...withoutDamage } = member;
  return accept(withMember(state, damage === null ? withoutDamage : { ...withoutDamage, damage }));
}

/**
 * Confirms the damage of every member, which clears the warnings. The records stay, because PostgreSQL still
 * counts the confirmed failures.
 */
export function withDamageConfirmed(state: ClusterState, atMs: number): ClusterState {
  return state.members.reduce((nextState, member) => {
    const damage = unconfirmedDamageOf(member);
    if (damage === null) return nextState;
    // The clock of the member's host may be ahead of the clock that has timed the confirmation.
    const confirmedUntilMs = Math.max(atMs, damage.atMs);
    return withMember(nextState, { ...member, damage: { ...damage, confirmedUntilMs } });
  }, state);
}
