/** The real HAProxy with the printed configuration, before imitated hosts that are busy, change roles or go into maintenance. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ClientAuthority } from "../../support/identity/client-authority.ts";
import { Haproxy, type HaproxyOptions, whyNoHaproxy } from "../../support/status/haproxy.ts";
import { endAll, endings, open, PRIMARY, STANDBY, startHost } from "../../support/status/imitated-hosts.ts";
import { untilTrue } from "../../support/until.ts";

/** Longer than the frequent checks wait for a handshake. */
const BUSY_MS = 1_200;
/** More connections than it takes failed checks to end a session, of all kinds together. */
const CHECKS = 40;

describe.skipIf(whyNoHaproxy !== null)(`HAProxy's checks (${whyNoHaproxy ?? "real HAProxy"})`, () => {
  type Host = Awaited<ReturnType<typeof startHost>>;
  let m1: Host;
  let m2: Host;
  let m3: Host;
  let haproxy: Haproxy;
  let options: HaproxyOptions;
  const untilSaid = (text: string, from = haproxy.said.length) =>
    untilTrue(text, () => haproxy.said.includes(text, from));
  const untilChecked = (host: Host, wanted = host.checks + CHECKS) =>
    untilTrue(`${host.name} is checked`, () => host.checks >= wanted);

  beforeAll(async () => {
    const authority = await ClientAuthority.create([{ CN: ["cluster"] }]);
    m1 = await startHost("m1", authority, STANDBY);
    m2 = await startHost("m2", authority, PRIMARY);
    m3 = await startHost("m3", authority, STANDBY);
    const directory = mkdtempSync(join(tmpdir(), "guacamole-haproxy-"));
    options = {
      directory,
      servers: [m1, m2, m3],
      authority: authority.pem,
      hasPoolers: true,
      isOneHost: true,
    };
    haproxy = new Haproxy(options);
    endings.push(
      () => haproxy.remove(),
      () => rmSync(directory, { recursive: true }),
    );
    await untilTrue("HAProxy knows the primary", () => haproxy.writesTo === "m2");
    await untilSaid("orders_read/m2 is DOWN", 0);
  });
  afterAll(endAll);

  test("a host's readers keep to one standby, so that a cancel request finds its query", async () => {
    const sessions = await Promise.all(Array.from({ length: 8 }, () => open(haproxy.readPort)));
    expect([...new Set(sessions.map(({ host }) => host))]).toEqual([expect.stringMatching(/^m[13]$/)]);
  });

  test("readers go to the primary while there is no standby", async () => {
    const reached = async () => (await open(haproxy.readPort)).host;
    for (const host of [m1, m3]) host.passes = ["/pooler"];
    await untilSaid("'orders_standbys' has no server");
    expect(await reached()).toBe("m2");
    for (const host of [m1, m3]) host.passes = STANDBY;
    await Promise.all([untilSaid("orders_read/m1 is UP"), untilSaid("orders_read/m3 is UP")]);
    expect(await reached()).toMatch(/^m[13]$/);
  });

  test("readers leave a standby that receives nothing: for another, for the primary, and back to it only as the last one", async () => {
    const reader = () => open(haproxy.readPort);
    const first = await reader();
    const [stale, other] = first.host === "m1" ? [m1, m3] : [m3, m1];
    stale.isStale = true;
    await once(first.socket, "close");
    expect((await reader()).host).toBe(other.name);

    other.passes = [];
    await Promise.all(
      [`standbys/${other.name}`, `survivors/${other.name}`].map((it) => untilSaid(`${it} is DOWN`)),
    );
    expect((await reader()).host).toBe("m2");

    const readerWithoutPrimary = async () => {
      m2.passes = [];
      await Promise.all([untilSaid("orders_primary/m2 is DOWN"), untilSaid("orders_leader/m2 is DOWN")]);
      const last = await reader();
      expect(last.host).toBe(stale.name);
      return last;
    };
    const untilPrimary = await readerWithoutPrimary();
    m2.passes = PRIMARY;
    await Promise.all([once(untilPrimary.socket, "close"), untilSaid("orders_leader/m2 is UP")]);
    const untilStandby = await readerWithoutPrimary();
    other.passes = STANDBY;
    await once(untilStandby.socket, "close");
    expect((await reader()).host).toBe(other.name);

    m2.passes = PRIMARY;
    await Promise.all([untilSaid("orders_primary/m2 is UP"), untilSaid("orders_leader/m2 is UP")]);
    stale.isStale = false;
    await untilSaid(`orders_read/${stale.name} is UP`);
  });

  test("busy hosts keep their sessions, and get new ones", async () => {
    const ports = [haproxy.writePort, haproxy.readPort, haproxy.pooledPort];
    const sessions = await Promise.all(ports.map((port) => open(port)));
    for (const host of [m1, m2, m3]) host.delayMs = BUSY_MS;
    await Promise.all([untilSaid("orders_primary/m2 is DOWN"), untilSaid("'orders_poolers' has no server")]);
    await untilChecked(m2);
    const reached = (await Promise.all(ports.map((port) => open(port)))).map(({ host }) => host);
    expect(reached).toEqual(["m2", expect.stringMatching(/^m[13]$/), expect.stringMatching(/^m\d$/)]);
    for (const host of [m1, m2, m3]) host.delayMs = 0;
    await Promise.all([untilSaid("orders_primary/m2 is UP"), untilChecked(m2)]);
    expect(sessions.map(({ socket }) => socket.destroyed)).toEqual([false, false, false]);
  });

  test("a held 200 that has become wrong on its way ends no writer of the real primary", async () => {
    const { socket } = await open(haproxy.writePort);
    const from = haproxy.said.length;
    m3.isHeldAnswerOld = true;
    await untilChecked(m3);
    m3.isHeldAnswerOld = false;
    expect([socket.destroyed, haproxy.said.includes("orders_primary/m3 is UP", from)]).toEqual([
      false,
      false,
    ]);
  });

  test("a writer that a stopped server refuses does not reach that server when it is back", async () => {
    m2.server.close();
    const refused = open(haproxy.writePort);
    await untilChecked(m2, m2.checks + 6);
    await once(m2.server.listen(m2.postgresPort, "127.0.0.1"), "listening");
    expect((await refused).host).toBe("");
  });

  test("a writer does not reach the former primary while its last check still says that it is the primary", async () => {
    const { promise, resolve: answer } = Promise.withResolvers<void>();
    const checks = m2.checks;
    Object.assign(m2, { answers: promise, passes: STANDBY });
    await untilChecked(m2, checks + 4);
    m3.passes = PRIMARY;
    await untilSaid("orders_primary/m3 is UP");
    const session = open(haproxy.writePort);
    // This round trip lets HAProxy accept the writer before the former primary answers.
    await open(haproxy.readPort);
    answer();
    expect((await session).host).toBe("m3");
    [m2.passes, m3.passes] = [PRIMARY, STANDBY];
    await Promise.all(
      ["orders_primary/m2 is UP", "orders_primary/m3 is DOWN"].map((each) => untilSaid(each)),
    );
  });

  test("a member that has just taken over gets new writers while the former primary still counts as up", async () => {
    const directory = mkdtempSync(join(options.directory, "takeover-"));
    // The former primary is not asked again, and a session that waited for its next check would wait for ever.
    // No handshake times out either, as it would on a busy host.
    const edit = (config: string) =>
      config.replaceAll(/(?<= inter | inspect-delay )1000ms|(?<= connect )500ms/g, "1h");
    const unhurried = new Haproxy({ ...options, directory, edit });
    endings.push(() => unhurried.remove());
    await untilTrue("HAProxy knows the standbys", () =>
      ["primary/m1", "primary/m3", "leader/m3"].every((each) => unhurried.said.includes(`${each} is DOWN`)),
    );
    // The primary's first check has two requests, and HAProxy logs nothing when it passes.
    await untilChecked(m2);
    [m2.passes, m3.passes] = [STANDBY, PRIMARY];
    await untilTrue("m3 passes", () =>
      ["primary/m3", "leader/m3"].every((each) => unhurried.said.includes(`${each} is UP`)),
    );
    expect((await open(unhurried.writePort)).host).toBe("m3");
    expect(unhurried.said).not.toContain("orders_primary/m2 is DOWN");
    unhurried.remove();
    await untilTrue("writers go to m3", () => haproxy.writesTo === "m3");
    [m2.passes, m3.passes] = [PRIMARY, STANDBY];
    await untilTrue(
      "writers reach m2",
      async () => haproxy.writesTo === "m2" && (await open(haproxy.writePort)).host === "m2",
    );
  });

  test("a primary that has not been writable since its start gets no session, unless it passes /primary", async () => {
    m2.passes = ["/leader", "/unconfirmed", "/pooler"];
    await Promise.all([untilSaid("orders_primary/m2 is DOWN"), untilChecked(m2)]);
    expect((await open(haproxy.writePort)).host).toBe("");
    m2.passes = [...PRIMARY, "/unconfirmed"];
    await untilSaid("orders_primary/m2 is UP");
    expect((await open(haproxy.writePort)).host).toBe("m2");
    m2.passes = PRIMARY;
    await untilSaid("orders_unconfirmed/m2 is DOWN");
  });

  test("writers stay while commits wait for a standby, and leave when another member is the primary", async () => {
    const { socket } = await open(haproxy.writePort);
    m2.passes = ["/leader", "/pooler"];
    await Promise.all([untilSaid("orders_primary/m2 is DOWN"), untilChecked(m2)]);
    expect([socket.destroyed, (await open(haproxy.writePort)).host]).toEqual([false, "m2"]);
    // The former primary still passes /leader, so only the new one can end this session.
    m3.passes = PRIMARY;
    await untilTrue("the session ends", () => socket.destroyed);
    await untilTrue("writers reach m3", async () => (await open(haproxy.writePort)).host === "m3");
    m2.passes = STANDBY;
  });

  test("nobody writes to a member that does not claim to be the primary", async () => {
    const { socket } = await open(haproxy.writePort);
    m3.passes = ["/pooler"];
    await untilTrue("the session ends", () => socket.destroyed);
    await untilTrue("writers are refused", async () => (await open(haproxy.writePort)).host === "");
  });

  test("a pooler in maintenance keeps its clients, and new ones use another until it is back", async () => {
    const { socket, host } = await open(haproxy.pooledPort);
    const used = [m1, m2, m3].find(({ name }) => name === host) as Host;
    used.passes = [];
    await Promise.all([untilSaid(`orders_poolers/${host} is DOWN`), untilChecked(used)]);
    const next = (await open(haproxy.pooledPort)).host;
    expect([socket.destroyed, next]).toEqual([false, expect.stringMatching(new RegExp(`^(?!${host})m\\d$`))]);
    used.passes = STANDBY;
    await untilSaid(`orders_poolers/${host} is UP`);
    for (let again = 0; again < 10; again += 1) expect((await open(haproxy.pooledPort)).host).toBe(host);
  });

  test("application hosts spread over the poolers, and only those of an absent pooler move", async () => {
    const shared = new Haproxy({
      ...options,
      directory: mkdtempSync(join(options.directory, "shared-")),
      isShared: true,
    });
    endings.push(() => shared.remove());
    const sources = Array.from({ length: 24 }, (_, index) => `127.0.2.${index + 1}`);
    const reached = () =>
      Promise.all(sources.map(async (from) => (await open(shared.pooledPort, from)).host));
    await untilTrue("HAProxy serves", async () => !(await reached()).includes(""));
    const before = await reached();
    expect(new Set(before).size).toBe(3);
    m3.passes = [];
    await untilTrue("m3 is left", async () => !(await reached()).includes("m3"));
    expect(await reached()).toEqual(before.map((host) => (host === "m3" ? "m1" : host)));
    m3.passes = STANDBY;
    await untilTrue("m3 is used again", async () => (await reached()).includes("m3"));
    expect(await reached()).toEqual(before);
  });

  test("it starts without a warning with a hard limit of 1,024 descriptors", async () => {
    const directory = mkdtempSync(join(options.directory, "limited-"));
    const limited = new Haproxy({ ...options, directory, enter: ["prlimit", "--nofile=1024"] });
    endings.push(() => limited.remove());
    await untilTrue("HAProxy serves", async () => (await open(limited.pooledPort)).host !== "");
    const warnings = limited.said.split("\n").filter((line) => /WARNING|ALERT/.test(line));
    expect(warnings.filter((line) => !/ is (UP|DOWN)|has no server/.test(line))).toEqual([]);
  });

  test("the kernel probes the idle sessions of each port within seconds", async () => {
    m2.passes = PRIMARY;
    await untilTrue("writers reach m2", async () => (await open(haproxy.writePort)).host === "m2");
    await Promise.all([haproxy.readPort, haproxy.pooledPort].map((port) => open(port)));
    const toServers = [m1, m2, m3].map(({ postgresPort }) => `dport = :${postgresPort}`).join(" or ");
    const sockets = (await Bun.$`ss -Htno state established ${toServers}`.text()).trim().split("\n");
    expect(sockets.length).toBeGreaterThanOrEqual(3);
    expect(
      sockets.filter((line) => /timer:\(keepalive,(\d+min|\d\dsec)|^(?!.*keepalive)/.test(line)),
    ).toEqual([]);
  });
});
