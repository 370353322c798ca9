/** A new cluster behind its poolers and HAProxy: a pause of 5 s ends no session, and a dead host is left. */

import { afterAll, expect } from "bun:test";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { OpenSession } from "../../support/pooler/open-session.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { bringUpPooled, makePooledCluster } from "../../support/pooler/pooled-life.ts";
import { HeldSession, HeldSessions, holdReader, WRITING } from "../../support/postgres/held-session.ts";
import { Haproxy, whyNoHaproxy } from "../../support/status/haproxy.ts";

const PAUSE_MS = 5_000;

const refusal = NamespaceNetwork.refusal() ?? whyNoPgBouncer() ?? whyNoHaproxy;
const network = refusal === null ? new NamespaceNetwork(3) : null;
let haproxy: Haproxy | null = null;
afterAll(() => {
  haproxy?.remove();
  network?.remove();
});

function setPlugged(life: ClusterLife, member: LocalMember, isPlugged: boolean): void {
  const host = network?.hosts[life.cluster.members.indexOf(member)];
  if (host === undefined) throw new Error("no host");
  if (isPlugged) network?.plug(host);
  else network?.unplug(host);
}

const PAUSES: Readonly<Record<string, (life: ClusterLife, member: LocalMember, isOn: boolean) => void>> = {
  "is frozen": ({ cluster }, member, isOn) =>
    isOn ? cluster.freezeEverything(member) : cluster.thawEverything(member),
  "is unplugged": (life, member, isOn) => setPlugged(life, member, !isOn),
  "has a stopped postmaster": ({ cluster }, member, isOn) =>
    process.kill(cluster.postmasterPid(member) ?? Number.NaN, isOn ? "SIGSTOP" : "SIGCONT"),
};

/** With a writer and a reader of each standby through HAProxy, and two open transactions in each pooler. */
async function bear(life: ClusterLife, what: string, pause: () => Promise<void>): Promise<void> {
  if (haproxy === null) throw new Error("HAProxy does not run");
  const { readPort, writePort } = haproxy;
  const sessions = [new HeldSession(writePort, WRITING)];
  for (const { name, host, postgresPort } of await life.standbys()) {
    const until = (condition: () => Promise<boolean>) => life.until(`a reader is on ${name}`, condition);
    sessions.push(await holdReader({ port: readPort, server: `${host.address}:${postgresPort}`, until }));
  }
  const held = new HeldSessions(
    sessions,
    (goal, condition) => life.until(goal, condition),
    () => haproxy?.said ?? "",
  );
  const pooled = life.cluster.members.flatMap((each) => [
    new OpenSession(each),
    new OpenSession(each, "orders_ro"),
  ]);
  try {
    const pids = await Promise.all(pooled.map((session) => session.begin()));
    await held.goOn("the start", 2);
    await pause();
    await held.goOn(what, 60);
    const answers = await Promise.all(pooled.map((session) => session.ask("SELECT pg_backend_pid()")));
    expect(answers).toEqual(pids.map(String));
    expect(haproxy.said).not.toContain("orders_pooled");
  } finally {
    await Promise.all([held.end(), ...pooled.map((session) => session.end())]);
  }
}

describeLife(
  "pauses behind poolers and HAProxy",
  () => makePooledCluster(3, network?.hosts),
  (part) => {
    part("the cluster serves", async (life) => {
      await bringUpPooled(life);
      await life.startWriting();
      haproxy = new Haproxy({
        directory: life.cluster.root,
        servers: life.cluster.members.map((member) => ({ ...member, address: member.host.address })),
        authority: await life.command("certificates", "ca"),
        hasPoolers: true,
      });
      await life.until("HAProxy knows who the standbys are", async () => haproxy?.knowsRoles === true);
    });

    for (const [what, set] of Object.entries(PAUSES)) {
      for (const role of ["standby", "primary"]) {
        part(`no session ends while the host of a ${role} ${what}`, async (life) => {
          const [member] = role === "primary" ? [await life.primary()] : await life.standbys();
          if (member === undefined) throw new Error("no standby");
          await bear(life, what, async () => {
            set(life, member, true);
            await Bun.sleep(PAUSE_MS);
            set(life, member, false);
          });
          await life.untilWhole();
        });
      }
    }

    part("a parameter is set while logins to the primary stand still", async (life) => {
      const primary = await life.primary();
      const postmaster = life.cluster.postmasterPid(primary) ?? Number.NaN;
      process.kill(postmaster, "SIGSTOP");
      const asked = life.ask(primary, "config", "set", "work_mem=7MB");
      await Bun.sleep(PAUSE_MS);
      process.kill(postmaster, "SIGCONT");
      expect(await asked).toMatchObject({ exitCode: 0 });
      await life.until("it is applied", async () => (await life.sql(primary, "SHOW work_mem")) === "7MB");
    });

    part("a dead primary's sessions are ended", async (life) => {
      const [primary, [standby]] = [await life.primary(), await life.standbys()];
      if (standby === undefined || haproxy === null) throw new Error("no standby");
      const [direct, pooled] = [new HeldSession(haproxy.writePort, WRITING), new OpenSession(standby)];
      await pooled.begin();
      await life.until("the writer is answered", async () => direct.answered > 0);
      setPlugged(life, primary, false);
      await life.successorOf(primary);
      await life.until("both have ended", async () => direct.problem !== null && pooled.hasEnded);
      await life.until("HAProxy leaves its pooler", async () =>
        (haproxy?.said ?? "").includes(`orders_pooled/${primary.name} is DOWN`),
      );
      await Promise.all([direct.end(), pooled.end()]);
      setPlugged(life, primary, true);
      await life.untilWhole();
    });
  },
  refusal,
);
