/** A former `async` primary that only a clone can bring back has commits that nobody else has. */
import { expect, test } from "bun:test";
import type { TimelineId } from "../../../src/base/ids.ts";
import { LSN_ZERO, type Lsn, type Position } from "../../../src/base/lsn.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { CLUSTER_ID, epoch, PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

const FORKS: readonly [string, (timeline: TimelineId) => Position][] = [
  ["of the timeline that it replaces", (timeline) => ({ timeline, lsn: LSN_ZERO })],
  [
    "after a timeline that the source left later",
    () => ({ timeline: 1 as TimelineId, lsn: (2 ** 32) as Lsn }),
  ],
];

test.each(FORKS)("a clone keeps the WAL %s, and gets an id of its own", async (_, forkOf) => {
  const [installation] = postgresMajors();
  if (installation === undefined) throw new Error("there is no PostgreSQL");
  const farm = await PostgresFarm.create(installation);
  try {
    const [m1, m2] = [await farm.addPrimary("m1"), await farm.addPrimary("m2")];
    await m1.probe.provision(WAIT_MS_MAX);
    const transactionId = Number(m2.sql("CREATE TABLE only_here (); SELECT txid_current()"));
    const { timeline } = await m2.probed("primary");
    const before = await m2.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });

    const { promises } = await m2.ask({
      kind: "clone",
      clusterId: CLUSTER_ID,
      epoch: epoch(2),
      timelines: [],
      source: m1.upstream,
      replace: "its timeline is another of that number",
      fork: forkOf(timeline),
      formerDataId: "noted",
    });
    const [fork] = await m2.forks();
    expect(fork?.transactions.filter((each) => each.transactionId === transactionId)).toHaveLength(1);
    expect(fork?.problem).toBeNull();
    expect(promises.formerDataIds).toEqual([before.promises.dataId ?? "", "noted"]);
    expect(promises.formerDataIds).not.toContain(promises.dataId);
  } finally {
    await farm.remove();
  }
});
