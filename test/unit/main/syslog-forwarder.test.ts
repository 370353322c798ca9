/** Against real sockets: what is sent, what is not, and what happens while nobody listens. */

import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SyslogForwarder } from "../../../src/agent/history/syslog-forwarder.ts";
import { LoopDriver } from "../../../src/agent/side-loops.ts";
import { describeChange } from "../../../src/api/history/describe-audit.ts";
import type { AuditRecordDocument } from "../../../src/api/history/event-documents.ts";
import { apply } from "../../../src/cluster/apply.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import { parseSyslogTarget, type SyslogConfig, syslogTargetName } from "../../../src/config/syslog-target.ts";
import { openSyslog } from "../../../src/logging/syslog-link.ts";
import {
  parseLocalSyslog,
  parseSyslog,
  receiveStream,
  receiveUdp,
  receiveUnix,
  type SyslogReceiver,
} from "../../support/history/syslog-receivers.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { until } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";
import { selfSigned } from "../api/certificates.ts";
import { ADMIN, checkedApi, createFake, type Fake, M1, M2, OPERATOR, stateOf } from "../api/fixture.ts";

let directory: string;
let fake: Fake;
const drivers = new Map<SyslogForwarder, LoopDriver>();
const receivers: SyslogReceiver[] = [];

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "syslog-forwarder-"));
  fake = living();
});
afterEach(async () => {
  for (const driver of drivers.values()) await driver.stop();
  drivers.clear();
  for (const receiver of receivers.splice(0)) receiver.close();
  rmSync(directory, { recursive: true, force: true });
});

/** Commands are carried out, and their events kept. */
function living(): Fake {
  const made = createFake();
  made.state = stateOf();
  made.onCommand = (command) => {
    const { state, outcome, events } = apply(made.state, command);
    made.state = state;
    for (const event of events) made.events.push({ ...event, id: (made.events.at(-1)?.id ?? 0) + 1 });
    made.next = { kind: "applied", outcome };
    made.changed();
  };
  return made;
}

function configFor(target: string, caFile: string | null = null): SyslogConfig {
  const parsed = parseSyslogTarget(target);
  if (parsed === null) throw new Error(target);
  return { target: parsed, facility: 10, caFile };
}

function forwarderTo(config: SyslogConfig, isAttached = true): SyslogForwarder {
  const forwarder = new SyslogForwarder({
    target: syslogTargetName(config.target),
    facility: config.facility,
    describeChange,
    open: () => openSyslog(config, realClock),
    positionFile: join(directory, "audit-sent"),
    hostName: "db1",
    version: "0.2.0",
    processId: 7,
    clock: realClock,
    log: fake.ports.log,
  });
  const driver = new LoopDriver(forwarder, { clock: realClock, log: fake.ports.log });
  drivers.set(forwarder, driver);
  driver.start(fake.ports.consensus());
  if (isAttached) forwarder.attach(fake.ports.consensus() as Consensus, M1);
  return forwarder;
}

function kept<R extends SyslogReceiver>(receiver: R): R {
  receivers.push(receiver);
  return receiver;
}

/** Asks a member of the cluster, over the network; null: the one that has the forwarder. */
async function ask(
  method: string,
  path: string,
  body: unknown,
  { token = OPERATOR, asked = null as SyslogForwarder | null, member = M1 } = {},
): Promise<number> {
  fake.selfId = member;
  const ports = {
    ...fake.ports,
    ...(asked === null ? {} : { onAttempt: (record: AuditRecordDocument) => asked.enqueue(record) }),
  };
  const request = new Request(`http://localhost${path}`, {
    method,
    headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
    ...(method === "GET" ? {} : { body: JSON.stringify(body) }),
  });
  return (await checkedApi(ports).handle(request, "network", () => "10.0.0.9")).status;
}

const pause = (reason: string) => ({ reason });
const parsed = ({ target, messages }: SyslogReceiver) =>
  messages.map((message) => (target.startsWith("unix:") ? parseLocalSyslog(message) : parseSyslog(message)));
const told = (receiver: SyslogReceiver) =>
  parsed(receiver).map(({ messageId, content }) => {
    const { request = "", code = null, lost = null } = content;
    return [messageId, code ?? lost ?? request].join(" ");
  });
const when = (what: string, isSo: () => boolean) => until(what, async () => (isSo() ? true : null));
const gets = (receiver: SyslogReceiver, count: number) =>
  when(`${count} messages`, () => receiver.messages.length >= count);

