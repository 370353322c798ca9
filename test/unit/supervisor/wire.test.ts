import { describe, expect, test } from "bun:test";
import { parsePidFile } from "../../../src/supervisor/postmaster.ts";
import { supervisorEnvironment } from "../../../src/supervisor/process/spawn.ts";
import { ENCRYPTED_STATE_CHARACTERS_MAX, LineFraming } from "../../../src/supervisor/socket/line-framing.ts";
import { parseEnvelope } from "../../../src/supervisor/socket/parse-request.ts";
import { wording } from "../../support/wording/wording.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

describe("lines of the protocol", () => {
  test("are complete, wherever the bytes were cut", () => {
    const framing = new LineFraming();
    const [first, second] = [bytes('{"a":"é"}\n{').slice(0, 7), bytes('{"a":"é"}\n{').slice(7)];
    expect(framing.push(first)).toEqual([]);
    expect(framing.push(second)).toEqual(['{"a":"é"}']);
    expect(framing.push(bytes("}\n\n"))).toEqual(["{}"]);
  });

  test("without an end are refused", () => {
    expect(() =>
      new LineFraming().push(bytes("x".repeat(ENCRYPTED_STATE_CHARACTERS_MAX + 2 ** 20 + 1))),
    ).toThrow("longer");
  });
});

describe("requests to the supervisor", () => {
  const settings = {
    memberName: "m1",
    clusterId: "11111111-2222-4333-8444-555555555555",
    listenAddresses: "*",
    port: 5432,
    socketDirectory: "/tmp",
    upstream: { host: "h", port: 1 },
    synchronousStandbyNames: { k: 1, names: ["m2"] },
  };

  test.each([
    { kind: "look" },
    { kind: "look", isStarting: true },
    { kind: "reload" },
    { kind: "hello", pid: 7, startTicks: 8 },
    { kind: "extend-lease", epoch: 3, stampMs: 1.5, durationMs: 3000 },
    { kind: "release-lease", epoch: 3 },
    { kind: "discard-aside" },
    { kind: "try-parameters", parameters: { work_mem: "64MB" } },
    { kind: "note-archive", archive: null },
    { kind: "note-archive", archive: { lastWal: null, fromWal: null } },
    {
      kind: "note-archive",
      archive: { lastWal: "000000020000000000000003", lastAncestors: [{ timeline: 1, endLsn: 7 }] },
    },
    { kind: "adopt-restored", epoch: 3, isGivenUp: true },
    { kind: "pledge", epoch: 3 },
    { kind: "start", epoch: 3 },
    { kind: "promote", epoch: 3, timelines: [{ timeline: 2, epoch: 1 }] },
    { kind: "initdb", clusterId: settings.clusterId, options: { encoding: "UTF8", locale: "C" } },
    {
      kind: "initdb",
      clusterId: settings.clusterId,
      options: { encoding: "UTF8", locale: "C", walSegmentMb: 4 },
    },
    {
      kind: "install-certificates",
      caPem: "a\n",
      certificatePem: "b\n",
      privateKeyPem: "c\n",
      revocationsPem: null,
    },
    {
      kind: "rewind",
      epoch: 3,
      timelines: [],
      source: { host: "h", port: 1 },
      forkTimeline: 2,
      forkLsn: 77,
    },
    { kind: "stop", mode: "fast", deadlineMs: 10 },
    { kind: "configure", epoch: 3, timelines: [{ timeline: 1, epoch: 0 }], settings },
    {
      kind: "configure",
      epoch: 3,
      timelines: [],
      settings: { ...settings, parameters: { work_mem: "64MB", "a.b": "" }, toleratesAlterSystem: true },
    },
    {
      kind: "clone",
      clusterId: settings.clusterId,
      epoch: 1,
      timelines: [],
      source: { host: "h", port: 1 },
      replace: null,
    },
  ])("%j is valid", (request) => {
    const parsed = parseEnvelope(JSON.stringify({ id: 1, request }));
    expect(parsed).toMatchObject({ ok: true, value: { id: 1, request } });
  });

  test.each([
    [{ "x = 1 #": "1" }, wording("is-no-name-of-parameter")],
    [{ Work_Mem: "1" }, wording("is-no-name-of-parameter")],
    [{ "some.pem": "1\nfsync = off" }, wording("must-be-one-line")],
    [{ work_mem: 64 }, wording("fields-must-be-string")],
  ])("a parameter cannot add another line: %j", (parameters, says) => {
    const request = { kind: "configure", epoch: 1, timelines: [], settings: { ...settings, parameters } };
    const parsed = parseEnvelope(JSON.stringify({ id: 1, request }));
    expect(parsed.ok).toBe(false);
    if (!parsed.ok) expect(parsed.error.message).toContain(says);
  });

  test.each([
    ["not json", "JSON"],
    [JSON.stringify({ id: 1, request: { kind: "dance" } }), wording("is-not-request", "dance")],
    [
      JSON.stringify({ id: 1, request: { kind: "constructor" } }),
      wording("is-not-request-that-this-supervisor-knows"),
    ],
    [JSON.stringify({ id: 1, request: { kind: "forget-wal", wal: "../x" } }), wording("no-name-of-wal-file")],
    [JSON.stringify({ id: 1, request: { kind: "pledge", epoch: "3" } }), "epoch"],
    [JSON.stringify({ id: 1, request: { kind: "stop", mode: "smart", deadlineMs: 1 } }), "mode"],
    [
      JSON.stringify({
        id: 1,
        request: {
          kind: "configure",
          epoch: 1,
          timelines: [],
          settings: { ...settings, memberName: "m\nx" },
        },
      }),
      wording("fields-must-be-one-line", "memberName"),
    ],
  ])("%s is invalid", (line, says) => {
    const parsed = parseEnvelope(line);
    expect(parsed.ok).toBe(false);
    if (!parsed.ok) expect(parsed.error.message).toContain(says);
  });
});

test("postmaster.pid tells who runs, since when, and whether its sockets are open", () => {
  const start = "4711\n/data\n1760000000\n5432\n/tmp\n127.0.0.1\n  123 456\n";
  expect(parsePidFile(start)).toMatchObject({ pid: 4711, startedAtMs: 1_760_000_000_000, hasSockets: false });
  expect(parsePidFile(`${start}ready   \n`)?.hasSockets).toBe(true);
  expect(parsePidFile("")).toBeNull();
});

test("secrets and variables that change programs are not passed on", () => {
  const environment = {
    PATH: "/bin",
    GUACAMOLE_TOKEN: "x",
    BUN_OPTIONS: "x",
    PGPASSWORD: "x",
    PGDATA: "x",
    LANG: "C",
    PG_OOM_ADJUST_FILE: "/proc/self/oom_score_adj",
    PGBACKREST_STANZA: "orders",
  };
  const { GUACAMOLE_TOKEN, BUN_OPTIONS, PGPASSWORD, PGDATA, ...handedOn } = environment;
  expect(supervisorEnvironment(environment)).toEqual(handedOn);
});
