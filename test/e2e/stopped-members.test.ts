/** Operators stop PostgreSQL on real members while clients write: nothing is lost, no commit waits, and it stays stopped. */
import { expect } from "bun:test";
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../support/cluster-life.ts";

async function asked(life: ClusterLife, member: LocalMember, ...args: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await life.ask(member, ...args);
  expect({ exitCode, stderr: exitCode === 0 ? "" : stderr }).toEqual({ exitCode: 0, stderr: "" });
  return stdout;
}

describeLife(
  "stopped members",
  () => makeCluster(3),
  (part) => {
    part("a standby stays stopped after a reboot, and comes back when it is started", async (life) => {
      await life.bringUp("stops");
      await life.startWriting();
      const [standby, other] = await life.standbys();
      if (standby === undefined || other === undefined) throw new Error("there are two standbys");
      const said = await asked(life, other, "member", "stop", standby.name, "--reason", "new disk");
      expect(said).toBe(`PostgreSQL on ${standby.name} is stopped.\n`);
      expect(life.cluster.postmasterPid(standby)).toBeNull();
      await life.untilWritesGoOn();
      await life.cluster.killEverything(standby);
      await life.cluster.start(standby);
      const { warnings } = await life.seen("it is back, and still stopped", ({ members }) =>
        members.some(({ name, reason }) => name === standby.name && reason === "stopped-by-operator"),
      );
      expect(warnings.find(({ code }) => code === "member-stopped")?.text).toContain("new disk");
      expect(life.cluster.postmasterPid(standby)).toBeNull();
      const refused = await life.ask(other, "member", "stop", other.name);
      expect(refused.exitCode).toBe(3);
      expect(refused.stderr).toContain("commits would wait");
      await asked(life, other, "member", "start", standby.name);
      await life.untilWhole();
      await life.expectNothingLost();
    });
  },
);
