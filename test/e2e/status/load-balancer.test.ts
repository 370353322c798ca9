/** HAProxy before the members, as `guacamole haproxy` configures it: clients know one address for writes and one for reads. */

import { afterAll, expect } from "bun:test";
import postgres from "postgres";
import type { LocalCluster, LocalMember } from "../../../src/demo/local-cluster.ts";
import { addApiPort, type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { LOGIN } from "../../support/cluster-story.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { HeldSession, HeldSessions, holdReader, WRITING } from "../../support/postgres/held-session.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import { Haproxy, whyNoHaproxy } from "../../support/status/haproxy.ts";
import { testedBinary } from "../../support/tested-binary.ts";

const OLD_WRITE_PORT = nextPort();
/** One by a crash, and one by a dead host. */
const FAILOVERS = 2;
/** How often a standby is asked whether it takes readers. */
const ASKED_EVERY_MS = 50;

/** Each with a port for health checks without TLS, too. */
let healthPorts: ReadonlyMap<string, number>;
let installed: InstalledBinary | null = null;
function withHealthPorts(): LocalCluster {
  installed = new InstalledBinary(testedBinary());
  const cluster = makeCluster(3, undefined, undefined, installed.path);
  healthPorts = addApiPort(cluster, "health-listen");
  return cluster;
}

/** As it was written for Patroni. */
function oldSection({ cluster }: ClusterLife): string {
  const servers = cluster.members.map(
    ({ name, postgresPort }) =>
      `    server ${name} 127.0.0.1:${postgresPort} maxconn 100 check port ${healthPorts.get(name)}`,
  );
  return `
defaults
    mode tcp
    timeout connect 4s
    timeout client 30m
    timeout server 30m

listen postgres
    bind 127.0.0.1:${OLD_WRITE_PORT}
    option httpchk
    http-check expect status 200
    default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions
${servers.join("\n")}
`;
}

let haproxy: Haproxy | null = null;
function balancer(): Haproxy {
  if (haproxy === null) throw new Error("HAProxy does not run yet");
  return haproxy;
}
afterAll(() => {
  haproxy?.remove();
  installed?.remove();
});

const held = (life: ClusterLife, ...sessions: readonly HeldSession[]) =>
  new HeldSessions(
    sessions,
    (what, condition) => life.until(what, condition),
    () => balancer().said,
  );

function readerOn(life: ClusterLife, { name, host, postgresPort }: LocalMember): Promise<HeldSession> {
  return holdReader({
    port: balancer().readPort,
    server: `${host.address}:${postgresPort}`,
    until: (condition) => life.until(`HAProxy sends a reader to ${name}`, condition),
  });
}

/** Asks a standby all the time whether it takes readers: HAProxy would not notice each no, and each may end sessions elsewhere. */
class HealthWatch {
  readonly #url: string;
  readonly #ended: Promise<void>;
  #isOver = false;
  readonly refusals: string[] = [];

  constructor(member: LocalMember) {
    this.#url = `http://127.0.0.1:${healthPorts.get(member.name)}/replica`;
    this.#ended = this.#ask();
  }

  async end(): Promise<void> {
    this.#isOver = true;
    await this.#ended;
  }

  async #ask(): Promise<void> {
    while (!this.#isOver) {
      const answer = await fetch(this.#url).catch(
        (error: unknown) => new Response(String(error), { status: 599 }),
      );
      const text = await answer.text();
      if (!answer.ok) this.refusals.push(`${answer.status} ${text}`);
      await Bun.sleep(ASKED_EVERY_MS);
    }
  }
}

/**
 * The primary is lost, and the reader of the standby that does not take its place notices nothing.
 *
 * @param lose ends the primary in some way. @param mend brings its host back.
 */
async function keepReaders(
  life: ClusterLife,
  what: string,
  lose: (primary: LocalMember) => Promise<void>,
  mend: (former: LocalMember) => Promise<void>,
): Promise<void> {
  const primary = await life.primary();
  const standbys = await life.standbys();
  const readers = new Map<LocalMember, HeldSession>();
  for (const standby of standbys) readers.set(standby, await readerOn(life, standby));
  const watches = new Map(standbys.map((standby) => [standby, new HealthWatch(standby)]));
  try {
    await lose(primary);
    const successor = await life.successorOf(primary);
    const others = standbys.filter((standby) => standby !== successor);
    expect(others).toHaveLength(1);
    const kept = held(life, ...others.flatMap((standby) => readers.get(standby) ?? []));
    await kept.goOn(what);
    await life.untilWritesGoOn();
    await mend(primary);
    await life.untilWhole();
    await kept.goOn(`${what}, and its host is back`, 20);
    const refusals = others.flatMap((standby) => watches.get(standby)?.refusals ?? []);
    expect({ what, refusals }).toEqual({ what, refusals: [] });
  } finally {
    await Promise.all([...watches.values(), ...readers.values()].map((each) => each.end()));
  }
}

