/** A loss must be accepted, and a standby outside the rule has the last commit. The printed commands keep that commit (F36). */

import { expect } from "bun:test";
import { appendFileSync } from "node:fs";
import type { FailoverDocument } from "../../../src/api/failover/failover-documents.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";

/** Four with PostgreSQL and a witness, so that a majority is left without the two that will die. */
function makeClusterWithOutsider() {
  const cluster = makeCluster(5);
  appendFileSync(cluster.member("m4").configPath, "\n[tags]\nno-sync = true\nno-failover = true\n");
  appendFileSync(cluster.member("m5").configPath, "\n[tags]\nwitness = true\n");
  return cluster;
}

describeLife(
  "the primary is lost with the standby that confirmed its last commit",
  makeClusterWithOutsider,
  (part) => {
    const onM3 = (life: ClusterLife, ...args: string[]) => life.ask(life.cluster.member("m3"), ...args);
    const explained = async (life: ClusterLife) =>
      JSON.parse((await onM3(life, "explain", "--output", "json")).stdout);
    const offerOf = async (life: ClusterLife) => (await explained(life)).lossOffer;
    let firstToken = "";

    part("the offer names the member that has more, with the command that admits it", async (life) => {
      await life.form();
      await life.cluster.initialize();
      const [m1, m2, m4] = [life.cluster.member("m1"), life.cluster.member("m2"), life.cluster.member("m4")];
      await life.seen("m2 and m3 confirm commits", ({ reign }) => `${reign?.cohort.standbys}` === "m2,m3");
      const sender = "SELECT pid FROM pg_stat_replication WHERE application_name LIKE '%m3'";
      process.kill(Number(await life.sql(m1, sender)), "SIGSTOP");
      await life.sql(m1, "CREATE TABLE kept AS SELECT 1 AS n");
      await life.until(
        "m4 has the commit",
        async () => (await life.sql(m4, "SELECT to_regclass('kept')")) === "kept",
      );
      await Promise.all([life.cluster.killEverything(m1), life.cluster.killEverything(m2)]);
      await life.until("m4 is compared", async () => (await offerOf(life))?.alternatives[0]?.wal === "more");
      const { lossOffer: offer, ...held } = await explained(life);
      expect(held).toMatchObject({ outcome: "held", reason: "waiting-for-pledges" });
      expect(held.wayOut).toContain("--accept-loss");
      expect(offer.member).toBe("m3");
      firstToken = offer.token;
      for (const command of [["explain"], ["failover", "--accept-loss"]]) {
        const { stdout, stderr } = await onM3(life, ...command);
        expect(stdout + stderr).toContain("'guacamole member set m4 --failover yes'");
      }
    });

    part("once it is admitted, the other member cannot be chosen, not even with its token", async (life) => {
      expect(await onM3(life, "member", "set", "m4", "--failover", "yes")).toMatchObject({ exitCode: 0 });
      const { member, token } = await offerOf(life);
      expect(member).toBe("m4");
      for (const args of [
        ["--accept-loss", firstToken],
        ["m3", "--accept-loss", token],
        ["m3", "--accept-loss"],
      ]) {
        const { exitCode, stderr } = await onM3(life, "failover", ...args);
        expect([exitCode === 0, stderr]).toEqual([false, expect.stringContaining("would lose more than m4")]);
      }
    });

    part("nobody is promoted without a token, or with a wrong one", async (life) => {
      const { token } = await offerOf(life);
      const wrong = token.replace(/.$/, token.endsWith("0") ? "1" : "0");
      for (const args of [[], [wrong]])
        expect((await onM3(life, "failover", "--accept-loss", ...args)).exitCode).not.toBe(0);
      expect((await life.now()).reign).toMatchObject({ epoch: 1 });
    });

    part("it is promoted by its name, and the commit reaches the other member", async (life) => {
      const { token } = await offerOf(life);
      expect(await onM3(life, "failover", "m4", "--accept-loss", token)).toMatchObject({ exitCode: 0 });
      await life.seen("m4 takes writes", ({ reign, isWritable }) => reign?.primary === "m4" && isWritable);
      const m3 = life.cluster.member("m3");
      await life.until(
        "m3 has the commit",
        async () => (await life.sql(m3, "SELECT to_regclass('kept')")) === "kept",
      );
    });

    part("the lost members rejoin, and the history shows the accepted loss", async (life) => {
      for (const name of ["m1", "m2"]) await life.cluster.start(life.cluster.member(name));
      const { reign } = await life.seen(
        "all have come back",
        ({ isWritable, members }) =>
          isWritable &&
          members.filter(({ role, state }) => role === "standby" && state === "streaming").length === 3,
      );
      expect(reign).toMatchObject({ primary: "m4", epoch: 2 });
      const [newest]: FailoverDocument[] = JSON.parse(
        (await onM3(life, "history", "--output", "json")).stdout,
      );
      expect(newest).toMatchObject({ from: "m1", to: "m4", loss: expect.any(String) });
    });
  },
);
