/** The real HAProxy with members that have names. It sees a name server and an /etc/hosts of the test's own. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ClientAuthority } from "../../support/identity/client-authority.ts";
import { Haproxy, whyNoHaproxy } from "../../support/status/haproxy.ts";
import { endAll, endings, open, PRIMARY, STANDBY, startHost } from "../../support/status/imitated-hosts.ts";
import { untilTrue } from "../../support/until.ts";

const NAME_SERVER = `127.53.${(process.pid >> 8) & 255}.${process.pid & 255}`;
const RESPONSE_CODES = { works: 0, fails: 2, forgets: 3, refuses: 5 };
/** A lookup that failed after HAProxy's default of three tries would have sent fewer queries. */
const QUERIES_PER_NAME = 8;

/** This name also has the address ::1. */
const DUAL_STACK = "dual.db.test";
const zone = new Map([
  [DUAL_STACK, "127.0.3.9"],
  ["m1.db.test", "127.0.3.1"],
  ["m2.db.test", "127.0.3.2"],
  ["api.m2.db.test", "127.0.4.2"],
  ["overridden.db.test", "127.0.3.9"],
  ["own.db.test", "127.0.3.9"],
]);
const HOSTS = "127.0.3.1 listed.db.test overridden.db.test\n127.0.1.1 own.db.test\n";
const dns = { mode: "works" as keyof typeof RESPONSE_CODES | "is silent", queries: 0 };

function answer(query: Buffer): Buffer | null {
  const labels: string[] = [];
  let at = 12;
  for (let length = query.readUInt8(at); length > 0; length = query.readUInt8(at)) {
    labels.push(query.toString("latin1", at + 1, at + 1 + length));
    at += 1 + length;
  }
  const name = labels.join(".").toLowerCase();
  if (name === "m1.db.test") dns.queries += 1;
  if (dns.mode === "is silent") return null;
  const address = zone.get(name);
  const code = RESPONSE_CODES[dns.mode === "works" && address === undefined ? "forgets" : dns.mode];
  const type = query.readUInt16BE(at + 1);
  const ipv6 = name === DUAL_STACK ? [...Array(15).fill(0), 1] : undefined;
  const data = type === 1 ? address?.split(".").map(Number) : ipv6;
  const hasRecord = data !== undefined && code === 0;
  return Buffer.from([
    ...query.subarray(0, 2),
    ...[0x85, 0x80 | code, 0, 1, 0, Number(hasRecord), 0, 0, 0, 0],
    ...query.subarray(12, at + 5),
    ...(hasRecord ? [0xc0, 12, 0, type, 0, 1, 0, 0, 0, 1, 0, data.length, ...data] : []),
  ]);
}

const canMount = process.getuid?.() === 0 && Bun.spawnSync(["unshare", "--mount", "true"]).success;
const refusal = whyNoHaproxy ?? (canMount ? null : "no mount namespaces here");

