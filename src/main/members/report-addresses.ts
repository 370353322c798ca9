/**
 * Reports this host's new addresses to the cluster, which others use to find the member. After a move it still reaches the others, and
 * they answer over its own connection. If the leader has moved too, neither finds the other: then somebody in between reports for it.
 */
import type { Clock } from "../../base/clock.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import type { Consensus, ProposeResult } from "../../cluster/consensus.ts";
import { isUnderstoodByAll } from "../../cluster/feature-level.ts";
import type { MemberAddresses } from "../../cluster/member.ts";
import { memberById, memberName } from "../../cluster/state.ts";
import { parseHostPort } from "../config/host-port.ts";

/** A proposal that a change of the leader swallowed is made again: it says the same. */
const DEADLINE_MS = 3_000;
const RETRY_MS = 1_000;

/** Asks another member to report the caller's addresses. */
export const REPORT_METHOD = "report-addresses";

interface Proposing {
  readonly consensus: Consensus;
  readonly clock: Clock;
  readonly newId: () => string;
}

interface Reporting extends Proposing {
  readonly memberId: MemberId;
  /** By this host's file. Other addresses stay as they are. */
  readonly named: Partial<MemberAddresses>;
  readonly log: Log;
}

/** A report of this host from before a second move can be agreed late, and is then corrected. But two copies of a host must not go on for ever. */
const REPORTS_MAX = 5;

/** Reports the addresses whenever the cluster has others, a few times per start of the process. */
export function reportAddresses({ memberId, named, log, ...proposing }: Reporting): void {
  const { consensus, clock } = proposing;
  let reports = 0;
  let isReporting = false;
  const report = async (): Promise<void> => {
    const member = memberById(consensus.state, memberId);
    if (reports === REPORTS_MAX || isReporting || member === undefined) return;
    const { apiAddress, peerAddress, postgresAddress } = { ...member, ...named };
    const addresses = { apiAddress, peerAddress, postgresAddress };
    if (hasAddresses(member, addresses)) return;
    if (!isUnderstoodByAll(consensus.state, moveOf(memberId, addresses))) return;
    isReporting = true;
    try {
      const isLed = consensus.raft.leaderId !== null;
      const kind = isLed ? await propose(proposing, memberId, addresses) : "not-led";
      if (kind === "applied") {
        reports += 1;
        log.info("member.moved", { ...addresses });
      } else if (isLed) log.warn("member.not-moved", { ...addresses, why: kind });
      // Whoever can be reached and has a leader reports them. Others refuse, and are asked again later.
      else await Promise.allSettled([consensus.call(null, REPORT_METHOD, addresses, DEADLINE_MS)]);
      if (kind !== "applied") await clock.sleep(RETRY_MS);
    } finally {
      isReporting = false;
    }
    // Nothing else may change in a calm cluster.
    look();
  };
  const look = () =>
    void report().catch((error: unknown) => log.warn("member.not-moved", { ...named, why: String(error) }));
  consensus.onChange(look);
  look();
}

/** Answers `REPORT_METHOD`. A member can report only itself. @throws {Error} if it was not possible. */
export async function reportFor(proposing: Proposing, from: MemberId, payload: unknown): Promise<null> {
  const addresses = parseAddresses(payload);
  if (addresses === null) throw new Error("a report without addresses");
  const { raft, state } = proposing.consensus;
  if (raft.leaderId === null) throw new Error("this member has no leader either");
  const member = memberById(state, from);
  // The leader may be unable to connect all the same, and is not told again each second.
  if (member !== undefined && hasAddresses(member, addresses)) return null;
  const kind = await propose(proposing, from, addresses);
  if (kind !== "applied") throw new Error(`the leader did not take the addresses: ${kind}`);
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

async function propose(
  { consensus, clock, newId }: Proposing,
  memberId: MemberId,
  addresses: MemberAddresses,
): Promise<ProposeResult["kind"]> {
  const by = memberName(consensus.state, memberId);
  const command = { id: newId(), atMs: clock.wallMs(), by, change: moveOf(memberId, addresses) };
  return (await consensus.propose(command, DEADLINE_MS)).kind;
}

function moveOf(memberId: MemberId, addresses: MemberAddresses) {
  return { kind: "move-member", memberId, addresses } as const;
}

function hasAddresses(member: MemberAddresses, addresses: MemberAddresses): boolean {
  return (
    member.apiAddress === addresses.apiAddress &&
    member.peerAddress === addresses.peerAddress &&
    member.postgresAddress === addresses.postgresAddress
  );
}
