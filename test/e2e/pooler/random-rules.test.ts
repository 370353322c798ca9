/** Random rules on a real PgBouncer, beside what PostgreSQL would decide (`hba-match.ts`). No server is needed: the first answer tells. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import * as fc from "fast-check";
import { matchRule } from "../../../src/cluster/hba/hba-match.ts";
import { checkRule, HBA_TYPES, type HbaRule } from "../../../src/cluster/hba/hba-rule.ts";
import { expandGroupsInRules, type GroupMembers } from "../../../src/cluster/pooler/group-members.ts";
import { pooledRules, translateRule } from "../../../src/cluster/pooler/pooled-rules.ts";
import { POOLER_ROLE } from "../../../src/cluster/pooler/pooler-access.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { createSelfSignedCertificate } from "../../../src/peer/certificates.ts";
import { PoolerSession } from "../../../src/postgres/pooler/pooler-session.ts";
import { readerNamesFor } from "../../../src/postgres/pooler/render-pooler.ts";
import { renderPoolerHba } from "../../../src/postgres/pooler/render-pooler-hba.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { freePort } from "../../support/ports-in-turn.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { untilTrue } from "../../support/until.ts";

const ODD = ["all", "sameuser", "replication", "samerole", "a,b", 'q"t', "x #y", "+staff", "@file", "é\\"];
const NAMES = ["app", "staff", "orders", ...ODD];
const READERS = readerNamesFor(NAMES);
const RANGES = { samehost: ["127.0.0.1/32"], samenet: ["127.0.0.0/24"] };
/** What only PostgreSQL knows. */
const RESOLVED: Readonly<Record<string, string>> = {
  samehost: "127.0.0.1/32",
  samenet: "127.0.0.0/24",
  "apps.example": "127.0.1.5/32",
};
const HAS_IPV6 = await Bun.file("/proc/net/if_inet6")
  .text()
  .then(
    (text) => text.includes(" lo"),
    () => false,
  );
const CLIENTS = ["127.0.0.1", "127.0.0.9", "127.0.1.5", "127.200.0.1", ...(HAS_IPV6 ? ["::1"] : [])];

const written = fc.oneof(
  fc.constant("all"),
  fc.constantFrom("app", "staff", "orders", "orders_ro"),
  fc.constantFrom("sameuser", "samerole", "replication", "+staff", "/^a", '"/r"'),
  fc.constantFrom(...ODD.map((name) => `"${name.replaceAll('"', '""')}"`)),
);
const anyRule = fc
  .record({
    type: fc.oneof(fc.constant("host" as const), fc.constantFrom(...HBA_TYPES)),
    databases: fc.array(written, { minLength: 1, maxLength: 3 }),
    users: fc.array(written, { minLength: 1, maxLength: 3 }),
    address: fc.oneof(
      fc.constantFrom("all", "0.0.0.0/0", "127.0.0.0/9", ...Object.keys(RESOLVED)),
      fc.constantFrom("127.0.0.9", "127.0.1.7/23", "::1/128", "::/0", "::ffff:127.0.0.0/104", "10.0.0.0/8"),
    ),
    method: fc.constantFrom(
      "scram-sha-256",
      "scram-sha-256",
      "md5",
      "password",
      "trust",
      "reject",
      "pam",
      "cert",
    ),
    needsCertificate: fc.boolean(),
  })
  .map(({ address, needsCertificate, ...rule }) =>
    checkRule({
      ...rule,
      ...(rule.type === "local" ? {} : { address }),
      ...(needsCertificate && rule.type === "hostssl" ? { options: { clientcert: "verify-full" } } : {}),
    }),
  );
const anyRules = fc
  .array(anyRule, { minLength: 2, maxLength: 8 })
  .map((checked) => checked.flatMap((each) => (each.ok ? [each.value] : [])));
