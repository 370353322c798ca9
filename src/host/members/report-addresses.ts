import { hasAddresses, proposeMove } from "../../agent/members/address-loop.ts";
import type { Proposer } from "../../agent/own-member.ts";
import type { MemberId } from "../../base/ids.ts";
import type { MemberAddresses } from "../../cluster/member.ts";
import { memberById } from "../../cluster/state.ts";
import { parseHostPort } from "../../config/host-port.ts";

/** Answers `REPORT_METHOD`. A member can report only itself. @throws {Error} if it was not possible. */
export async function reportFor(self: Proposer, from: MemberId, payload: unknown): Promise<null> {
  const addresses = parseAddresses(payload);
  if (addresses === null) throw new Error("the report contains no addresses");
  const { raft, state } = self.consensus;
  if (raft.leaderId === null) throw new Error("this member has no Raft leader either");
  const member = memberById(state, from);
  // The leader may be unable to connect all the same, and is not told again each second.
  if (member !== undefined && hasAddresses(member, addresses)) return null;
  await proposeMove(self, from, addresses);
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
