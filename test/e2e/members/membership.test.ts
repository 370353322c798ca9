/** Members come, go, move, are replaced, and vote, while clients write. */

import { expect } from "bun:test";
import { join } from "node:path";
import type { ConsensusDocument } from "../../../src/api/members/consensus-documents.ts";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, movePeerPort } from "../../support/cluster-life.ts";
import { replaceMachine } from "../../support/hosts/new-machine.ts";
import { guacamole } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const EXIT_REMOVED = 77;

/** The group is as wanted, and no change of it is under way. */
async function untilGroup(
  life: ClusterLife,
  voters: readonly string[],
  learners: readonly string[],
): Promise<void> {
  await life.until(`${voters.join(", ")} vote, and ${learners.join(", ") || "nobody"} learns`, async () => {
    const seen = await life.cluster.statusFromAnyMember();
    if (seen?.raft.leader == null) return false;
    const { group, isChanging } = await consensusOf(life.cluster.member(seen.raft.leader));
    const isSame = (a: readonly string[], b: readonly string[]) =>
      [...a].sort().join() === [...b].sort().join();
    return !isChanging && isSame(group.voters, voters) && isSame(group.learners, learners);
  });
}

function consensusOf(member: LocalMember): Promise<ConsensusDocument> {
  return member.api.get<ConsensusDocument>("/v1/consensus");
}

async function joinAlso(life: ClusterLife, member: LocalMember): Promise<void> {
  await life.cluster.start(member);
  await life.cluster.join(member, life.cluster.member("m1"));
}

/** `guacamole member …`, asked of a member that stays. */
async function membership(
  life: ClusterLife,
  asked: LocalMember,
  ...args: readonly string[]
): Promise<string> {
  const { exitCode, stdout, stderr } = await life.ask(asked, "member", ...args);
  expect({ exitCode, stderr: exitCode === 0 ? "" : stderr }).toEqual({ exitCode: 0, stderr: "" });
  return stdout;
}

/** It was told, has stopped its PostgreSQL, and has ended by itself. */
async function expectRetired(life: ClusterLife, member: LocalMember): Promise<void> {
  const exitCode = await member.process?.exited;
  expect(exitCode).toBe(EXIT_REMOVED);
  expect(life.cluster.postmasterPid(member)).toBeNull();
  member.process = null;
}

function names({ members }: ClusterDocument): readonly string[] {
  return members.map(({ name }) => name);
}

/** Another member leads than the primary: where it leads, it hands over. */
async function leaderBesideNobody(life: ClusterLife): Promise<LocalMember> {
  const seen = await life.seen(
    "the leader is not beside the primary",
    ({ raft, reign }) => raft.leader !== null && raft.leader !== reign?.primary,
  );
  return life.cluster.member(seen.raft.leader ?? "");
}