const anyClient = fc.record({
  user: fc.oneof(fc.constantFrom("app", "staff", "orders"), fc.constantFrom(...NAMES)),
  database: fc.oneof(
    fc.constantFrom("app", "orders", "app_ro", "orders_ro"),
    fc.constantFrom(...NAMES, ...READERS.keys()),
  ),
  address: fc.constantFrom(...CLIENTS),
  hasTls: fc.boolean(),
});
/** `unread`: the supervisor has not read the groups yet. */
const anyWorld = fc.record({
  members: fc.record({ staff: fc.subarray(NAMES), orders: fc.subarray(NAMES) }),
  pooler: fc.constantFrom("informed", "informed", "unread"),
});
type World = typeof anyWorld extends fc.Arbitrary<infer Value> ? Value : never;

function groupsIn({ members }: World): GroupMembers {
  const of: Readonly<Record<string, readonly string[]>> = members;
  const found = NAMES.map((name) => ({
    name,
    members: [name, ...(of[name] ?? [])],
    isWhole: true,
    isDatabase: true,
  }));
  return { asked: { names: ["staff"], ofDatabases: true }, found };
}

type Client = typeof anyClient extends fc.Arbitrary<infer Value> ? Value : never;

/** From the narrowest. */
const OUTCOMES = ["refused", "SCRAM", "any password"] as const;
type Outcome = (typeof OUTCOMES)[number];

function byPostgres(
  rules: readonly HbaRule[],
  { user, database, address, hasTls }: Client,
  world: World,
): Outcome {
  const memberOf = groupsIn(world).found.flatMap(({ name, members }) =>
    members.includes(user) ? [name] : [],
  );
  const resolved = rules.map((rule) => ({
    ...rule,
    address: RESOLVED[rule.address ?? ""] ?? rule.address ?? "",
  }));
  const network = { address, encryption: hasTls ? "ssl" : "none" } as const;
  const attempt = { user, database: READERS.get(database) ?? database, isReplication: false, network };
  const { index, open } = matchRule(resolved, attempt, { major: 18, memberOf });
  expect(open).toEqual([]);
  const { method = "reject", options } = rules[index ?? -1] ?? {};
  if (options !== undefined || ["reject", "pam", "cert"].includes(method)) return "refused";
  return method === "scram-sha-256" ? "SCRAM" : "any password";
}

async function byPgBouncer(port: number, client: Client, more = ""): Promise<Outcome> {
  const { user, database, address, hasTls } = client;
  const plain = connect({ host: address === "::1" ? "::1" : "127.0.0.1", port, localAddress: address });
  let socket: Socket = plain;
  try {
    if (hasTls) {
      plain.write(Buffer.from("0000000804d2162f", "hex"));
      await once(plain, "data");
      socket = connectTls({ socket: plain, rejectUnauthorized: false });
      await once(socket, "secureConnect");
    }
    const startup = Buffer.from(`\0\0\0\0\0\x03\0\0user\0${user}\0database\0${database}\0${more}\0`);
    startup.writeInt32BE(startup.length);
    socket.write(startup);
    const answer: Buffer = (await once(socket, "data"))[0];
    if (answer.toString("latin1", 0, 1) === "E") return "refused";
    expect([5, 10]).toContain(answer.readInt32BE(5));
    return answer.readInt32BE(5) === 10 ? "SCRAM" : "any password";
  } finally {
    socket.destroy();
    plain.destroy();
  }
}

