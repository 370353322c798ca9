/** A former `async` primary that only a clone can bring back has commits that nobody else has. */
import { expect, test } from "bun:test";
import { LSN_ZERO } from "../../../src/base/lsn.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { CLUSTER_ID, epoch, PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

test("a clone keeps the WAL of the timeline that it replaces, and gets an id of its own", async () => {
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
      fork: { timeline, lsn: LSN_ZERO },
      formerDataId: "noted",
    });
    const [fork] = await m2.forks();
    expect(fork?.transactions.map((each) => each.transactionId)).toContain(transactionId);
    expect(promises.formerDataIds).toEqual([before.promises.dataId ?? "", "noted"]);
    expect(promises.formerDataIds).not.toContain(promises.dataId);
  } finally {
    await farm.remove();
  }
});
