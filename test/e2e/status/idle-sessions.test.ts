/**
 * A listener and a row lock behind the printed HAProxy file, with a new cluster's parameters. This process is the
 * application's host, and its clients send no keepalive probes of their own.
 */
import { afterAll, expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import postgres from "postgres";
import { defined } from "../../../src/base/assert.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { LOGIN } from "../../support/cluster-story.ts";
import { ForgetfulFirewall } from "../../support/hosts/forgetful-firewall.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { HAPROXY, whyNoHaproxy } from "../../support/status/haproxy.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";

/** A connection that is probed every 30 s stays known to the firewall. */
const FORGETS_AFTER_SECONDS = 32;
const UNREAD_ROWS = 100_000;

const refusal = NamespaceNetwork.refusal() ?? ForgetfulFirewall.refusal() ?? whyNoHaproxy;
const network = refusal === null ? new NamespaceNetwork(3) : null;
const writePort = nextPort();
const haproxies: Bun.Subprocess[] = [];
const sessions: Session[] = [];
afterAll(async () => {
  for (const haproxy of haproxies) haproxy.kill("SIGKILL");
  await Promise.all(sessions.map(({ sql }) => sql.end({ timeout: 0 })));
  network?.remove();
});

/** One connection, which is silent unless the test sends something. */
class Session {
  readonly sql: postgres.Sql;
  readonly heard: string[] = [];
  hasEnded = false;

  /** @param server absent: the session goes through HAProxy. */
  constructor(server?: LocalMember) {
    const options = {
      ...{ ...LOGIN, host: server?.host.address ?? "127.0.0.1", port: server?.postgresPort ?? writePort },
      ...{ ssl: "prefer" as const, max: 1, keep_alive: null, max_lifetime: null, fetch_types: false },
      // The driver's own `listen` would hide an error by connecting again.
      onnotify: (_channel: string, payload: string) => this.heard.push(payload),
      onclose: () => {
        this.hasEnded = true;
      },
    };
    this.sql = postgres(options);
    sessions.push(this);
  }

  /** Returns the port from which the server sees this session come. */
  async clientPort(): Promise<number> {
    return Number((await this.sql`SELECT inet_client_port()`.values())[0]?.[0]);
  }
}

async function listen(): Promise<Session> {
  const session = new Session();
  await session.sql`LISTEN jobs`;
  return session;
}

async function lockRow(): Promise<Session> {
  const session = new Session();
  await session.sql`BEGIN`;
  await session.sql`UPDATE counters SET n = n + 1`;
  return session;
}

const onPrimary = async (life: ClusterLife, text: string) =>
  life.sql(await life.primary(), text, LOGIN.database);

async function isRowFree(life: ClusterLife): Promise<boolean> {
  const answer = await onPrimary(life, "SELECT n FROM counters FOR UPDATE NOWAIT");
  expect(answer).toMatch(/^0$|could not obtain lock/);
  return answer === "0";
}

async function expectToHear(life: ClusterLife, listener: Session, job: string): Promise<void> {
  expect(await onPrimary(life, `NOTIFY jobs, '${job}'`)).toBe("");
  await life.until(
    `the listener hears '${job}'`,
    async () => listener.heard.includes(job) || listener.hasEnded,
  );
  expect(listener.hasEnded).toBe(false);
}

/** Starts HAProxy. If one runs, this is a reload: the old process keeps its sessions, and stops its checks. */
async function startHaproxy(life: ClusterLife): Promise<void> {
  const [file, log] = [
    join(life.cluster.root, "haproxy.cfg"),
    join(life.cluster.root, `${haproxies.length}.log`),
  ];
  const ports = ["--write-port", String(writePort), "--read-port", String(nextPort())];
  writeFileSync(file, await life.command("haproxy", ...ports));
  const takeOver = haproxies.slice(-1).flatMap(({ pid }) => ["-sf", String(pid)]);
  const command = [defined(HAPROXY, "HAProxy is installed"), "-db", "-f", file, ...takeOver];
  haproxies.push(Bun.spawn(command, { env: bareEnvironment(), stdout: "ignore", stderr: Bun.file(log) }));
  for (const { name } of await life.standbys())
    await life.until(`HAProxy knows that ${name} is a standby`, async () =>
      (await Bun.file(log).text()).includes(`_primary/${name} is DOWN`),
    );
}

describeLife(
  "idle sessions behind HAProxy",
  () => makeCluster(3, newestPostgres(), network?.hosts),
  (part) => {
    let firewall: ForgetfulFirewall;
    let listener: Session;
    let holder: Session;

    part("one session listens, and another locks a row", async (life) => {
      await life.bringUp();
      await life.startWriting();
      await life.ledger.stop();
      const { host, postgresPort } = await life.primary();
      firewall = new ForgetfulFirewall(host, postgresPort, FORGETS_AFTER_SECONDS);
      await startHaproxy(life);
      await new Session().sql`CREATE TABLE counters AS SELECT 0 AS n`;
      [listener, holder] = [await listen(), await lockRow()];
      await expectToHear(life, listener, "first");
    });

    part("both outlast an idle connection that the firewall forgets", async (life) => {
      const unprobed = new Session(await life.primary());
      await unprobed.sql`SET tcp_keepalives_idle = 7200`;
      const port = await unprobed.clientPort();
      await life.until("the firewall has forgotten it", async () => !firewall.knows(port));
      await expectToHear(life, listener, "after the silence");
      expect(await holder.clientPort()).toBeGreaterThan(0);
      expect(await isRowFree(life)).toBe(false);
    });

    part("both outlast a reload of HAProxy", async (life) => {
      await startHaproxy(life);
      await expectToHear(life, listener, "after the reload");
      expect(await holder.clientPort()).toBeGreaterThan(0);
      expect(await isRowFree(life)).toBe(false);
    });

    part("a lost session's lock is freed, while a client that only does not read stays", async (life) => {
      const query = `COPY (SELECT repeat('x', 999) FROM generate_series(1, ${UNREAD_ROWS})) TO STDOUT`;
      const unread = await new Session().sql.unsafe(query).readable();
      const port = await holder.clientPort();
      await life.until("the server's last answer is acknowledged", async () => firewall.isSettled(port));
      firewall.block(port);
      await life.until("the holder gets an error", async () => holder.hasEnded);
      await life.until("the row is free", async () => {
        await Bun.sleep(1_000);
        return isRowFree(life);
      });
      const copying = "SELECT wait_event FROM pg_stat_activity WHERE query LIKE 'COPY%'";
      expect(await onPrimary(life, copying)).toBe("ClientWrite");
      let bytes = 0;
      for await (const chunk of unread) bytes += chunk.length;
      expect(bytes).toBe(UNREAD_ROWS * 1_000);
      await expectToHear(life, listener, "after the loss");
    });

    part("the listener of the old process gets an error when the primary's host dies", async (life) => {
      const primary = await life.primary();
      holder = await lockRow();
      network?.unplug(defined(network.hosts[life.cluster.members.indexOf(primary)], "it has a host"));
      await life.cluster.killEverything(primary);
      await life.successorOf(primary);
      await life.until("both sessions get an error", async () => listener.hasEnded && holder.hasEnded);
      await expectToHear(life, await listen(), "after the failover");
      expect(await isRowFree(life)).toBe(true);
    });
  },
  refusal,
);