async function standbyAnswers(port: number): Promise<boolean | null> {
  const sql = postgres({
    host: "127.0.0.1",
    port,
    ...LOGIN,
    ssl: "require",
    max: 1,
    connect_timeout: 5,
    onnotice: () => undefined,
  });
  try {
    const [row] = await sql<{ standby: boolean }[]>`select pg_is_in_recovery() as standby`;
    return row?.standby ?? null;
  } catch {
    // Nobody there for now, or the session was ended: the caller asks again.
    return null;
  } finally {
    await sql.end({ timeout: 0 });
  }
}

describeLife(
  "three members behind HAProxy",
  withHealthPorts,
  (part) => {
    part("accept writes at one address and reads at another", async (life) => {
      await life.bringUp();
      const [first] = life.cluster.members;
      if (first === undefined) throw new Error("a cluster has members");
      haproxy = new Haproxy({
        directory: life.cluster.root,
        servers: life.cluster.members.map((member) => ({ ...member, address: member.host.address })),
        authority: (await life.ask(first, "certificates", "ca")).stdout,
        more: oldSection(life),
      });
      await life.until("HAProxy knows who the standbys are", async () => balancer().knowsRoles);
      await life.startWriting({ name: "haproxy", host: "127.0.0.1", port: balancer().writePort });
      await life.until("a standby reads", async () => (await standbyAnswers(balancer().readPort)) === true);
      await life.until(
        "the primary writes",
        async () => (await standbyAnswers(balancer().writePort)) === false,
      );
      await life.until(
        "the primary writes, the old way",
        async () => (await standbyAnswers(OLD_WRITE_PORT)) === false,
      );
    });

    part("keep every session while guacamole is upgraded, killed or frozen on its host", async (life) => {
      const primary = await life.primary();
      const [standby] = (await life.standbys()) as [LocalMember];
      const reader = await readerOn(life, standby);
      const sessions = held(life, new HeldSession(balancer().writePort, WRITING), reader);
      try {
        await sessions.goOn("the beginning");
        const release = await installed?.replaceByAnotherBuild();
        for (const member of [standby, primary]) {
          const { name } = member;
          member.process?.kill("SIGTERM");
          await member.process?.exited;
          await sessions.goOn(`the stop of ${name}`);
          await life.cluster.start(member);
          await life.untilOfRelease(member, release ?? "");
          await sessions.goOn(`the upgrade of ${name}`, 20);
          await life.cluster.killMemberProcess(member);
          await sessions.goOn(`the end of ${name}`);
          await life.cluster.start(member);
          await life.untilWhole();
          await sessions.goOn(`the second start of ${name}`, 20);
          member.process?.kill("SIGSTOP");
          // And one that does not answer.
          await sessions.goOn(`${name} was frozen`, 400);
          // As a service manager ends a member that hangs.
          await life.cluster.killMemberProcess(member);
          await life.cluster.start(member);
          await life.untilWhole();
          await sessions.goOn(`${name} was replaced`, 20);
        }
        expect(await life.primary()).toBe(primary);
      } finally {
        await sessions.end();
      }
    });

    part(`keep the readers of each standby that stays one, through ${FAILOVERS} failovers`, async (life) => {
      for (let failover = 1; failover <= FAILOVERS; failover += 1) {
        const isHostLost = failover % 2 === 0;
        await keepReaders(
          life,
          `failover ${failover} (${isHostLost ? "the primary's host died" : "PostgreSQL crashed"})`,
          async (primary) => {
            if (isHostLost) await life.cluster.killEverything(primary);
            else life.cluster.killPostmaster(primary);
          },
          async (former) => {
            if (isHostLost) await life.cluster.start(former);
          },
        );
      }
      await life.expectNothingLost();
    });

    part("keep them while the primary's host reboots, which hands over first", async (life) => {
      await keepReaders(
        life,
        "the reboot",
        async (primary) => {
          // As the units have it: this first, then the member, then everything else.
          expect(await life.ask(primary, "switchover", "--if-here")).toMatchObject({ exitCode: 0 });
          primary.process?.kill("SIGTERM");
          await primary.process?.exited;
          await life.cluster.killEverything(primary);
        },
        (former) => life.cluster.start(former),
      );
      await life.expectNothingLost();
    });

    part("keep the address when the primary's host freezes: HAProxy ends its sessions", async (life) => {
      const primary = await life.primary();
      const loggedBefore = balancer().said.length;
      life.cluster.freezeEverything(primary);
      try {
        await life.until("another takes writes", async () => {
          const others = life.cluster.members.filter((member) => member !== primary);
          const seen = await Promise.all(others.map((member) => life.cluster.cluster(member)));
          return seen.some((each) => each?.isWritable === true && each.reign?.primary !== primary.name);
        });
        await life.until("HAProxy takes the frozen host out", async () =>
          balancer().said.includes(`orders_primary/${primary.name} is DOWN`, loggedBefore),
        );
        await life.untilWritesGoOn();
        await life.until("a standby reads", async () => (await standbyAnswers(balancer().readPort)) === true);
      } finally {
        life.cluster.thawEverything(primary);
      }
      // At first the thawed member reports the cluster as it was before.
      await life.successorOf(primary);
      await life.untilWhole();
      await life.expectNothingLost();
    });
  },
  whyNoHaproxy,
);
