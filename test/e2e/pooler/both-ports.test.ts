/**
 * Real drivers on PostgreSQL's port and through the poolers in both modes, side by side, with what `guacamole dsn` prints. Rows are counted.
 * docs/reference/drivers.md has the results.
 */

import { afterAll, expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { DriverClient, WAYS, type Way } from "../../support/pooler/driver-client.ts";
import { expectResultsOnPage, expectStringsOnPage } from "../../support/pooler/drivers-page.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { APP, bringUpPooled, makePooledCluster, untilPooled } from "../../support/pooler/pooled-life.ts";
import { DRIVERS, NODE_POSTGRES, type Printed } from "../../support/status/drivers.ts";
import { Haproxy, whyNoHaproxy } from "../../support/status/haproxy.ts";
import { wordingLike } from "../../support/wording/wording.ts";

/** psycopg and asyncpg keep 100 prepared statements, and free the oldest for the next. */
const STATEMENTS = 110;
/** Of what has to work soon, or a busy machine may spoil once. */
const ATTEMPTS = 3;
/** How often the server is asked whether the cancelled queries have ended. */
const CANCEL_LOOKS = 100;
const WORKS = "works";

const refusal =
  NamespaceNetwork.refusal() ??
  whyNoPgBouncer() ??
  whyNoHaproxy ??
  DRIVERS.find((driver) => driver.refusal !== null)?.refusal ??
  null;
const network = refusal === null ? new NamespaceNetwork(3) : null;
let haproxy: Haproxy | null = null;
const all: DriverClient[] = [];
afterAll(() => {
  for (const { application } of all) application.end();
  haproxy?.remove();
  network?.remove();
});

type Route = "hosts" | "haproxy";
const printed = new Map<string, Printed>();

function stringOf({ driver, way }: Pick<DriverClient, "driver" | "way">, route: Route): Printed {
  const found = printed.get(`${driver.name} ${way === "uncured" ? "session" : way} ${route}`);
  if (found === undefined) throw new Error(`no string for ${driver.name}, ${way}, ${route}`);
  return way === "uncured" ? withRole(found, "session", way) : found;
}

function withRole(string: Printed, role: string, other: string): Printed {
  return { ...string, dsn: string.dsn.replace(new RegExp(`(?<=user=|//)${role}`), other) };
}

/** node-postgres takes one host, and Debian's asyncpg cannot ask for the primary. */
function routeOf({ driver, way }: DriverClient): Route {
  return driver === NODE_POSTGRES || (driver.name === "asyncpg" && way === "direct") ? "haproxy" : "hosts";
}

/** Those that do as `dsn` says. */
const advised = () => all.filter(({ way }) => way !== "uncured");

/** Those, and the others until something fails without their cure. */
const unharmed = () =>
  all.filter(
    ({ way, results }) =>
      way !== "uncured" || ![...results.values()].some((result) => result.startsWith("**")),
  );

/** All at once. */
async function record(
  step: string,
  clients: readonly DriverClient[],
  result: (client: DriverClient) => Promise<string>,
): Promise<void> {
  await Promise.all(clients.map(async (client) => client.results.set(step, await result(client))));
}

/** No page excuses another result. */
function expectOfEach(step: string, clients: readonly DriverClient[], expected: string): void {
  const others = clients.filter(({ results }) => results.get(step) !== expected);
  expect(others.map(({ table, results, errors }) => [table, results.get(step), errors.at(-1)])).toEqual([]);
}

async function connectAnew(life: ClusterLife, clients: readonly DriverClient[]): Promise<void> {
  await Promise.all(
    clients.map((client) =>
      life.until(`${client.table} connects`, () => client.connect(stringOf(client, routeOf(client)))),
    ),
  );
}

async function soon(attempt: () => Promise<boolean>): Promise<boolean> {
  for (let made = 0; made < ATTEMPTS; made += 1) {
    if (await attempt()) return true;
    await Bun.sleep(2_000);
  }
  return false;
}

async function sql(life: ClusterLife, text: string): Promise<string> {
  return life.sql(await life.primary(), text, APP.database);
}

/** The roles of which commits may be lost. */
async function warnedRoles(life: ClusterLife): Promise<readonly string[]> {
  const { warnings } = await life.now();
  return warnings.flatMap(({ code, text }) =>
    code === "commits-lost" ? (wordingLike("pooled-client-of-role", /(\w+)/).exec(text)?.[1] ?? []) : [],
  );
}

async function switchOver(life: ClusterLife, to: string): Promise<void> {
  await life.command("switchover", to);
  await life.untilWhole();
  await life.until("HAProxy has followed", async () => haproxy?.writesTo === to);
}

/** The strings of each driver on each way: for all hosts, and for HAProxy. */
async function printStrings(life: ClusterLife, { writePort, pooledPort }: Haproxy): Promise<void> {
  for (const driver of DRIVERS)
    for (const way of ["direct", "session", "transaction"] as const) {
      const balancer = ["--address", `127.0.0.1:${way === "direct" ? writePort : pooledPort}`];
      const routes = driver === NODE_POSTGRES ? { haproxy: balancer } : { hosts: [], haproxy: balancer };
      for (const [route, words] of Object.entries(routes)) {
        const who = ["--user", way, "--database", APP.database, ...(way === "direct" ? [] : ["--pooler"])];
        const json = await life.command(
          "dsn",
          "--format",
          driver.format,
          ...who,
          ...words,
          "--output",
          "json",
        );
        printed.set(`${driver.name} ${way} ${route}`, JSON.parse(json) as Printed);
      }
    }
}

/** With the role, the addresses and the ports of the manual. */
function asInManual({ cluster }: ClusterLife, client: DriverClient): Printed {
  const ours = new Map<string, string>([
    [`${haproxy?.writePort}`, "5000"],
    [`${haproxy?.pooledPort}`, "6432"],
    ...cluster.members.flatMap(({ host, postgresPort, poolerPort }, at): [string, string][] => [
      [host.address, `10.0.0.${at + 1}`],
      [`${postgresPort}`, "5432"],
      [`${poolerPort}`, "6432"],
    ]),
  ]);
  const string = withRole(stringOf(client, routeOf(client)), client.way, APP.user);
  // A limit may have the number of a port.
  const place = /(?<=(?:[/@:,]|host=|port=))[\d.]+/g;
  return { ...string, dsn: string.dsn.replaceAll(place, (found) => ours.get(found) ?? found) };
}

async function cancelOn(life: ClusterLife, way: Way): Promise<void> {
  const clients = all.filter((client) => client.way === way && client.driver.name !== "PDO");
  const sleepers = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
  const answers = clients.map(({ application, table }) =>
    application.ask("cancel", `INSERT INTO ${table} SELECT 0 FROM pg_sleep(3600) RETURNING serial`),
  );
  const count = async () => Number(await sql(life, `SELECT count(*) ${sleepers}`));
  await life.until("all queries run", async () => (await count()) === clients.length);
  for (const { application } of clients) await application.tell("now");
  for (let look = 0; look < CANCEL_LOOKS && (await count()) > 0; look += 1) await Bun.sleep(100);
  const left = await sql(life, `SELECT query, pg_cancel_backend(pid) ${sleepers}`);
  await record("cancel", clients, async (client) => {
    const answer = await answers[clients.indexOf(client)];
    if (answer !== "cancelled") return `**${answer}**`;
    if (left.includes(` ${client.table} `)) return "**does not arrive**";
    return (await client.commit()) === null ? "**ends the session**" : WORKS;
  });
}

describeLife(
  "drivers on both ports",
  () => makePooledCluster(3, network?.hosts),
  (part) => {
    part("each connects with the string that dsn prints", async (life) => {
      const { root, members } = life.cluster;
      for (const { command } of DRIVERS) command(root);
      await bringUpPooled(life);
      for (const way of WAYS)
        expect(await sql(life, `CREATE ROLE "${way}" LOGIN PASSWORD '${APP.password}'`)).toBe("");
      // A busy machine takes long for a transaction.
      await life.command("pooler", "set", "--mode", "session", "--pause-timeout", "20s");
      for (const role of ["transaction", "uncured"])
        await life.command("pooler", "set", "--role", role, "--mode", "transaction");
      const authority = await life.command("certificates", "ca");
      const servers = members.map((member) => ({ ...member, address: member.host.address }));
      haproxy = new Haproxy({ directory: root, servers, authority, hasPoolers: true });
      await printStrings(life, haproxy);
      await life.until("HAProxy knows who the standbys are", async () => haproxy?.writesTo === "m1");

      for (const driver of DRIVERS) {
        const route = driver === NODE_POSTGRES ? "haproxy" : "hosts";
        const usual = stringOf({ driver, way: "transaction" }, route);
        const hasCure = !Bun.deepEquals(
          withRole(usual, "transaction", "uncured"),
          stringOf({ driver, way: "uncured" }, route),
        );
        for (const way of WAYS)
          if (way !== "uncured" || hasCure) all.push(new DriverClient(driver, way, root, authority));
      }
      const tables = all.map(
        ({ table, way }) =>
          `CREATE TABLE ${table} (serial int, note text); GRANT ALL ON ${table} TO "${way}";`,
      );
      expect(await sql(life, tables.join(""))).toBe("");
      await record("version", all, async ({ driver, application }) => {
        const version = driver.version?.() ?? (await application.ask("version"));
        return /^\d+\.\d+/.exec(version)?.[0] ?? version;
      });
      await connectAnew(life, all);
    });

    part("the rows of each reported commit are counted", async (life) => {
      await record("commit", all, async (client) => {
        let failures = 0;
        for (let variant = 0; variant < STATEMENTS; variant += 1)
          if ((await client.commit(variant)) === null) failures += 1;
        if ((await client.lostCommits(life)) > 0) return "**reported, and lost**";
        return failures > 0 ? "**some fail**" : WORKS;
      });
      await life.until("guacamole warns of the lost commits", async () =>
        (await warnedRoles(life)).includes("uncured"),
      );
    });

    part("new clients come after a column is added", async (life) => {
      const clients = unharmed();
      // The statement is prepared just now, on server connections that stay in use.
      await Promise.all(clients.map((client) => client.commit()));
      expect(
        await sql(life, clients.map(({ table }) => `ALTER TABLE ${table} ADD added int;`).join("")),
      ).toBe("");
      await record("migrate", clients, async (client) => {
        const works = async () =>
          (await client.connect(stringOf(client, routeOf(client)))) && (await client.commit()) === 3;
        return (await soon(works)) ? WORKS : "**fails**";
      });
    });

    part("clients stay connected while a column gets another type", async (life) => {
      const clients = unharmed();
      const read = ({ application }: DriverClient) => application.ask("value", "SELECT amount FROM retyped");
      await sql(
        life,
        "CREATE TABLE retyped AS SELECT date '2020-01-01' AS amount; GRANT SELECT ON retyped TO PUBLIC",
      );
      // Some drivers prepare a statement from its sixth execution on.
      for (let made = 0; made < 7; made += 1)
        for (const answer of await Promise.all(clients.map(read))) expect(answer).not.toStartWith("failed");
      expect(await sql(life, "ALTER TABLE retyped ALTER amount TYPE real USING 5.5")).toBe("");
      await record("changed type", clients, async (client) => {
        const answer = await read(client);
        if (answer === "5.5") return WORKS;
        return answer.startsWith("failed") ? "an error" : "**a wrong value**";
      });
      expect(advised().filter(({ results }) => results.get("changed type")?.startsWith("**"))).toBeEmpty();
      await connectAnew(life, advised());
    });

    part("a failed COPY leaves no row, and holds up neither its client nor a switchover", async (life) => {
      const file = join(life.cluster.root, "rows.txt");
      // So much that the error comes while the client still sends.
      writeFileSync(file, `no number\t\t0\n${`0\t${"x".repeat(1_000)}\t0\n`.repeat(4_000)}`);
      await record("failed `COPY`", unharmed(), async (client) => {
        const answer = await client.application.ask("copy", client.table, file);
        expect(await sql(life, `SELECT count(*) FROM ${client.table} WHERE serial = 0`)).toBe("0");
        if (!/^failed: .*no number/.test(answer)) return `**${answer}**`;
        return (await client.commit()) === null ? "**breaks the connection**" : WORKS;
      });
      for (const { way, application } of all) if (way === "uncured") application.end();
      await switchOver(life, "m2");
    });

    part("a query is cancelled, while the primary is not the first host", async (life) => {
      await connectAnew(life, advised());
      await record("cancel", advised(), async () => "has none");
      for (const way of ["direct", "session", "transaction"] as const) await cancelOn(life, way);
    });

    part("each commits through a switchover", async (life) => {
      await connectAnew(life, advised());
      // A pooled session has no server until its first statement, and without one it outlives the switchover.
      expect(await Promise.all(advised().map((client) => client.commit()))).not.toContain(null);
      let isOver = false;
      const writing = record("switchover", advised(), async (client) => {
        for (let isLast = false; !isLast; await Bun.sleep(200)) {
          isLast = isOver;
          if ((await client.commit()) === null) return "ends the session";
        }
        return "no error";
      });
      await switchOver(life, "m1").finally(() => {
        isOver = true;
      });
      await writing;
      await connectAnew(life, advised());
      for (const client of advised())
        expect([client.table, await client.commit()]).toEqual([client.table, 3]);
    });

    part("new connections get past a dead first host, by themselves or through HAProxy", async (life) => {
      const [first, ...others] = life.cluster.members;
      const [host] = network?.hosts ?? [];
      if (first === undefined || host === undefined) throw new Error("no first host");
      await Promise.all(advised().map(({ application }) => application.ask("close")));
      network?.unplug(host);
      const { name } = await life.successorOf(first);
      await untilPooled(life, others);
      await life.until(
        "HAProxy takes the dead host out",
        async () => haproxy?.writesTo === name && haproxy.said.includes("orders_pooled/m1 is DOWN"),
      );
      const reaches = (client: DriverClient, route: Route) =>
        soon(async () => (await client.connect(stringOf(client, route))) && (await client.commit()) !== null);
      await record("dead first host", advised(), async (client) => {
        if (routeOf(client) === "hosts" && (await reaches(client, "hosts"))) return "goes on to the next";
        return "**needs HAProxy**";
      });
      const reached = await Promise.all(advised().map((client) => reaches(client, "haproxy")));
      expect(
        advised().flatMap(({ table, errors }, at) => (reached[at] ? [] : [[table, errors.at(-1)]])),
      ).toEqual([]);
    });

    part(
      "with the advice of dsn no reported commit is lost, and the manual has the results",
      async (life) => {
        for (const client of advised())
          expect([client.table, await client.lostCommits(life)]).toEqual([client.table, 0]);
        expect(await warnedRoles(life)).toEqual(["uncured"]);
        expectResultsOnPage(all);
        expectStringsOnPage(advised(), (client) => asInManual(life, client));
        for (const step of ["commit", "migrate", "failed `COPY`"]) expectOfEach(step, advised(), WORKS);
        expectOfEach(
          "switchover",
          all.filter(({ way }) => way === "transaction"),
          "no error",
        );
      },
    );
  },
  refusal,
);