const ways: readonly [string, () => Promise<{ receiver: SyslogReceiver; config: SyslogConfig }>][] = [
  [
    "the datagram socket of the host",
    async () => {
      const receiver = kept(receiveUnix(join(directory, "log")));
      return { receiver, config: configFor(receiver.target) };
    },
  ],
  [
    "UDP",
    async () => {
      const receiver = kept(await receiveUdp());
      return { receiver, config: configFor(receiver.target) };
    },
  ],
  [
    "TCP",
    async () => {
      const receiver = kept(receiveStream());
      return { receiver, config: configFor(receiver.target) };
    },
  ],
  [
    "TLS",
    async () => {
      const { tls, caFile } = await certified("127.0.0.1");
      const receiver = kept(receiveStream(tls));
      return { receiver, config: configFor(receiver.target, caFile) };
    },
  ],
];

/** What a daemon shows, and the file with the authority that vouches for it. */
async function certified(address: string) {
  const tls = await selfSigned("log", address);
  const caFile = join(directory, `ca-${drivers.size}.pem`);
  writeFileSync(caFile, tls.cert);
  return { tls, caFile };
}

describe("changes and refusals", () => {
  test.each(ways)(
    "reach a daemon over %s, each once, with author, address and contents",
    async (_name, begin) => {
      const { receiver, config } = await begin();
      const forwarder = forwarderTo(config);
      expect(await ask("POST", "/v1/pause", pause("storage"))).toBe(201);
      await gets(receiver, 1);
      expect(await ask("POST", "/v1/tokens", { scope: "admin" }, { asked: forwarder })).toBe(403);
      await gets(receiver, 2);
      expect(told(receiver)).toEqual(["audit.change POST /v1/pause", "audit.refused scope-insufficient"]);
      const [change, refused] = parsed(receiver);
      // A host's own daemon knows its name, and loses nothing on the way.
      const isLocal = config.target.kind === "unix";
      expect(change).toMatchObject({ facility: 10, severity: 5, app: "guacamole", processId: "7" });
      if (!isLocal) expect(change).toMatchObject({ host: "db1", sequence: 1 });
      expect(change?.content).toMatchObject({
        id: `change-${fake.events.at(-1)?.id}`,
        outcome: "changed",
        by: "operator-1",
        address: "10.0.0.9",
        member: "m1",
        values: [{ path: "pauses[0]", before: null }],
      });
      expect(refused).toMatchObject({ severity: 4, content: { outcome: "refused", status: 403 } });
      if (!isLocal) expect(refused).toMatchObject({ sequence: 2 });
      expect(forwarder.status).toMatchObject({ problem: null, waiting: 0, lost: 0 });
    },
  );

  test("of other members are sent by those, and secrets are masked", async () => {
    const receiver = kept(receiveUnix(join(directory, "log")));
    forwarderTo(configFor(receiver.target));
    await ask("POST", "/v1/pause", pause("elsewhere"), { member: M2 });
    const verifier =
      "SCRAM-SHA-256$4096:QUFBQUFBQUFBQUFBQUFBQQ==$QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=:QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=";
    const status = await ask("PUT", "/v1/access/roles/app", { password: verifier }, { token: ADMIN });
    expect(status).toBe(200);
    await gets(receiver, 1);
    expect(told(receiver)).toEqual(["audit.change PUT /v1/access/roles/app"]);
    expect(receiver.messages[0]).not.toContain("QUFBQUFB");
  });

  test("from the time when the member was down are sent when it is back, none of them twice", async () => {
    const receiver = kept(receiveUnix(join(directory, "log")));
    const config = configFor(receiver.target);
    const before = forwarderTo(config);
    await ask("POST", "/v1/pause", pause("a"));
    await gets(receiver, 1);
    await drivers.get(before)?.stop();
    await ask("POST", "/v1/pause", pause("b"));
    forwarderTo(config);
    await gets(receiver, 2);
    await ask("POST", "/v1/pause", pause("c"));
    await gets(receiver, 3);
    const ids = parsed(receiver).map(({ content }) => content["id"]);
    expect(new Set(ids).size).toBe(3);
    expect(ids).toHaveLength(3);
  });

  test("that the audit trail has dropped meanwhile are reported as lost; another member's position does not count", async () => {
    const receiver = kept(receiveUnix(join(directory, "log")));
    const config = configFor(receiver.target);
    await ask("POST", "/v1/pause", pause("a"));
    const [first, second] = fake.events;
    if (first === undefined || second === undefined) throw new Error("a change makes events");
    const forwarder = forwarderTo(config);
    await gets(receiver, 1);
    await drivers.get(forwarder)?.stop();
    expect(readFileSync(join(directory, "audit-sent"), "utf8")).toBe(`${M1} ${second.id}\n`);
    fake.events.splice(0, fake.events.length, { ...second, id: second.id + 10 });
    const back = forwarderTo(config);
    await gets(receiver, 3);
    expect(told(receiver)).toEqual([
      "audit.change POST /v1/pause",
      "audit.lost 9",
      "audit.change POST /v1/pause",
    ]);
    expect(back.status.lost).toBe(9);
    await drivers.get(back)?.stop();
    writeFileSync(join(directory, "audit-sent"), `${M2} ${second.id + 10}\n`);
    forwarderTo(config);
    await gets(receiver, 4);
    expect(told(receiver).at(-1)).toBe("audit.change POST /v1/pause");
  });
});

