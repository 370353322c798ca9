/** An operator turns the module that holds cancel requests off and on, and the history tells the failovers apart. */
import { expect } from "bun:test";
import { CANCEL_RISK } from "../../../src/api/failover/cancel-hold-texts.ts";
import type { HostFinding } from "../../../src/cli/members/host-finding.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { guacamole } from "../../support/tested-binary.ts";

/** Loses the primary's host, and returns what the history says of that failover. */
async function loseThePrimary(life: ClusterLife, number: number): Promise<string> {
  const primary = await life.primary();
  // A member that outlived its server for a moment could report where that server's WAL ends.
  life.cluster.freezeEverything(primary);
  await life.cluster.killEverything(primary);
  await life.successorOf(primary);
  await life.cluster.start(primary);
  await life.until("the old primary has rejoined", () => life.cluster.isWhole());
  return life.command("history", "show", String(number));
}

describeLife(
  "the setting holdCancels",
  () => makeCluster(3),
  (part) => {
    part("is on in a new cluster, whose failover loses nothing", async (life) => {
      await life.bringUp();
      const { configPath } = await life.primary();
      const { stdout } = await guacamole("doctor", "--config", configPath, "--output", "json");
      const findings: HostFinding[] = JSON.parse(stdout);
      expect(findings.find(({ detail }) => detail.includes("cancel requests"))?.state).toBe("good");
      expect(await loseThePrimary(life, 1)).toMatch(/No acknowledged commit/);
    });

    part("turned off, needs a restart, and a failover may then lose cancelled commits", async (life) => {
      expect(await life.command("topology", "set", "--hold-cancels", "no")).toContain(CANCEL_RISK);
      await life.command("restart", "--pending-only", "--strategy", "in-place", "--yes");
      await life.seen("no server has it", ({ members }) =>
        members.every((each) => each.holdsCancels === false),
      );
      expect(await loseThePrimary(life, await nextNumber(life))).toContain("member forks");
    });

    part("turned on again, is warned of until the restart that the warning names", async (life) => {
      await life.command("topology", "set", "--hold-cancels", "yes");
      await life.seen("the warning", ({ warnings }) =>
        warnings.some(({ code }) => code === "cancels-unheld"),
      );
      await life.command("restart", "--pending-only", "--yes");
      await life.untilNoWarning(/cancels-unheld/);
      expect(await life.command("history", "show", String((await nextNumber(life)) - 1))).not.toContain(
        "member forks",
      );
    });
  },
);

async function nextNumber(life: ClusterLife): Promise<number> {
  return JSON.parse(await life.command("history", "list", "--output", "json")).length + 1;
}
