/** Real HAProxies of which one asks for held checks, and one does not. */
import { afterAll, expect } from "bun:test";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { HeldSession, HeldSessions, holdReader, READING } from "../../support/postgres/held-session.ts";
import { stopMember } from "../../support/releases/upgrade-steps.ts";
import { Haproxy, whyNoHaproxy } from "../../support/status/haproxy.ts";
import { endAll, endings, listen } from "../../support/status/imitated-hosts.ts";

/** The number of checks of one member without holds that a comparison waits for. */
const COMPARED_CHECKS = 60;
/** A check that HAProxy has timed at this length, and that got an answer, was held. */
const HELD_MS_MIN = 1_800;

afterAll(endAll);

/** Starts an HAProxy whose checks are counted on their way to the members. */
async function startHaproxy(life: ClusterLife, edit: (config: string) => string = (config) => config) {
  const { root, members } = life.cluster;
  const checks = new Map<LocalMember, number>();
  const relays = new Map<number, number>();
  for (const member of members) {
    const { port } = await listen("127.0.0.1", 0, (socket) => {
      checks.set(member, (checks.get(member) ?? 0) + 1);
      const api = connect(member.apiPort, "127.0.0.1").on("error", () => socket.destroy());
      socket
        .pipe(api)
        .pipe(socket)
        .on("close", () => api.destroy());
    });
    relays.set(member.apiPort, port);
  }
  const directory = mkdtempSync(join(root, "haproxy-"));
  const path = join(directory, "stats.sock");
  const haproxy = new Haproxy({
    directory,
    servers: members.map((member) => ({ ...member, address: member.host.address })),
    authority: await life.command("certificates", "ca"),
    edit: (config) =>
      edit(config).replaceAll(/(?<=(?:server .*:| port ))\d+/g, (port) =>
        String(relays.get(Number(port)) ?? port),
      ),
    more: `global\n  stats socket ${path}\n`,
  });
  endings.push(() => haproxy.remove());
  return Object.assign(haproxy, {
    checksOf: (member: LocalMember) => checks.get(member) ?? 0,
    /** Returns what HAProxy knows of its last completed check. */
    async lastCheck(backend: string, { name }: LocalMember) {
      const socket = connect(path);
      await once(socket, "connect");
      socket.write("show stat\n");
      const [fields = [], ...rows] = (await text(socket)).split("\n").map((line) => line.split(","));
      const row = rows.find(([proxy, server]) => proxy === `orders_${backend}` && server === name) ?? [];
      const field = (key: string) => row[fields.indexOf(key)] ?? "";
      return {
        status: field("check_status"),
        code: field("check_code"),
        ms: Number(field("check_duration")),
      };
    },
  });
}

type Balancer = Awaited<ReturnType<typeof startHaproxy>>;
let present: Balancer;
let unheld: Balancer;

/** Returns, for each member, the number of checks with holds as a share of those without. */
async function sharesOfChecks(life: ClusterLife, members: readonly LocalMember[]): Promise<number[]> {
  const counters = members.map((member) => {
    const [ours, theirs] = [present.checksOf(member), unheld.checksOf(member)];
    return { ours: () => present.checksOf(member) - ours, theirs: () => unheld.checksOf(member) - theirs };
  });
  await life.until("checks are counted", async () =>
    counters.some(({ theirs }) => theirs() >= COMPARED_CHECKS),
  );
  return counters.map(({ ours, theirs }) => ours() / theirs());
}

function untilHeld(life: ClusterLife, member: LocalMember): Promise<void> {
  return life.until(`${member.name} holds a check, and ends it before HAProxy's timeout`, async () => {
    const { code, ms } = await present.lastCheck("primary", member);
    return code === "503" && ms >= HELD_MS_MIN;
  });
}

function untilAnsweredAtOnce(life: ClusterLife, member: LocalMember): Promise<void> {
  return life.until(`the supervisor of ${member.name} answers at once`, async () => {
    const { code, ms } = await present.lastCheck("primary", member);
    return code === "503" && ms < HELD_MS_MIN;
  });
}

