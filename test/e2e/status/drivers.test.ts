/** What `guacamole dsn` prints and docs/reference/drivers.md advises, with real drivers, through a host whose packets vanish. */

import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { Page } from "../../manual/runner/page.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { type NamespaceHost, NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import {
  Application,
  DRIVERS,
  type Driver,
  NODE_POSTGRES,
  type Printed,
} from "../../support/status/drivers.ts";
import { Haproxy, whyNoHaproxy } from "../../support/status/haproxy.ts";

const page = new Page("docs/reference/drivers.md");
const refusal = NamespaceNetwork.refusal();
/** Three members, and two hosts of applications: the second has the manual's settings of the kernel. */
const network = refusal === null ? new NamespaceNetwork(5) : null;
const [PLAIN, TUNED] = [3, 4];
const USER = `o'neil @a:b;"c"%41`;
const DATABASE = `a/b ?c=d&e+f#'\\%41`;
const PASSWORD = "of-the-application";
const WHERE = "SELECT host(inet_server_addr())";
/** Longer than every limit in the strings, and than the kernel's with the manual's settings. */
const LONG_SECONDS = 18;

/** The newest libpq. It takes its string as an argument, and SQL in place of verbs. */
const PSQL: Driver = {
  name: "psql",
  format: "libpq",
  refusal: null,
  command: (binDirectory) => [join(binDirectory, "psql"), "-XAtq", "-vON_ERROR_STOP=1"],
};
/** Those that find the primary among several hosts: Debian's asyncpg is too old for that. */
const drivers = [PSQL, ...DRIVERS].filter(
  (driver) => driver.refusal === null && driver !== NODE_POSTGRES && driver.name !== "asyncpg",
);
const whyNoPool = NODE_POSTGRES.refusal ?? whyNoHaproxy;
const missing = [...DRIVERS.map((driver) => driver.refusal), whyNoPool].filter((why) => why !== null);
test.skipIf(missing.length > 0)(["every driver takes part", ...new Set(missing)].join(": "), () => {
  expect(drivers).toHaveLength(8);
});

const applications: Application[] = [];
let haproxy: Haproxy | null = null;
afterAll(() => {
  for (const application of applications) application.end();
  haproxy?.remove();
  network?.remove();
});

function host(index: number): NamespaceHost {
  const found = network?.hosts[index];
  if (found === undefined) throw new Error(`there is no host ${index}`);
  return found;
}

function start(command: readonly string[], environment = {}): Application {
  const application = new Application(command, { PGPASSWORD: PASSWORD, ...environment });
  applications.push(application);
  return application;
}

/** Runs a query on an open connection. @returns its first value. */
type Session = (query: string) => Promise<string>;

async function open(application: Application, driver: Driver, printed: Printed): Promise<Session> {
  expect([driver.name, await application.connect(driver, printed)]).toEqual([driver.name, "ok"]);
  return (query) => application.ask("value", query);
}

const userOf = ({ format }: Driver) =>
  format === "pdo" || format === "dbd-pg" ? USER.replace(";", "") : USER;

/** Those that are built on libpq need nothing but their strings. */
async function connect(life: ClusterLife, driver: Driver, role = "primary"): Promise<Session> {
  const who = ["--role", role, "--user", userOf(driver), "--database", DATABASE];
  const printed = JSON.parse(
    await life.command("dsn", "--format", driver.format, ...who, "--output", "json"),
  ) as Printed;
  const { enter } = host(printed.dsn.includes("tcp_user_timeout") ? PLAIN : TUNED);
  if (driver !== PSQL) return open(start([...enter, ...driver.command(life.cluster.root)]), driver, printed);
  const psql = start([...enter, ...driver.command(life.binDirectory), printed.dsn]);
  return (query) => psql.ask(`${query};`);
}

/** Each driver has to answer the same. */
async function expectOfEach(
  some: readonly Driver[],
  expected: unknown,
  answer: (driver: Driver) => Promise<string>,
): Promise<void> {
  const answers = await Promise.all(some.map(async (driver) => [driver.name, await answer(driver)]));
  expect(answers).toEqual(some.map(({ name }): string[] => [name, expected as string]));
}

/** A pool with the printed options. HAProxy listens on 127.0.0.1, for which the members' certificates are valid. */
async function pool(life: ClusterLife, address: string, enter: readonly string[] = []): Promise<Session> {
  const who = ["--user", USER, "--database", "postgres"];
  const json = await life.command(
    "dsn",
    "--format",
    "node-postgres",
    "--address",
    address,
    ...who,
    "-o",
    "json",
  );
  const CA = await life.command("certificates", "ca");
  return open(
    start([...enter, ...NODE_POSTGRES.command(life.cluster.root)], { CA }),
    NODE_POSTGRES,
    JSON.parse(json),
  );
}