describe("a syslog daemon that does not answer", () => {
  test("is reported, delays nothing, and gets what it missed", async () => {
    const path = join(directory, "log");
    const forwarder = forwarderTo(configFor(`unix:${path}`));
    expect(await ask("POST", "/v1/pause", pause("a"))).toBe(201);
    await ask("POST", "/v1/tokens", { scope: "admin" }, { asked: forwarder });
    await when("it is told", () => forwarder.status.problem !== null);
    expect(forwarder.status).toMatchObject({
      problem: wording("there-is-no-such-socket"),
      waiting: 1,
      lost: 0,
    });
    expect(fake.logged).toContain("audit.syslog-away");
    const receiver = kept(receiveUnix(path));
    await gets(receiver, 2);
    await when("all is well", () => forwarder.status.problem === null);
    expect(told(receiver)).toEqual(["audit.refused scope-insufficient", "audit.change POST /v1/pause"]);
    expect(fake.logged.filter((event) => /^(audit.syslog|loop)/.test(event))).toEqual([
      "audit.syslog-away",
      "loop.recovered",
    ]);
  });

  test("for a long time misses the oldest refusals, and learns how many", async () => {
    const path = join(directory, "log");
    const forwarder = forwarderTo(configFor(`unix:${path}`), false);
    const record = { at: "2026-01-01T00:00:00.000Z", outcome: "refused", values: [], untold: 0 };
    for (let at = 0; at < 1_003; at += 1)
      forwarder.enqueue({ ...record, id: `attempt-${at}`, code: `c${at}` } as never);
    expect(forwarder.status).toMatchObject({ waiting: 1_000, lost: 3 });
    await when("it is told", () => forwarder.status.problem !== null);
    const receiver = kept(receiveUnix(path));
    await gets(receiver, 1_001);
    expect(told(receiver).slice(0, 2)).toEqual(["audit.lost 3", "audit.refused c3"]);
    expect(told(receiver)).toHaveLength(1_001);
  });

  test("over TCP gets a new connection", async () => {
    const first = receiveStream();
    const config = configFor(first.target);
    const forwarder = forwarderTo(config);
    await ask("POST", "/v1/pause", pause("a"));
    await gets(first, 1);
    first.close();
    const port = Number(first.target.split(":").at(-1));
    const second = kept(receiveStream(null, port));
    // The event loop reports a later connection only after the end of the first one, which the forwarder must have seen.
    (await Bun.connect({ hostname: "127.0.0.1", port, socket: { data: () => undefined } })).end();
    await ask("POST", "/v1/pause", pause("b"));
    await gets(second, 1);
    expect(told(second)).toEqual(["audit.change POST /v1/pause"]);
    await when("all is well", () => forwarder.status.problem === null);
  });

  test("or does not read does not prevent a member from stopping", async () => {
    const receiver = kept(receiveUnix(join(directory, "log"), false));
    const forwarder = forwarderTo(configFor(receiver.target), false);
    const record = { at: "2026-01-01T00:00:00.000Z", outcome: "refused", values: [], untold: 0 };
    for (let at = 0; at < 900; at += 1) forwarder.enqueue({ ...record, id: `attempt-${at}` } as never);
    await when("it is full", () => forwarder.status.waiting > 0);
    await drivers.get(forwarder)?.stop();
    expect(forwarder.status.waiting).toBeGreaterThan(0);
  });
});

describe("over TLS nothing is sent", () => {
  test("to a daemon with a certificate of another CA, or for another name", async () => {
    const { tls } = await certified("127.0.0.1");
    const receiver = kept(receiveStream(tls));
    const other = await certified("127.0.0.1");
    const strange = forwarderTo(configFor(receiver.target, other.caFile));
    await ask("POST", "/v1/pause", pause("a"));
    await when("it is refused", () => strange.status.problem !== null);
    expect(strange.status.problem).toContain(wording("its-certificate-is-not-trusted"));
    await drivers.get(strange)?.stop();
    const named = await certified("127.0.0.2");
    const misnamed = kept(receiveStream(named.tls));
    const wrong = forwarderTo(configFor(misnamed.target, named.caFile));
    await when("it is refused", () => wrong.status.problem !== null);
    expect(wrong.status.problem).toContain(wording("its-certificate-is-not-trusted"));
    expect([...receiver.messages, ...misnamed.messages]).toEqual([]);
  });
});
