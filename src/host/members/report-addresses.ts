import { hasAddresses, proposeNewAddresses } from "../../agent/members/address-loop.ts";
import type { Proposer } from "../../agent/this-member.ts";
import type { MemberId } from "../../base/ids.ts";
import type { MemberAddresses } from "../../cluster/member.ts";
import { memberById } from "../../cluster/state.ts";
import { parseHostPort } from "../../config/host-port.ts";

/**
 * Handles `REPORT_ADDRESSES_METHOD`: proposes the calling member's new addresses on its behalf. A member can report
 * only its own addresses.
 * @throws {Error} if they could not be recorded.
 */
export async function handleAddressReport(
  self: Proposer,
  callerId: MemberId,
  payload: unknown,
): Promise<null> {
  const addresses = parseAddresses(payload);
  if (addresses === null) throw new Error("the report contains no addresses");
  const { raft, state } = self.consensus;
  if (raft.leaderId === null) throw new Error("this member has no Raft leader either");
  const member = memberById(state, callerId);
  // The addresses are already recorded. The leader may still be unable to connect to the caller, and must not
  // get the same proposal every second.
  if (member !== undefined && hasAddresses(member, addresses)) return null;
  await proposeNewAddresses(self, callerId, addresses);
  return null;
}

function parseAddresses(payload: unknown): MemberAddresses | null {
  if (typeof payload !== "object" || payload === null) return null;
  const { apiAddress, peerAddress, postgresAddress } = payload as Record<string, unknown>;
  const isValid = (address: unknown): address is string =>
    typeof address === "string" && parseHostPort(address) !== null;
  if (!isValid(apiAddress) || !isValid(peerAddress) || !isValid(postgresAddress)) return null;
  return { apiAddress, peerAddress, postgresAddress };
}
