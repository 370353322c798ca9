/** Failovers behind poolers: new work waits and goes on by itself, and no failover waits for a pooler. */

import { afterAll, expect } from "bun:test";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { OpenSession } from "../../support/pooler/open-session.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { bringUpPooled, makePooledCluster, untilPooled } from "../../support/pooler/pooled-life.ts";
import { NodeLoad } from "../../support/pooler/pooled-load.ts";
import { wording } from "../../support/wording/wording.ts";

const refusal = NamespaceNetwork.refusal() ?? whyNoPgBouncer();
const network = refusal === null ? new NamespaceNetwork(3) : null;
afterAll(() => network?.remove());

const WRITE = "INSERT INTO pooled (note) VALUES ('by hand') RETURNING note";

/** Under load, with an idle client, one that sends in the pause, and one whose transaction runs. */
async function failOver(life: ClusterLife, harm: () => Promise<void>): Promise<void> {
  const [primary, standbys] = [await life.primary(), await life.standbys()];
  const [standby] = standbys;
  if (standby === undefined) throw new Error("no standby");
  const load = await NodeLoad.start(life, standbys, { writers: 4, readers: 0, restMs: 100 });
  const [idle, waiting, running] = [0, 1, 2].map(() => new OpenSession(standby));
  if (idle === undefined || waiting === undefined || running === undefined) throw new Error("no sessions");
  await Promise.all([idle.ask("SELECT 1"), waiting.ask("SELECT 1"), running.begin()]);
  const pauses = () => life.countEvents(standby, "supervisor.pooler.paused");
  const before = pauses();

  await harm();
  await life.until("the pooler has paused", async () => pauses() > before);
  const answer = await waiting.ask(WRITE);
  await life.successorOf(primary);
  await life.until("the running transaction is cut off", async () => running.hasEnded);
  await load.untilRowsArrive();

  expect([answer, await idle.ask(WRITE)]).toEqual(["by hand", "by hand"]);
  expect([idle.hasEnded, waiting.hasEnded]).toEqual([false, false]);
  const { lost, errors, longestWaitMs } = await load.stop();
  expect(lost).toEqual([]);
  if (process.env["SHOW"] === "1") process.stdout.write(`${[longestWaitMs, ...errors].join("\n")}\n`);
  await Promise.all([idle.end(), waiting.end(), running.end()]);
}

describeLife(
  "failovers behind poolers",
  () => makePooledCluster(3, network?.hosts),
  (part) => {
    part("the postmaster is killed", async (life) => {
      await bringUpPooled(life);
      const primary = await life.primary();
      await failOver(life, async () => life.cluster.killPostmaster(primary));
      await life.untilWhole();
      await untilPooled(life);
    });

    part("the primary's host is unplugged, and comes back", async (life) => {
      const host = network?.hosts[life.cluster.members.indexOf(await life.primary())];
      if (host === undefined) throw new Error("no host");
      await failOver(life, async () => network?.unplug(host));
      network?.plug(host);
      await life.untilWhole();
      await untilPooled(life);
    });

    part("the readers' standby is unplugged: what hangs there is cut off", async (life) => {
      const primary = await life.primary();
      const reader = new OpenSession(primary, "orders_ro");
      const address = await reader.begin().then(() => reader.ask("SELECT host(inet_server_addr())"));
      const host = network?.hosts.find((each) => each.address === address);
      if (host === undefined) throw new Error(`no host has ${address}`);
      network?.unplug(host);
      const cuts = () => life.countEvents(primary, wording("their-server-does-not-answer"));
      const before = cuts();
      expect(await reader.ask("SELECT 1")).toContain("Error");
      await life.until("the supervisor has said why", async () => cuts() > before);
      await reader.end();
      await untilPooled(life, [primary]);
      network?.plug(host);
      await life.untilWhole();
      await untilPooled(life);
    });

    part("frozen poolers hold up neither a failover nor a switchover, and are replaced", async (life) => {
      const frozen = life.cluster.members.map((member) => life.cluster.poolerPid(member) ?? Number.NaN);
      for (const pid of frozen) process.kill(pid, "SIGSTOP");
      const primary = await life.primary();
      life.cluster.killPostmaster(primary);
      await life.successorOf(primary);
      await life.untilWhole();
      await life.command("switchover", "--yes");
      await life.until("they are replaced", async () =>
        life.cluster.members.every((member) => !frozen.includes(life.cluster.poolerPid(member) ?? 0)),
      );
      await untilPooled(life);
    });
  },
  refusal,
);
