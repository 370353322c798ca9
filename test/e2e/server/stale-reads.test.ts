/** A primary that can no longer know that it is one answers nothing, where its owner asked for that. */

import { expect } from "bun:test";

import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";

describeLife(
  "three members that refuse stale reads",
  () => makeCluster(3),
  (part) => {
    part("accept reads and writes as usual, and continue when the leader dies", async (life) => {
      await life.bringUp("orders");
      await life.startWriting();
      const primary = await life.primary();
      await primary.api.patch("/v1/topology", {
        durability: { mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "block", staleReads: "refuse" },
      });
      await life.untilWritesGoOn();
      const { raft } = await life.seen("a standby leads", (seen) => seen.raft.leader !== primary.name);
      await life.cluster.killMemberProcess(life.cluster.member(raft.leader ?? ""));
      await life.seen("another leads", (seen) => seen.raft.leader !== raft.leader && seen.isWritable);
      await life.untilWritesGoOn();
      expect(await life.now()).toMatchObject({ failoverCount: 0 });
      await life.cluster.start(life.cluster.member(raft.leader ?? ""));
      await life.untilWhole();
    });

    part("answer no reads on a primary that is cut off from the majority", async (life) => {
      const primary = await life.primary();
      const others = await life.standbys();
      expect(await canRead(life, primary)).toBe(true);
      for (const other of others) await life.cluster.killMemberProcess(other);
      await life.until("the primary has ended", async () => !(await canRead(life, primary)));
      for (const other of others) await life.cluster.start(other);
      await life.untilWritesGoOn();
      await life.untilWhole();
      await life.expectNothingLost();
    });

    part("fail over once the old primary has ended", async (life) => {
      const primary = await life.primary();
      await life.cluster.killEverything(primary);
      const after = await life.seen(
        "another reigns",
        (seen) => seen.isWritable && seen.reign?.primary !== primary.name,
      );
      expect(after.failoverCount).toBeGreaterThan(0);
      await life.untilWritesGoOn();
      await life.cluster.start(primary);
      await life.untilWhole();
      await life.expectNothingLost();
    });
  },
);

async function canRead(life: ClusterLife, member: LocalMember): Promise<boolean> {
  return (await life.sql(member, "select 1")) === "1";
}
