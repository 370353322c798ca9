/** Rules for connections on a real cluster: the same on every member, decided by PostgreSQL, and over a failover. */

import { expect } from "bun:test";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect as connectTcp } from "node:net";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import type { TopologyDocument } from "../../../src/api/failover/policy-documents.ts";
import type { HbaDocument, HbaExplanationDocument } from "../../../src/api/hba/access-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { ownUser } from "../../../src/system/system-user.ts";
import { describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const PASSWORD = "only-for-this-test";

/** What becomes of a connection over TCP: `in`, or why not. */
function connect(member: LocalMember, user: string, database: string, isSsl = false): string {
  const psql = join(newestPostgres().binDirectory, "psql");
  const conninfo = `host=127.0.0.1 port=${member.postgresPort} user=${user} dbname=${database} sslmode=${isSsl ? "require" : "disable"} gssencmode=disable password=${PASSWORD}`;
  const run = Bun.spawnSync([psql, "-XAtwqc", "SELECT 1", conninfo], { env: bareEnvironment() });
  const said = run.stderr.toString();
  if (run.success) return "in";
  if (said.includes("no pg_hba.conf entry")) return "no-rule";
  return said.includes("pg_hba.conf rejects") ? "reject" : said;
}

/** What PostgreSQL says first to a client whose address is none of the server's own. */
async function greeting(
  { postgresPort: port }: LocalMember,
  user: string,
  isSecure: boolean,
): Promise<string> {
  const socket = connectTcp({ host: "127.0.0.1", port, localAddress: "127.0.0.2" });
  const begin = Buffer.from(`....\0\x03\0\0user\0${user}\0\0`);
  begin.writeInt32BE(begin.byteLength);
  if (!isSecure) {
    socket.write(begin);
    return String(await once(socket, "data"));
  }
  socket.write(Buffer.from([0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f]));
  expect(String(await once(socket, "data"))).toBe("S");
  const secure = connectTls({ socket, rejectUnauthorized: false });
  secure.write(begin);
  const said = String(await once(secure, "data"));
  secure.destroy();
  return said;
}

/** The same over the Unix socket, as whoever runs this. */
function connectHere(member: LocalMember, user: string): string {
  const psql = join(newestPostgres().binDirectory, "psql");
  const conninfo = `host=${member.socketDirectory} port=${member.postgresPort} user=${user} dbname=${user}`;
  const run = Bun.spawnSync([psql, "-XAtwqc", "SELECT 1", conninfo], { env: bareEnvironment() });
  const said = run.stderr.toString();
  if (run.success) return "in";
  return said.includes("Peer authentication failed") ? "not-mapped" : said;
}

function hbaFileOf(member: LocalMember): string {
  return readFileSync(`${member.dataDirectory}.guacamole/pg_hba.conf`, "utf8");
}

const RULES = `# the application
hostssl  app  app  127.0.0.1/32  scram-sha-256
# guacamole: roles=standby
host     app  reports  127.0.0.0/8  scram-sha-256
host     app  reports  127.0.0.0/8  reject
host     sameuser  guest  127.0.0.1/32  trust
`;

const AT_ONCE = 8;

describeLife(
  "the rules for connections of three members",
  () => makeCluster(3),
  (part) => {
    part("are guacamole's defaults at first", async (life) => {
      await life.bringUp("orders");
      const primary = await life.primary();
      for (const sql of [
        ...["app", "reports", "guest"].map((role) => `CREATE ROLE ${role} LOGIN PASSWORD '${PASSWORD}'`),
        "CREATE DATABASE app",
        "CREATE DATABASE guest",
      ])
        await life.sql(primary, sql);
      expect(connect(primary, "app", "app", true)).toBe("in");
      expect(connect(primary, "app", "app")).toBe("no-rule");
      const shown = JSON.parse(
        (await life.ask(primary, "hba", "show", "--output", "json")).stdout,
      ) as HbaDocument;
      expect(shown).toMatchObject({ isDefault: true, warnings: [] });
    });

    part("let in clients over TLS only", async (life) => {
      const primary = await life.primary();
      expect(await greeting(primary, "app", false)).toContain("no pg_hba.conf entry");
      expect(await greeting(primary, "app", true)).toContain("SCRAM-SHA-256");
      const explain = ["hba", "explain", "--user", "app", "--address", "192.0.2.7"];
      expect((await life.ask(primary, ...explain)).stdout).toContain(wording("connection-is-refused"));
      expect((await life.ask(primary, ...explain, "--ssl")).stdout).toContain(
        wording("hba-method-decides", "scram-sha-256"),
      );
      const { advice } = await life.seen("it is seen", () => true);
      expect(advice).toMatchObject([{ text: expect.stringContaining(wording("no-backup")) }]);
    });

    part("are set on every member, and apply to the primary and the standbys", async (life) => {
      const primary = await life.primary();
      const standbys = await life.standbys();
      const file = join(life.cluster.root, "pg_hba.conf");
      writeFileSync(file, RULES);
      const set = await life.ask(standbys[0] ?? primary, "hba", "set", "--file", file, "--output", "json");
      expect(set).toMatchObject({ exitCode: 0 });
      const hba = JSON.parse(set.stdout) as HbaDocument;
      expect(hba.members.map(({ state }) => state)).toEqual(["in-force", "in-force", "in-force"]);
      expect(hba.tried.map(({ isGood }) => isGood)).toEqual([true, true, true]);
      await life.until(
        "the primary has read them",
        async () => connect(primary, "reports", "app") === "reject",
      );
      expect(connect(primary, "app", "app", true)).toBe("in");
      expect(connect(primary, "app", "app")).toBe("no-rule");
      expect(connect(primary, "guest", "guest")).toBe("in");
      expect(connect(primary, "guest", "app")).toBe("no-rule");
      for (const standby of standbys) {
        await life.until(
          `${standby.name} has read them`,
          async () => connect(standby, "reports", "app") === "in",
        );
        expect(connect(standby, "app", "app", true)).toBe("in");
        expect(connect(standby, "app", "app")).toBe("no-rule");
      }
    });

    part("match connections as 'hba explain' says", async (life) => {
      const primary = await life.primary();
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("there are three members");
      const outcomes = { scram: "in", trust: "in", reject: "reject" } as const;
      for (const member of [primary, standby])
        for (const user of ["app", "reports", "guest"])
          for (const database of ["app", "guest", "postgres"])
            for (const isSsl of [false, true]) {
              const encryption = isSsl ? "ssl" : "none";
              const asked = {
                user,
                database,
                address: "127.0.0.1",
                encryption,
                memberOf: [],
                member: member.name,
              };
              const explained = await standby.api.post<HbaExplanationDocument>(
                "/v1/access/hba/explain",
                asked,
              );
              const { rule, outcome } = explained;
              expect(outcome).not.toBe("depends");
              const method = (rule?.method ?? "").split("-")[0] as keyof typeof outcomes | "";
              const expected = method === "" ? "no-rule" : outcomes[method];
              const where = `${user} to ${database} of ${member.name}, TLS ${isSsl}`;
              expect(`${where}: ${connect(member, user, database, isSsl)}`).toBe(`${where}: ${expected}`);
            }
    });

    part("a rule that PostgreSQL refuses changes nothing anywhere", async (life) => {
      const primary = await life.primary();
      const before = life.cluster.members.map(hbaFileOf);
      const added = await life.ask(
        primary,
        "hba",
        "add",
        "host all all all ldap ldapserver=ldap.example.com",
      );
      expect(added.exitCode).toBe(3);
      // Not every PostgreSQL is built with LDAP.
      expect(added.stderr).toMatch(/ldapbasedn|not supported by this build/);
      const wrong = await life.ask(primary, "hba", "add", "host all all all md6");
      expect(wrong.exitCode).not.toBe(0);
      expect(life.cluster.members.map(hbaFileOf)).toEqual(before);
      expect(connect(primary, "app", "app", true)).toBe("in");
    });

    part("a rule that rejects everybody locks out no member", async (life) => {
      const primary = await life.primary();
      const nobody = ["host all all all reject", "--name", "nobody", "--before", "1"];
      const added = await life.ask(primary, "hba", "add", ...nobody);
      expect(added).toMatchObject({ exitCode: 0 });
      const more = await life.ask(primary, "hba", "add", "local all all reject", "--before", "1");
      expect(more).toMatchObject({ exitCode: 0 });
      await life.until("it is in force", async () => connect(primary, "app", "app", true) === "reject");
      // Its stream is ended and made anew, its superuser looks over the socket: nothing of ours is refused.
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("there are three members");
      await life.cluster.killEverything(standby);
      await life.cluster.start(standby);
      await life.sql(primary, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication");
      await life.untilWhole();
      const removed = [
        await life.ask(primary, "hba", "remove", "nobody"),
        await life.ask(primary, "hba", "remove", "1"),
      ];
      expect(removed.map(({ exitCode }) => exitCode)).toEqual([0, 0]);
      await life.until("it is gone", async () => connect(primary, "app", "app", true) === "in");
    });

    part("entries of user name maps are added and removed one by one, and let users in", async (life) => {
      const primary = await life.primary();
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("there are three members");
      const ask = (...argv: readonly string[]) => life.ask(standby, "hba", ...argv);
      const rule = ["add", "local guest guest peer map=here", "--name", "here", "--before", "1"];
      expect(await ask(...rule)).toMatchObject({ exitCode: 0 });
      await life.until("it is asked for", async () => connectHere(primary, "guest") === "not-mapped");
      const added = await ask("map", "add", "here", ownUser().username, "guest", "--name", "me");
      expect(added).toMatchObject({ exitCode: 0 });
      await life.until("it lets in", async () => connectHere(primary, "guest") === "in");
      const wrong = await ask("map", "change", "me", "here", "/^(", "guest");
      expect(wrong.exitCode).toBe(3);
      expect(wrong.stderr).toContain("invalid regular expression");
      expect(connectHere(primary, "guest")).toBe("in");
      expect(await ask("map", "remove", "me")).toMatchObject({ exitCode: 0 });
      await life.until("it is gone", async () => connectHere(primary, "guest") === "not-mapped");
      expect(await ask("remove", "here")).toMatchObject({ exitCode: 0 });
    });

    part(
      "many clients change single rules at once through every member, and no change is lost",
      async (life) => {
        const { members } = life.cluster;
        const before = await (members[0] as LocalMember).api.get<HbaDocument>("/v1/access/hba");
        const of = (index: number) => members[index % members.length] as LocalMember;
        const timings = { calmMs: 14_000, crashLoopMs: 2_900, diskStallMs: 2_900, restartMsMax: 9_000 };
        await Promise.all([
          ...Array.from({ length: AT_ONCE }, async (_, index) => {
            const rule = { type: "local", databases: ["app"], users: [`u${index}`], method: "reject" };
            await of(index).api.post("/v1/access/hba/rules", { ...rule, name: `n${index}`, before: 1 });
          }),
          ...Object.entries(timings).map(([key, value], index) =>
            of(index).api.patch("/v1/topology", { failover: { [key]: value } }),
          ),
        ]);
        const { failover } = await of(0).api.get<TopologyDocument>("/v1/topology?consistency=linearizable");
        expect(failover).toMatchObject(timings);
        await Promise.all(
          Array.from({ length: AT_ONCE }, (_, index) =>
            of(index + 1).api.delete(`/v1/access/hba/rules/n${index}`),
          ),
        );
        const after = await of(0).api.get<HbaDocument>("/v1/access/hba?consistency=linearizable");
        expect(after.rules).toEqual(before.rules);
        expect(after.generation).toBe(before.generation + AT_ONCE + 4 + AT_ONCE);
        await life.untilWhole();
      },
    );

    part("the rules apply after a failover", async (life) => {
      const former = await life.primary();
      await life.cluster.killEverything(former);
      const successor = await life.successorOf(former);
      await life.until(
        "the rules of a primary are in force there",
        async () => connect(successor, "reports", "app") === "reject",
      );
      expect(connect(successor, "app", "app", true)).toBe("in");
      await life.cluster.start(former);
      await life.untilWhole();
      await life.until("and those of a standby here", async () => connect(former, "reports", "app") === "in");
    });

    part("the defaults can be restored", async (life) => {
      const primary = await life.primary();
      expect(await life.ask(primary, "hba", "reset")).toMatchObject({ exitCode: 0 });
      await life.until("they are back", async () => connect(primary, "guest", "app", true) === "in");
      expect(connect(primary, "app", "app")).toBe("no-rule");
    });
  },
);