describe.skipIf(refusal !== null)(`HAProxy and names (${refusal ?? "real HAProxy"})`, () => {
  type Host = Awaited<ReturnType<typeof startHost>>;
  let authority: ClientAuthority;
  let m1: Host;
  let m2: Host;
  let m3: Host;
  let haproxy: Haproxy;
  let enter: string[];
  const at = (last: number, apiNet = 3, { apiPort, postgresPort } = { apiPort: 0, postgresPort: 0 }) => ({
    address: `127.0.3.${last}`,
    apiAddress: `127.0.${apiNet}.${last}`,
    apiPort,
    postgresPort,
  });
  const openAll = () => Promise.all([haproxy.writePort, haproxy.readPort].map((port) => open(port)));
  const untilReached = (port: number, name: string) =>
    untilTrue(`${name} is reached`, async () => (await open(port)).host === name);

  beforeAll(async () => {
    const directory = mkdtempSync(join(tmpdir(), "guacamole-haproxy-"));
    writeFileSync(join(directory, "resolv.conf"), `nameserver ${NAME_SERVER}\nsearch db.test\n`);
    writeFileSync(join(directory, "hosts"), HOSTS);
    const script = 'for f in resolv.conf hosts; do mount --bind "$0/$f" /etc/$f || exit; done; exec "$@"';
    enter = ["unshare", "--mount", "sh", "-c", script, directory];
    const nameServer = await Bun.udpSocket({
      hostname: NAME_SERVER,
      port: 53,
      socket: {
        data(socket, query, port, address) {
          const response = answer(query);
          if (response !== null) socket.send(response, port, address);
        },
      },
    });
    authority = await ClientAuthority.create([{ CN: ["cluster"] }]);
    m1 = await startHost("m1", authority, PRIMARY, at(1));
    m2 = await startHost("m2", authority, STANDBY, at(2, 4));
    m3 = await startHost("m3", authority, [], at(3));
    haproxy = new Haproxy({
      directory,
      servers: [
        // Only the application's host has this API in its /etc/hosts, so DNS never knows the name.
        { ...m1, address: "m1.db.test", apiHost: "listed.db.test" },
        { ...m2, address: "m2.db.test", apiHost: "api.m2.db.test" },
        { ...m3, address: "m3.db.test", apiHost: "api.m3.db.test" },
      ],
      knownNames: new Map(
        ["listed", "m1", "m2", "api.m2", "m3", "api.m3"].map((name) => [
          `${name}.db.test`,
          { isFollowed: true, address: null },
        ]),
      ),
      authority: authority.pem,
      hasPoolers: true,
      enter,
      // These settings let a failure count as one that has lasted for weeks.
      edit: (config) =>
        config
          .replace("timeout retry 2s", "timeout retry 200ms")
          .replace("parse-resolv-conf", (line) =>
            [line, ...["nx", "refused", "timeout", "other"].map((kind) => `hold ${kind} 1ms`)].join("\n  "),
          ),
    });
    endings.push(
      () => haproxy.remove(),
      () => nameServer.close(),
      () => rmSync(directory, { recursive: true }),
    );
  });
  afterAll(endAll);

  test("it starts although a member's names do not resolve", async () => {
    await untilTrue("HAProxy knows the primary", () => haproxy.writesTo === "m1");
    await untilTrue(
      "m2 is the only standby",
      () => /_read\/m1 is DOWN/.test(haproxy.said) && /_read\/m3 is DOWN/.test(haproxy.said),
    );
    expect((await openAll()).map(({ host }) => host)).toEqual(["m1", "m2"]);
  });

  test.each(["forgets", "fails", "refuses", "is silent"] as const)(
    "while the name server %s, sessions stay and new ones arrive",
    async (mode) => {
      const sessions = [...(await openAll()), await open(haproxy.pooledPort)];
      Object.assign(dns, { mode, queries: 0 });
      await untilTrue("HAProxy has asked often", () => dns.queries > QUERIES_PER_NAME);
      const reached = (await openAll()).map(({ host }) => host);
      dns.mode = "works";
      expect(reached).toEqual(["m1", "m2"]);
      expect(sessions.map(({ socket }) => socket.destroyed)).toEqual([false, false, false]);
    },
  );

  test("a member whose names come back is not taken for the primary until it is", async () => {
    const { socket } = await open(haproxy.writePort);
    zone.set("m3.db.test", m3.address).set("api.m3.db.test", m3.address);
    await untilTrue("m3 is checked", () => m3.checks > 10);
    expect([socket.destroyed, haproxy.said.includes("orders_primary/m3 is UP")]).toEqual([false, false]);
    [m1.passes, m3.passes] = [[], PRIMARY];
    await untilReached(haproxy.writePort, "m3");
  });

  test("a member is followed to new addresses, also that of its API", async () => {
    m2.passes = [];
    const moved = await startHost("moved", authority, STANDBY, at(12, 4, m2));
    zone.set("m2.db.test", "127.0.3.12").set("api.m2.db.test", "127.0.4.12");
    await untilReached(haproxy.readPort, "moved");
    [m3.passes, moved.passes] = [[], PRIMARY];
    await untilReached(haproxy.writePort, "moved");
  });

  /** What the command finds out about these names, on the test's host. */
  function lookUp(...names: readonly string[]) {
    const source = join(import.meta.dir, "../../../src/cli/status/haproxy-lookup.ts");
    const program = `const { lookUpName } = await import(${JSON.stringify(source)});
      console.log(JSON.stringify(await Promise.all(${JSON.stringify(names)}.map(lookUpName))));`;
    return Bun.$`${enter} ${process.execPath} -e ${program}`.json();
  }

  test("the command lets HAProxy follow no name to which DNS would give another address", async () => {
    const expected = {
      "m1.db.test": { isFollowed: true, address: "127.0.3.1" },
      "unknown.db.test": { isFollowed: true, address: null },
      "own.db.test": { isFollowed: true, address: "127.0.3.9" },
      "listed.db.test": { isFollowed: false, address: "127.0.3.1" },
      "overridden.db.test": { isFollowed: false, address: "127.0.3.1" },
      [DUAL_STACK]: { isFollowed: false, address: "127.0.3.9" },
      m1: { isFollowed: false, address: "127.0.3.1" },
    };
    expect(await lookUp(...Object.keys(expected))).toEqual(Object.values(expected));
  });

  test("while the name server fails, no name counts as unknown, and HAProxy starts with the printed addresses", async () => {
    const [known] = await lookUp("m1");
    dns.mode = "fails";
    expect(await lookUp("m1", "m1.db.test")).toEqual([null, null]);
    m1.passes = PRIMARY;
    const directory = mkdtempSync(join(tmpdir(), "guacamole-haproxy-"));
    const servers = [{ ...m1, address: "m1", apiHost: "m1" }];
    const knownNames = new Map([["m1", known]]);
    const second = new Haproxy({ directory, servers, knownNames, authority: authority.pem, enter });
    endings.push(
      () => second.remove(),
      () => rmSync(directory, { recursive: true }),
    );
    await untilTrue("HAProxy has checked m1", () => second.said.includes("_standbys/m1 is DOWN"));
    expect((await open(second.writePort)).host).toBe("m1");
  });
});
