/** A member with new addresses, and no way to the leader but through another member. */

import { expect, test } from "bun:test";
import { addressLoop, REPORT_ADDRESSES_METHOD } from "../../../src/agent/members/address-loop.ts";
import type { Command } from "../../../src/cluster/command.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import type { MemberAddresses } from "../../../src/cluster/member.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { handleAddressReport } from "../../../src/host/members/report-addresses.ts";
import { ownMember } from "../../support/own-member.ts";
import { clusterState, id, member } from "../../support/situation.ts";
import { wording } from "../../support/wording/wording.ts";

const MOVED: MemberAddresses = {
  apiAddress: "10.0.1.2:8008",
  peerAddress: "10.0.1.2:8009",
  postgresAddress: "10.0.1.2:5432",
};

interface Seen {
  readonly consensus: Consensus;
  readonly proposed: Command[];
}

function consensusOf(
  leaderId: string | null,
  call: Consensus["call"] = () => Promise.reject(new Error("nobody is called here")),
  state: ClusterState = clusterState({
    featureLevel: FEATURE_LEVEL,
    members: [member("m1"), member("m2"), member("m3")],
  }),
): Seen {
  const proposed: Command[] = [];
  const consensus: Partial<Consensus> = {
    state,
    raft: { leaderId } as Consensus["raft"],
    onChange: () => () => {},
    call,
    propose: (command) => {
      proposed.push(command);
      return Promise.resolve({ kind: "applied", outcome: { ok: true } });
    },
  };
  return { consensus: consensus as Consensus, proposed };
}

test("a member that finds no leader has its addresses reported by one that has one", async () => {
  const led = consensusOf(id("m3"));
  const reports: Promise<unknown>[] = [];
  const alone = consensusOf(null, (to, method, payload) => {
    expect(method).toBe(REPORT_ADDRESSES_METHOD);
    // Also one that it does not know yet.
    expect(to).toBeNull();
    const report = handleAddressReport(ownMember(led.consensus), id("m2"), payload);
    reports.push(report);
    return report;
  });
  await addressLoop({ ...ownMember(alone.consensus), selfId: id("m2") }, () => MOVED).iterate?.();
  await Promise.all(reports);
  expect(reports).toHaveLength(1);
  expect(alone.proposed).toEqual([]);
  expect(led.proposed.map(({ change }) => change)).toEqual([
    { kind: "move-member", memberId: id("m2"), addresses: MOVED },
  ]);
});

test("what the cluster knows already is not reported again", async () => {
  const state = clusterState({ members: [member("m1"), { ...member("m2"), ...MOVED }] });
  const { consensus, proposed } = consensusOf(id("m1"), undefined, state);
  await handleAddressReport(ownMember(consensus), id("m2"), MOVED);
  expect(proposed).toEqual([]);
});

test.each([
  ["without a leader", null, MOVED, wording("no-leader-either")],
  ["without addresses", id("m1"), { apiAddress: "10.0.1.2:8008" }, wording("without-addresses")],
  ["with what is no address", id("m1"), { ...MOVED, peerAddress: "10.0.1.2" }, wording("without-addresses")],
])("a report %s is refused", async (_, leaderId, payload, why) => {
  const { consensus, proposed } = consensusOf(leaderId);
  await expect(handleAddressReport(ownMember(consensus), id("m2"), payload)).rejects.toThrow(why);
  expect(proposed).toEqual([]);
});