describeLife(
  "members that join and leave while clients write",
  () => makeCluster(5),
  (part) => {
    part(
      "three become five: each new one is a learner first, and the number of voters stays odd",
      async (life) => {
        const [m1, m2, m3, m4, m5] = life.cluster.members as readonly [
          LocalMember,
          LocalMember,
          LocalMember,
          LocalMember,
          LocalMember,
        ];
        await life.cluster.start(m1);
        await m1.api.post("/v1/form", { name: "members" });
        await life.seen("the first member leads", ({ raft }) => raft.leader === "m1");
        await joinAlso(life, m2);
        await untilGroup(life, ["m1"], ["m2"]);
        await joinAlso(life, m3);
        await untilGroup(life, ["m1", "m2", "m3"], []);
        await life.cluster.initialize();
        await life.untilWhole();
        await life.startWriting();
        await joinAlso(life, m4);
        await untilGroup(life, ["m1", "m2", "m3"], ["m4"]);
        await joinAlso(life, m5);
        await untilGroup(life, ["m1", "m2", "m3", "m4", "m5"], []);
        await life.seen("five members", (seen) => names(seen).length === 5);
        await life.untilWhole();
        await life.expectNothingLost();
      },
    );

    part("a member's vote is removed and restored on request", async (life) => {
      const m1 = life.cluster.member("m1");
      await membership(life, m1, "demote-voter", "m5");
      const { raft } = await life.seen("three vote", (seen) => seen.raft.voters.length === 3);
      expect(raft.learners).toContain("m5");
      await membership(life, m1, "promote-voter", "m5");
      await untilGroup(life, ["m1", "m2", "m3", "m4", "m5"], []);
      await membership(life, m1, "set", "m5", "--voting", "auto", "--failover-priority", "3");
    });

    part("a member whose host has another address reports it, and is reached there", async (life) => {
      const leader = await leaderBesideNobody(life);
      const moved = (await life.standbys()).find((each) => each !== leader && each.name !== "m1");
      if (moved === undefined) throw new Error("a standby that does not lead");
      await life.cluster.killMemberProcess(moved);
      const port = movePeerPort(moved);
      await life.cluster.start(moved);
      await life.until("the leader reaches it at its new address", async () => {
        const { members } = await leader.api.get<ClusterDocument>("/v1/cluster");
        const seen = members.find(({ name }) => name === moved.name);
        return seen?.peerAddress.endsWith(`:${port}`) === true && seen.isConnected === true;
      });
      await life.untilWhole();
      await life.expectNothingLost();
    });

    // The usual move is in test/manual.
    part(
      "all hosts get new addresses, also one that was away when another machine was replaced",
      async (life) => {
        const primary = await life.primary();
        const [away, lost] = life.cluster.members.filter((member) => member !== primary);
        if (away === undefined || lost === undefined) throw new Error("two standbys");
        await life.cluster.killEverything(away);
        await replaceMachine(life, lost, primary);
        await life.seen("the former machine is forgotten", ({ members }) => members.length === 5);

        const moved = life.cluster.members.map(
          (member) => `${member.name}=127.0.0.1:${movePeerPort(member)}`,
        );
        await tellAll(life, moved);
        await life.untilWhole();
        await life.untilWritesGoOn();
        await life.expectNothingLost();
      },
    );

    part(
      "a standby is removed: from the cohort and from the Raft group, then it is stopped and told so",
      async (life) => {
        const leader = await leaderBesideNobody(life);
        const standby = (await life.standbys()).find((each) => each !== leader && each.name !== "m1");
        if (standby === undefined) throw new Error("a standby that does not lead");
        await membership(life, leader, "remove", standby.name);
        await expectRetired(life, standby);
        await life.untilWhole();
        await life.untilWritesGoOn();
        expect(names(await life.now())).not.toContain(standby.name);
        // Started again, it says why it takes no part.
        await expect(life.cluster.start(standby)).rejects.toThrow(wording("was-removed-from-its-cluster"));
        await life.expectNothingLost();
      },
    );

    part("the leader is removed: it transfers the leadership first", async (life) => {
      const leader = await leaderBesideNobody(life);
      await membership(life, await life.primary(), "remove", leader.name);
      await expectRetired(life, leader);
      await life.untilWhole();
      await life.untilWritesGoOn();
      expect(names(await life.now())).toHaveLength(3);
      await untilGroup(life, [...names(await life.now())], []);
      await life.expectNothingLost();
    });

    part("the primary cannot be removed", async (life) => {
      const primary = await life.primary();
      const refused = await life.ask(primary, "member", "remove", primary.name);
      expect(refused.exitCode).toBe(3);
      expect(refused.stderr).toContain("guacamole switchover");
    });

    part("a wiped member is replaced: the new one has its name and a new id", async (life) => {
      const primary = await life.primary();
      const lost = (await membersOf(life)).find((each) => each !== primary);
      if (lost === undefined) throw new Error("a standby");
      const before = (await life.now()).members.find(({ name }) => name === lost.name)?.id;
      await replaceMachine(life, lost, primary);
      await life.seen("the old one is gone", (seen) => names(seen).length === 3);
      const after = (await life.untilWhole()).members.find(({ name }) => name === lost.name)?.id;
      expect(after).not.toBe(before);
      await untilGroup(life, [...names(await life.now())], []);
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });

    part("the new member counts like the others: the primary dies, and nothing is lost", async (life) => {
      const primary = await life.primary();
      await life.cluster.killEverything(primary);
      await life.successorOf(primary);
      await life.untilWritesGoOn();
      await life.cluster.start(primary);
      await life.untilWhole();
      await life.expectNothingLost();
    });
  },
);

/** The machines of those who are members now. */
async function membersOf(life: ClusterLife): Promise<readonly LocalMember[]> {
  const present = names(await life.now());
  return life.cluster.members.filter(({ name }) => present.includes(name));
}

/** The same line on every host, while guacamole is stopped there. Then all know where each one is. */
async function tellAll(life: ClusterLife, moved: readonly string[]): Promise<void> {
  const { members } = life.cluster;
  await Promise.all(members.map((member) => life.cluster.killMemberProcess(member)));
  for (const { directory } of members) {
    const dataDir = join(directory, "member");
    const told = await guacamole("recover", "set-address", ...moved, "--data-dir", dataDir);
    expect(told).toMatchObject({ exitCode: 0 });
  }
  await Promise.all(members.map((member) => life.cluster.start(member)));
  await life.seen("each member is known by its new address", ({ members: seen }) =>
    moved.every((each) => seen.some(({ name, peerAddress }) => each === `${name}=${peerAddress}`)),
  );
}