/** Opens a session at both ports of each HAProxy. */
function openSessions(life: ClusterLife): HeldSessions {
  return new HeldSessions(
    [present, unheld]
      .flatMap(({ writePort, readPort }) => [writePort, readPort])
      .map((port) => new HeldSession(port, READING)),
    (what, condition) => life.until(what, condition),
    () => present.said + unheld.said,
  );
}

/** Moves the primary, and waits until both HAProxies lead writers to it. */
async function switchOver(life: ClusterLife, to: LocalMember): Promise<void> {
  expect(await life.ask(await life.primary(), "switchover", "--to", to.name)).toMatchObject({ exitCode: 0 });
  await life.untilWhole();
  await life.until("both HAProxies follow", async () =>
    [present, unheld].every(({ writesTo }) => writesTo === to.name),
  );
  for (const { writePort } of [present, unheld]) {
    const until = (condition: () => Promise<boolean>) => life.until(`writers reach ${to.name}`, condition);
    await (
      await holdReader({ port: writePort, server: `${to.host.address}:${to.postgresPort}`, until })
    ).end();
  }
}

describeLife(
  "held health checks",
  () => makeCluster(3),
  (part) => {
    const standby = async (life: ClusterLife) => (await life.standbys())[0] as LocalMember;

    part("members hold only the checks of the file that asks for it", async (life) => {
      await life.bringUp("orders");
      await life.startWritingSlowly();
      present = await startHaproxy(life);
      // Checks are counted by their connections, so this one must keep none.
      unheld = await startHaproxy(life, (config) =>
        config.replaceAll(/hold_ms=\d+/g, "hold_ms=0").replace("check-reuse-pool", "no-check-reuse-pool"),
      );
      await life.until("both know the primary", async () => present.knowsRoles && unheld.knowsRoles);
      for (const member of await life.standbys()) await untilHeld(life, member);
      expect(Math.max(...(await sharesOfChecks(life, await life.standbys())))).toBeLessThan(0.6);
      await switchOver(life, await standby(life));
    });

    part("an HAProxy that starts learns the roles at once, and is told of a new primary", async (life) => {
      // These holds are so long that HAProxy's own timing shows whether a check was held to its end.
      const told = await startHaproxy(life, (config) =>
        config.replace(/timeout check .*/, "timeout check 1h").replaceAll(/hold_ms=\d+/g, "hold_ms=10000"),
      );
      await life.until("it knows the primary", async () => told.knowsRoles);
      const durations = [...told.said.matchAll(/is DOWN.*check duration: (\d+)ms/g)].map(([, ms]) =>
        Number(ms),
      );
      expect(Math.max(...durations)).toBeLessThan(10_000);
      const successor = await standby(life);
      await life.until(
        "a hold has ended",
        async () => (await told.lastCheck("primary", successor)).ms >= 10_000,
      );
      await switchOver(life, successor);
      const [, heldMs] =
        new RegExp(`primary/${successor.name} is UP.*duration: (\\d+)ms`).exec(told.said) ?? [];
      expect(Number(heldMs)).toBeLessThan(10_000);
      told.remove();
    });

    part("a member that freezes or restarts during a hold ends no session", async (life) => {
      const member = await standby(life);
      const primary = await life.primary();
      await life.until(
        "the primary gets no readers",
        async () => (await present.lastCheck("standbys", primary)).ms >= HELD_MS_MIN,
      );
      const sessions = openSessions(life);
      try {
        await sessions.goOn("the beginning", 20);
        await untilHeld(life, member);
        member.process?.kill("SIGSTOP");
        await untilAnsweredAtOnce(life, member);
        await sessions.goOn("the freeze");
        member.process?.kill("SIGCONT");
        await untilHeld(life, member);
        await stopMember(member);
        expect(member.process?.exitCode).toBe(0);
        await untilAnsweredAtOnce(life, member);
        await life.cluster.start(member);
        await untilHeld(life, member);
        await sessions.goOn("the restart", 20);
      } finally {
        await sessions.end();
      }
      await life.untilWhole();
      await switchOver(life, member);
    });
  },
  whyNoHaproxy,
);
