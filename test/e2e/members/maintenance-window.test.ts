/** The maintenance window on real members, with a writer all the time. SHOW says which value is in force. */
import { expect } from "bun:test";
import type { OperationDocument } from "../../../src/api/http/operation-document.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { regex, wording, wordingLike } from "../../support/wording/wording.ts";

const shown = (life: ClusterLife) =>
  Promise.all(life.cluster.members.map((member) => life.sql(member, "SHOW max_connections")));

async function restarts(life: ClusterLife): Promise<readonly OperationDocument[]> {
  const all = JSON.parse(await life.command("operation", "list", "--output", "json")) as OperationDocument[];
  return all.filter(({ kind }) => kind === "restart");
}

const missed = async (life: ClusterLife) =>
  (await life.now()).warnings.find(({ code }) => code === "window-missed")?.text ?? "";

describeLife(
  "a maintenance window",
  () => makeCluster(3),
  (part) => {
    part("restarts nothing while failover is paused, and warns when it has passed", async (life) => {
      await life.bringUp("window");
      await life.startWriting();
      await life.command("pause", "--reason", "network work");
      const before = await shown(life);
      const set = await life.command(
        "maintenance",
        "window",
        "set",
        "--schedule",
        "every 20s",
        "--duration",
        "15s",
      );
      expect(set).toContain(wording("maintenance-window-opens-at-for", "every 20s", "UTC", "15s"));
      expect(await life.command("config", "set", "max_connections=150")).toMatch(
        regex`${wording("maintenance-window")}|${wording("maintenance-window-is-open-until")}`,
      );
      await life.until("a window has passed", async () => (await missed(life)) !== "");
      expect(await missed(life)).toMatch(
        regex`${wording("describe-window-restart-is-pending-on", "m1, m2, m3")}, .* ${wording("although-maintenance-window", wording("unattended-automatic-failover-is-paused"))}`,
      );
      expect(await life.command("status")).toMatch(
        regex`${wordingLike("window-from-to", /\S+/, /\S+/)}|${wording("describe-window-maintenance-window-is-open-until")}`,
      );
      expect([await shown(life), await restarts(life)]).toEqual([before, []]);
    });

    part("brings the value into force by itself, and loses nothing", async (life) => {
      await life.command("resume");
      await life.until("a restart has succeeded", async () =>
        (await restarts(life)).some(({ status }) => status === "succeeded"),
      );
      expect(await shown(life)).toEqual(["150", "150", "150"]);
      const all = await restarts(life);
      expect(new Set(all.map(({ by }) => by))).toEqual(new Set(["maintenance window"]));
      // On a slow machine it takes several windows, and each begins one restart.
      const windows = all.map(({ startedAt }) => Math.floor(Date.parse(startedAt) / 20_000));
      expect(new Set(windows).size).toBe(all.length);
      await life.untilWhole();
      await life.untilWritesGoOn();
      await life.until("the warning has ended", async () => (await missed(life)) === "");
      expect(await life.now()).toMatchObject({ switchoverCount: 1, failoverCount: 0 });
      await life.expectNothingLost();
    });

    part("lowers a shared limit in place, and is then removed", async (life) => {
      await life.command("config", "set", "max_connections=120");
      await life.until("each server has the value", async () =>
        (await shown(life).catch(() => [""])).every((value) => value === "120"),
      );
      await life.untilWhole();
      await life.untilWritesGoOn();
      expect(await life.now()).toMatchObject({ switchoverCount: 1, failoverCount: 0 });
      await life.expectNothingLost();
      expect(await life.command("spec", "export")).toContain("restartPending: true");
      await life.command("maintenance", "window", "remove");
      expect(await life.command("spec", "export")).not.toContain("maintenance");
    });
  },
);