describeLife(
  "applications with real drivers",
  () => makeCluster(3, undefined, network?.hosts.slice(0, 3)),
  (part) => {
    // Debian's pgx is too old to prefer a standby, and to give each host a time limit of its own.
    const recent = drivers.filter(({ format }) => format !== "pgx");

    part("pass over a standby to the primary, with TLS and odd names", async (life) => {
      // The kernel never gives up a connection attempt here: only a driver's limit does.
      const patient = "sysctl -w net.ipv4.tcp_syn_retries=127";
      for (const [index, command] of [
        [PLAIN, patient],
        [TUNED, `${patient} && ${page.code("sysctl -w")}`],
      ] as const)
        expect(Bun.spawnSync([...host(index).enter, "sh", "-c", command]).stderr.toString()).toBe("");
      for (const { command } of drivers) command(life.cluster.root);
      await life.bringUp("e2e");
      const name = (text: string) => `"${text.replaceAll('"', '""')}"`;
      const roles = [...new Set(drivers.map(userOf))].map(
        (user) => `ROLE ${name(user)} LOGIN PASSWORD '${PASSWORD}'`,
      );
      for (const text of [...roles, `DATABASE ${name(DATABASE)}`])
        expect(await life.sql(await life.primary(), `CREATE ${text}`)).toBe("");
      if ((await life.primary()).name !== "m2") await life.command("switchover", "m2");
      await life.untilWhole();
      await expectOfEach(drivers, `${host(1).address} USER ${DATABASE}`, async (driver) => {
        const session = await connect(life, driver);
        const answer = await session(`${WHERE} || ' ' || user || ' ' || current_database()`);
        return answer.replace(userOf(driver), "USER");
      });
    });

    part("pass over the primary to a standby, or take the first server", async (life) => {
      await life.command("switchover", "m1");
      await life.untilWhole();
      const reached = (role: string) => async (driver: Driver) => (await connect(life, driver, role))(WHERE);
      await expectOfEach(recent, host(1).address, reached("standby"));
      await expectOfEach(drivers, host(0).address, reached("any"));
    });

    if (whyNoPool === null)
      part("node-postgres reaches the primary through HAProxy", async (life) => {
        const balancer = new Haproxy({
          directory: life.cluster.root,
          servers: life.cluster.members.map((member) => ({ ...member, address: member.host.address })),
          authority: await life.command("certificates", "ca"),
        });
        haproxy = balancer;
        await life.until("HAProxy knows who the standbys are", async () => balancer.knowsRoles);
        expect(await (await pool(life, `127.0.0.1:${balancer.writePort}`))(WHERE)).toBe(host(0).address);
      });

    part("wait for a query that takes long", (life) =>
      expectOfEach(drivers, "done", async (driver) =>
        (await connect(life, driver))(`SELECT 'done'::text FROM pg_sleep(${LONG_SECONDS})`),
      ),
    );

    part(
      "give up a dead host, whether they wait for it or write to it, and find the new primary",
      async (life) => {
        const former = await life.primary();
        const opened = async (some: readonly Driver[]) => {
          const all = await Promise.all(some.map((driver) => connect(life, driver)));
          // As at a virtual address: nothing between the pool and the host ends a session.
          if (whyNoPool === null)
            all.push(await pool(life, `${former.host.address}:${former.postgresPort}`, host(TUNED).enter));
          for (const each of all) expect(await each(WHERE)).toBe(former.host.address);
          return all;
        };
        // pgx sets the time of its probes itself, to minutes.
        const waiting = (await opened(recent)).map((each) => each("SELECT 'done' FROM pg_sleep(3600)"));
        const idle = await opened(drivers);
        const balanced = haproxy === null ? null : await pool(life, `127.0.0.1:${haproxy.writePort}`);
        if (balanced !== null) expect(await balanced(WHERE)).toBe(former.host.address);
        const sleepers = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        await life.until("all wait", async () => (await life.sql(former, sleepers)) === `${waiting.length}`);

        network?.unplug(host(0));
        const writing = idle.map((each) => each(WHERE));
        for (const answer of await Promise.all([...waiting, ...writing]))
          expect(answer).toMatch(/^failed: .*(timed out|ETIMEDOUT|unexpected EOF)/s);

        const successor = await life.successorOf(former);
        // Debian's psycopg gives up all hosts with the first.
        const passing = recent.filter(({ name }) => name !== "psycopg");
        await expectOfEach(passing, successor.host.address, async (driver) =>
          (await connect(life, driver))(WHERE),
        );
        if (balanced === null) return;
        await life.until("HAProxy takes the dead host out", async () => haproxy?.writesTo === successor.name);
        expect(await balanced(WHERE)).toBe(successor.host.address);
      },
    );
  },
  refusal,
);
