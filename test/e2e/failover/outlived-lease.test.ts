/** A host that lost member and supervisor, and where nobody starts them again: nothing ends PostgreSQL when its lease is over. */

import { expect } from "bun:test";
import type { ExplanationDocument } from "../../../src/api/failover/failover-documents.ts";
import { describeLife, makeCluster } from "../../support/cluster-life.ts";
import { wording } from "../../support/wording/wording.ts";

describeLife(
  "a primary that runs after its lease has ended",
  () => makeCluster(3),
  (part) => {
    part("keeps any other member from promotion, even on request, and is reported", async (life) => {
      await life.bringUp();
      const primary = await life.primary();
      await primary.api.patch("/v1/topology", { durability: { mode: "async", maxLagBytes: 16_777_216 } });
      await life.seen("it acknowledges alone", ({ reign }) => reign?.cohort.k === 0);
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("a standby");
      await life.cluster.killMemberProcess(primary);
      const supervisor = life.cluster.supervisorPid(primary);
      if (supervisor === null) throw new Error("there is no supervisor");
      process.kill(supervisor, "SIGKILL");

      const explained = async () => {
        const { stdout } = await life.ask(standby, "explain", "--output", "json");
        return JSON.parse(stdout) as ExplanationDocument;
      };
      await life.until(
        "its lease is over",
        async () => (await explained()).leader?.reason === "primary-outlives-lease",
      );
      expect((await explained()).leader?.wayOut).toContain(wording("stop-old-primary"));
      const refused = await life.ask(standby, "failover");
      expect(refused.exitCode).not.toBe(0);
      expect(refused.stderr).toContain(wording("still-runs"));
      expect((await life.now()).reign).toMatchObject({ epoch: 1, primary: primary.name });
    });

    part("is followed by another primary as soon as somebody ends it", async (life) => {
      const { reign } = await life.now();
      const primary = life.cluster.member(reign?.primary ?? "");
      life.cluster.killPostmaster(primary);
      await life.seen("another takes writes", (seen) => seen.isWritable && seen.reign?.epoch === 2);
      expect((await life.now()).reign?.primary).not.toBe(primary.name);
    });
  },
);
