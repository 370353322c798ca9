/**
 * Reports this host's new addresses to the cluster, which others use to find the member. After a move it still reaches the others, and
 * they answer over its own connection. If the leader has moved too, neither finds the other: then somebody in between reports for it.
 */

import type { MemberId } from "../../base/ids.ts";
import { isUnderstoodByAll } from "../../cluster/feature-level.ts";
import type { MemberAddresses } from "../../cluster/member.ts";
import { memberById, memberName } from "../../cluster/state.ts";
import { type OwnMember, type Proposer, propose } from "../own-member.ts";
import type { SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

/** A proposal that a change of the leader swallowed is made again: it says the same. */
const DEADLINE_MS = 3_000;
const RETRY_MS = 1_000;

/** Asks another member to report the caller's addresses. */
export const REPORT_METHOD = "report-addresses";

/** A report of this host from before a second move can be agreed late, and is then corrected. But two copies of a host must not go on for ever. */
const REPORTS_MAX = 5;

/**
 * Reports the addresses whenever the cluster has others, a few times per start of the process.
 *
 * @param named gives this host's addresses, from those that the cluster has.
 */
export function addressLoop(self: OwnMember, named: (known: MemberAddresses) => MemberAddresses): SideLoop {
  const { selfId: memberId, consensus, log } = self;
  let reports = 0;
  const due = (): MemberAddresses | null => {
    const member = memberById(consensus.state, memberId);
    if (reports === REPORTS_MAX || member === undefined) return null;
    const addresses = named(member);
    return !hasAddresses(member, addresses) && isUnderstoodByAll(consensus.state, moveOf(memberId, addresses))
      ? addresses
      : null;
  };
  const turn = async (): Promise<Pause> => {
    const addresses = due();
    if (addresses === null) return { until: () => due() !== null };
    if (consensus.raft.leaderId === null) {
      // Whoever can be reached and has a leader reports them. Others refuse, and are asked again later.
      await Promise.allSettled([consensus.call(null, REPORT_METHOD, addresses, DEADLINE_MS)]);
      return RETRY_MS;
    }
    await proposeMove(self, memberId, addresses);
    reports += 1;
    log.info("member.moved", { ...addresses });
    return 0;
  };
  return { name: "addresses", retryMs: RETRY_MS, atStop: "leave", turn };
}

/** Tries once to have the addresses agreed, in the name of that member. @throws {Error} if they were not. */
export async function proposeMove(self: Proposer, id: MemberId, addresses: MemberAddresses): Promise<void> {
  const { kind } = await propose(
    self,
    moveOf(id, addresses),
    DEADLINE_MS,
    memberName(self.consensus.state, id),
  );
  if (kind !== "applied") throw new Error(`the Raft leader did not record this member's addresses: ${kind}`);
}

function moveOf(memberId: MemberId, addresses: MemberAddresses) {
  return { kind: "move-member", memberId, addresses } as const;
}

/** Whether the cluster knows the member by these addresses. */
export function hasAddresses(member: MemberAddresses, addresses: MemberAddresses): boolean {
  return (
    member.apiAddress === addresses.apiAddress &&
    member.peerAddress === addresses.peerAddress &&
    member.postgresAddress === addresses.postgresAddress
  );
}
