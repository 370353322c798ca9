/** Two servers that are promoted at the same place have timelines of the same number and beginning. */
import { expect, test } from "bun:test";
import { CLUSTER_ID, epoch, PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

test.each(postgresMajors().slice(-1))(
  "a clone reports its source's mark, and not its own of before",
  async (installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const [one, other] = [await farm.addPrimary("a1"), await farm.addPrimary("b1")];
      const [theirs, own] = [await one.look(), await other.look()];
      expect(own.ancestors).toEqual(theirs.ancestors);
      expect(own.timelineMark).not.toBe(theirs.timelineMark);
      one.sql("CREATE ROLE guacamole_replicator LOGIN REPLICATION");
      const reign = { epoch: epoch(2), timelines: [] };
      await other.ask({ kind: "stop", mode: "fast", deadlineMs: 60_000 });
      await other.ask({
        kind: "clone",
        clusterId: CLUSTER_ID,
        ...reign,
        source: one.upstream,
        replace: "another history",
      });
      await other.ask({ kind: "configure", ...reign, settings: other.settings({ upstream: one.upstream }) });
      await other.ask({ kind: "start", epoch: reign.epoch });
      await other.isStreaming();
      // The clone may lack the timeline's first segment, and then it has no mark.
      expect([theirs.timelineMark, undefined]).toContain((await other.look()).timelineMark);
    } finally {
      await farm.remove();
    }
  },
);