describe.skipIf(whyNoPgBouncer() !== null)(`rules on PgBouncer (${whyNoPgBouncer() ?? "a real one"})`, () => {
  const port = freePort();
  let directory: string;
  let pgBouncer: Bun.Subprocess;
  let session: PoolerSession;

  const write = (name: string, text: string) => writeFileSync(join(directory, name), text, { mode: 0o644 });
  const writeRules = (primary: readonly HbaRule[], standby: readonly HbaRule[], world?: World) => {
    const known = world?.pooler === "informed" ? groupsIn(world) : null;
    const pooled = (given: readonly HbaRule[]) =>
      expandGroupsInRules(pooledRules(given, RANGES, true), known);
    const rules = { primaryRules: pooled(primary), standbyRules: pooled(standby) };
    write("hba.conf", renderPoolerHba(rules, READERS, ["pgbouncer"]));
  };

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), "guacamole-rules-"));
    chmodSync(directory, 0o777);
    const { certificatePem, privateKeyPem } = await createSelfSignedCertificate("pooler", [], Date.now());
    write("tls.pem", `${certificatePem}${privateKeyPem}`);
    write(
      "users.txt",
      [...NAMES, POOLER_ROLE].map((name) => `"${name.replaceAll('"', '""')}" "x"\n`).join(""),
    );
    writeRules([], []);
    write(
      "pgbouncer.ini",
      `[databases]\n* = host=/nonexistent\n[pgbouncer]\nlisten_addr = 127.0.0.1${HAS_IPV6 ? ",::1" : ""}\nlisten_port = ${port}
unix_socket_dir = ${directory}\nauth_type = hba\nauth_hba_file = hba.conf\nauth_file = users.txt\nadmin_users = ${POOLER_ROLE}
client_tls_sslmode = prefer\nclient_tls_cert_file = tls.pem\nclient_tls_key_file = tls.pem\n`,
    );
    const { uid, gid } = postgresUser();
    const how = { cwd: directory, uid, gid, stderr: Bun.file(join(directory, "log")) };
    pgBouncer = Bun.spawn([pgBouncerProgram(), "pgbouncer.ini"], how);
    const socketPath = join(directory, `.s.PGSQL.${port}`);
    session = new PoolerSession({ socketPath, user: POOLER_ROLE, database: "pgbouncer" }, realClock);
    await untilTrue("it listens", () => readFileSync(join(directory, "log"), "utf8").includes("process up"));
  });

  afterAll(async () => {
    session.close();
    pgBouncer.kill("SIGKILL");
    await pgBouncer.exited;
    rmSync(directory, { recursive: true });
  });

  test("it never admits more than PostgreSQL, and the same where it can match all", async () => {
    const seen = new Set<string>();
    const clients = fc.array(anyClient, { minLength: 25, maxLength: 25 });
    const property = fc.property(
      anyRules,
      anyRules,
      anyWorld,
      clients,
      async (primary, standby, world, all) => {
        writeRules(primary, standby, world);
        await session.query("RELOAD", 60_000);
        const compare = async (client: Client) => {
          const rules = READERS.has(client.database) ? standby : primary;
          const isExact = rules.every(
            (rule) => translateRule(rule, RANGES, world.pooler === "informed").unmatched.length === 0,
          );
          const [direct, pooled] = [byPostgres(rules, client, world), await byPgBouncer(port, client)];
          seen.add(`${isExact} ${pooled}`);
          const allowed = isExact ? [direct] : OUTCOMES.slice(0, OUTCOMES.indexOf(direct) + 1);
          return allowed.includes(pooled) ? [] : [{ client, direct, pooled }];
        };
        expect((await Promise.all(all.map(compare))).flat()).toEqual([]);
      },
    );
    await fc.assert(property, { numRuns: 300, endOnFailure: true });
    expect(seen.size).toBe(2 * OUTCOMES.length);
    expect(readFileSync(join(directory, "log"), "utf8")).not.toContain("could not parse");
  });

  test("no rule admits replication, the console, or the pooler's own role", async () => {
    const rules: HbaRule[] = [
      { type: "host", databases: ["all", "replication"], users: ["all"], address: "all", method: "trust" },
    ];
    writeRules(rules, rules);
    await session.query("RELOAD", 60_000);
    const client = { user: "app", database: "orders", address: "127.0.0.1", hasTls: true };
    expect(await byPgBouncer(port, client)).toBe("any password");
    expect(await byPgBouncer(port, client, "replication\0true\0")).toBe("refused");
    expect(await byPgBouncer(port, { ...client, database: "pgbouncer" })).toBe("refused");
    expect(await byPgBouncer(port, { ...client, user: POOLER_ROLE })).toBe("refused");
  });
});
