/** The real HAProxy with the printed configuration, before imitated hosts that are busy, change roles or go into maintenance. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ClientAuthority } from "../../support/identity/client-authority.ts";
import { Haproxy, whyNoHaproxy } from "../../support/status/haproxy.ts";
import { untilTrue } from "../../support/until.ts";

/** Longer than the frequent checks wait for a handshake. */
const BUSY_MS = 1_200;
/** More connections than it takes failed checks to end a session, of all kinds together. */
const CHECKS = 40;

const endings: (() => unknown)[] = [];
const ignore = () => undefined;

async function listen(serve: (socket: Socket) => void) {
  const server = createServer((socket) => serve(socket.on("error", ignore))).listen(0, "127.0.0.1");
  await once(server, "listening");
  endings.push(() => server.close());
  return { server, port: (server.address() as AddressInfo).port };
}

/** Its server and its pooler say the host's name. Its API begins each handshake after `delayMs`, and waits for `answers`. */
async function startHost(name: string, authority: ClientAuthority, passes: readonly string[]) {
  const state = { passes, delayMs: 0, checks: 0, answers: Promise.resolve() };
  const { cert, key } = await authority.issue({ subject: [{ CN: [name] }], usage: "serverAuth" });
  const api = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    tls: { cert, key },
    fetch: async ({ url }) => {
      await state.answers;
      return new Response(null, { status: state.passes.some((path) => url.endsWith(path)) ? 200 : 503 });
    },
  });
  endings.push(() => api.stop(true));
  const { port: apiPort } = await listen((socket) => {
    state.checks += 1;
    const forward = () => socket.pipe(connect(api.port ?? 0, "127.0.0.1").on("error", ignore)).pipe(socket);
    setTimeout(forward, state.delayMs);
  });
  const { server, port } = await listen((socket) => socket.write(name));
  return Object.assign(state, {
    name,
    server,
    address: "127.0.0.1",
    apiPort,
    postgresPort: port,
    poolerPort: port,
  });
}

/** @returns the session, and the host that it has reached; "" if it was refused. */
async function open(port: number): Promise<{ socket: Socket; host: string }> {
  const socket = connect(port, "127.0.0.1").on("error", ignore);
  endings.push(() => socket.destroy());
  const host = await new Promise<string>((resolve) =>
    socket.on("data", (data) => resolve(String(data))).on("close", () => resolve("")),
  );
  return { socket, host };
}

const PRIMARY = ["/primary", "/leader", "/pooler"];
const STANDBY = ["/replica", "/pooler"];

describe.skipIf(whyNoHaproxy !== null)(`HAProxy's checks (${whyNoHaproxy ?? "real HAProxy"})`, () => {
  type Host = Awaited<ReturnType<typeof startHost>>;
  let m1: Host;
  let m2: Host;
  let m3: Host;
  let haproxy: Haproxy;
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
    haproxy = new Haproxy({
      directory,
      servers: [m1, m2, m3],
      authority: authority.pem,
      hasPoolers: true,
      isOneHost: true,
    });
    endings.push(
      () => haproxy.remove(),
      () => rmSync(directory, { recursive: true }),
    );
    await untilTrue("HAProxy knows the primary", () => haproxy.writesTo === "m2");
    await untilSaid("orders_read/m2 is DOWN", 0);
  });
  afterAll(() => Promise.all(endings.map((end) => end())));

  test("a host's readers keep to one standby, so that a cancel request finds its query", async () => {
    const sessions = await Promise.all(Array.from({ length: 8 }, () => open(haproxy.readPort)));
    expect([...new Set(sessions.map(({ host }) => host))]).toEqual([expect.stringMatching(/^m[13]$/)]);
  });

  test("readers go to the primary while there is no standby", async () => {
    const reached = async () => (await open(haproxy.readPort)).host;
    for (const host of [m1, m3]) host.passes = ["/pooler"];
    await untilSaid("'orders_read' has no server");
    expect(await reached()).toBe("m2");
    for (const host of [m1, m3]) host.passes = STANDBY;
    await Promise.all([untilSaid("orders_read/m1 is UP"), untilSaid("orders_read/m3 is UP")]);
    expect(await reached()).toMatch(/^m[13]$/);
  });

  test("busy hosts keep their sessions, and get new ones", async () => {
    const ports = [haproxy.writePort, haproxy.readPort, haproxy.pooledPort];
    const sessions = await Promise.all(ports.map(open));
    for (const host of [m1, m2, m3]) host.delayMs = BUSY_MS;
    await Promise.all([untilSaid("orders_primary/m2 is DOWN"), untilSaid("'orders_poolers' has no server")]);
    await untilChecked(m2);
    const reached = (await Promise.all(ports.map(open))).map(({ host }) => host);
    expect(reached).toEqual(["m2", expect.stringMatching(/^m[13]$/), expect.stringMatching(/^m\d$/)]);
    for (const host of [m1, m2, m3]) host.delayMs = 0;
    await Promise.all([untilSaid("orders_primary/m2 is UP"), untilChecked(m2)]);
    expect(sessions.map(({ socket }) => socket.destroyed)).toEqual([false, false, false]);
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

  test("a pooler in maintenance keeps its clients, and new ones stay with another", async () => {
    const { socket, host } = await open(haproxy.pooledPort);
    const used = [m1, m2, m3].find(({ name }) => name === host) as Host;
    used.passes = [];
    await Promise.all([untilSaid(`orders_poolers/${host} is DOWN`), untilChecked(used)]);
    const next = (await open(haproxy.pooledPort)).host;
    expect([socket.destroyed, next]).toEqual([false, expect.stringMatching(new RegExp(`^(?!${host})m\\d$`))]);
    used.passes = STANDBY;
    await untilSaid(`orders_poolers/${host} is UP`);
    for (let again = 0; again < 10; again += 1) expect((await open(haproxy.pooledPort)).host).toBe(next);
  });
});
