import { describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { AuditPageDocument, EventPageDocument } from "../../../../src/api/history/event-documents.ts";
import type { Origin } from "../../../../src/api/http/access.ts";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { Api } from "../../../../src/api/server/create-api.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { ProposeResult } from "../../../../src/cluster/consensus.ts";
import { ADMIN, checkedApi, createFake, type Fake, OPERATOR, SECRET, stateOf, VIEWER } from "../fixture.ts";

interface Ask {
  readonly token?: string | null;
  readonly body?: unknown;
  readonly address?: string | null;
  readonly origin?: Origin;
}

class Living {
  nowMs = 5_000;
  readonly fake: Fake;
  readonly api: Api;

  constructor() {
    const { clock } = createFake().ports;
    this.fake = createFake({ clock: { ...clock, wallMs: () => this.nowMs, nowMs: () => this.nowMs } });
    const { tokens } = stateOf();
    this.fake.state = stateOf({
      tokens: tokens.map((token) => (token.id === "operator-1" ? { ...token, name: "ann" } : token)),
    });
    const seen = new Map<string, ProposeResult>();
    this.fake.onCommand = (command) => {
      const before = seen.get(command.id);
      if (before === undefined) {
        const { state, outcome, events } = apply(this.fake.state, command);
        this.fake.state = state;
        for (const event of events)
          this.fake.events.push({ ...event, id: (this.fake.events.at(-1)?.id ?? 0) + 1 });
        seen.set(command.id, { kind: "applied", outcome });
      }
      this.fake.next = seen.get(command.id) ?? null;
    };
    this.api = checkedApi(this.fake.ports);
  }

  ask(method: string, path: string, options: Ask = {}): Promise<Response> {
    const { token = ADMIN, body, address = "10.0.0.9", origin = "network" } = options;
    this.nowMs += 1;
    const headers = new Headers({ "content-type": "application/json" });
    if (token !== null) headers.set("authorization", `Bearer ${token}`);
    const request = new Request(`http://localhost${path}`, {
      method,
      headers,
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    return this.api.handle(request, origin, () => address);
  }

  async trail(query = ""): Promise<AuditPageDocument> {
    return (await (await this.ask("GET", `/v1/audit${query}`)).json()) as AuditPageDocument;
  }
}

const shortly = ({ records }: AuditPageDocument) =>
  records.map(({ by, request, kind, code }) => `${by} ${request} ${kind ?? code}`);

describe("the audit trail over HTTP", () => {
  test("has changes and refusals ordered by time, with author, address and contents", async () => {
    const living = new Living();
    await living.ask("POST", "/v1/pause", { token: OPERATOR, body: { reason: "storage" } });
    await living.ask("POST", "/v1/pause", { token: VIEWER, body: { reason: "other" } });
    await living.ask("POST", "/v1/pause", { token: OPERATOR, body: { reason: "storage" } });
    await living.ask("POST", "/v1/pause", { token: OPERATOR, body: { reason: 7 } });
    await living.ask("GET", "/v1/cluster", { token: null });
    await living.ask("DELETE", "/v1/pause", { token: null, origin: "local", address: null });
    const page = await living.trail();
    expect(page.answeredBy).toBe("m1");
    expect(shortly(page)).toEqual([
      "operator-1 POST /v1/pause pause",
      "viewer-1 POST /v1/pause scope-insufficient",
      "operator-1 POST /v1/pause paused-already",
      "operator-1 POST /v1/pause invalid-request",
      "null GET /v1/cluster token-missing",
      "local DELETE /v1/pause resume",
    ]);
    expect(page.records[0]).toMatchObject({
      at: "1970-01-01T00:00:05.001Z",
      outcome: "changed",
      byName: "ann",
      address: "10.0.0.9",
      values: [{ path: "pauses[0]", before: null }],
      untold: 0,
    });
    expect(page.records[0]?.values[0]?.after).toContain("storage");
    expect(page.records[1]).toMatchObject({ outcome: "refused", status: 403, address: "10.0.0.9" });
    expect(page.records.map(({ named }) => named)).toEqual([[], ["reason"], ["reason"], ["reason"], [], []]);
    expect(page.records[5]?.address).toBeNull();
  });

  test("shows which fields a refused change was about, and no values", async () => {
    const living = new Living();
    const body = {
      cluster: { archive_command: "scp -i hush %p", work_mem: "1MB" },
      members: { m1: {} },
      list: [1],
    };
    await living.ask("PATCH", "/v1/parameters", { token: VIEWER, body });
    const text = JSON.stringify((await living.trail()).records);
    expect(text).toContain('["cluster.archive_command","cluster.work_mem","members.m1","list[0]"]');
    expect(text).not.toContain("hush");
  });

  test("is read page by page, without gaps or repetitions", async () => {
    const living = new Living();
    for (let at = 0; at < 20; at += 1) {
      const token = at % 3 === 0 ? VIEWER : OPERATOR;
      await living.ask("POST", "/v1/pause", { token, body: { reason: `r${at}` } });
    }
    const whole = shortly(await living.trail("?limit=1000"));
    expect(whole).toHaveLength(20);
    for (const limit of [1, 2, 7, 20]) {
      const read: string[] = [];
      let after = "0.0";
      while (true) {
        const page = await living.trail(`?limit=${limit}&after=${after}`);
        read.push(...shortly(page));
        after = page.next;
        if (page.records.length < limit) break;
      }
      expect([limit, read]).toEqual([limit, whole]);
    }
  });

  test("can be filtered by author and time", async () => {
    const living = new Living();
    await living.ask("POST", "/v1/pause", { token: OPERATOR, body: { reason: "a" } });
    await living.ask("POST", "/v1/pause", { body: { reason: "b" } });
    await living.ask("POST", "/v1/tokens", { token: OPERATOR, body: { scope: "admin" } });
    const mine = ["operator-1 POST /v1/pause pause", "operator-1 POST /v1/tokens scope-insufficient"];
    expect(shortly(await living.trail("?by=ann"))).toEqual(mine);
    expect(shortly(await living.trail("?by=operator-1"))).toEqual(mine);
    expect(shortly(await living.trail("?since=1970-01-01T00:00:05.003Z"))).toEqual([mine[1] ?? ""]);
    const wrong = await living.ask("GET", "/v1/audit?since=soon");
    expect([wrong.status, ((await wrong.json()) as ProblemDocument).code]).toEqual([422, "invalid-request"]);
  });

  test("has one entry for a request that is repeated with its key", async () => {
    const living = new Living();
    for (let count = 0; count < 3; count += 1) {
      const headers = { authorization: `Bearer ${ADMIN}`, "idempotency-key": "k" };
      const body = JSON.stringify({ reason: "once" });
      const request = new Request("http://localhost/v1/pause", {
        method: "POST",
        headers: { ...headers, "content-type": "application/json" },
        body,
      });
      await checkedApi(living.fake.ports).handle(request, "network");
    }
    expect(shortly(await living.trail())).toEqual(["admin-1 POST /v1/pause pause"]);
  });

  test("names the member that was asked and the reason, has an id per entry, and records who downloaded a backup", async () => {
    const living = new Living();
    living.fake.backupPath = join(mkdtempSync(join(tmpdir(), "audit-")), "backup");
    writeFileSync(living.fake.backupPath, "x");
    await living.ask("POST", "/v1/pause", { body: { reason: "a" } });
    await (await living.ask("GET", "/v1/backup")).text();
    await living.ask("POST", "/v1/pause", { token: VIEWER, body: { reason: "b" } });
    const { records } = await living.trail();
    expect(records.map(({ outcome, member, code }) => [outcome, member, code])).toEqual([
      ["changed", "m1", null],
      ["read", "m1", null],
      ["refused", "m1", "scope-insufficient"],
    ]);
    expect(records.map(({ id }) => id.replace(/[0-9]+$/, ""))).toEqual([
      "change-",
      "attempt-m1-",
      "attempt-m1-",
    ]);
    expect(new Set(records.map(({ id }) => id)).size).toBe(3);
  });

  test("is not visible in the events that a viewer reads", async () => {
    const living = new Living();
    await living.ask("POST", "/v1/pause", { token: OPERATOR, body: { reason: "a" } });
    const text = await (await living.ask("GET", "/v1/events", { token: VIEWER })).text();
    const { events, next } = JSON.parse(text) as EventPageDocument;
    expect(events.map(({ name }) => name)).toEqual(["failover.paused"]);
    expect(next).toBe(2);
    expect(text).not.toContain("10.0.0.9");
    expect((await living.ask("GET", "/v1/audit", { token: VIEWER })).status).toBe(403);
  });

  test("is also in the log, with changes and refusals", async () => {
    const living = new Living();
    await living.ask("POST", "/v1/pause", { token: OPERATOR, body: { reason: "a" } });
    await living.ask("POST", "/v1/pause", { token: VIEWER, body: { reason: "b" } });
    await living.ask("GET", "/v1/backup", { token: VIEWER });
    await living.ask("GET", "/v1/cluster", { token: VIEWER });
    expect(living.fake.logged).toEqual(["audit.change", "audit.refused", "audit.refused"]);
    const directory = mkdtempSync(join(tmpdir(), "audit-"));
    living.fake.backupPath = join(directory, "state");
    writeFileSync(living.fake.backupPath, "a copy of what is agreed");
    expect(await (await living.ask("GET", "/v1/backup")).text()).toContain("a copy");
    expect(living.fake.logged.slice(3)).toContain("audit.read");
    rmSync(directory, { recursive: true });
  });

  test("tells a role's drop from a request to forget it, in the log", async () => {
    const { fake, api } = new Living();
    const lines: unknown[] = [];
    fake.ports.log.info = (_event, fields) => void lines.push(fields);
    for (const query of ["?drop=true", ""])
      await api.handle(
        new Request(`http://localhost/v1/access/roles/kim${query}`, { method: "DELETE" }),
        "local",
      );
    expect(lines).toMatchObject([{ status: 200, flags: "drop" }, { status: 200 }]);
    expect(lines[1]).not.toHaveProperty("flags");
  });

  test("contains refused certificates, a few times per minute and address", async () => {
    const living = new Living();
    let asked = 0;
    const knock = (address: string) =>
      living.api.recordRejectedConnection(address, () => {
        asked += 1;
        return "certificate has expired: CN=eve";
      });
    for (let count = 0; count < 100; count += 1) knock("::ffff:10.0.0.6");
    knock("10.0.0.7");
    const { records } = await living.trail();
    expect([records.length, asked]).toEqual([11, 11]);
    expect(records[0]).toMatchObject({
      outcome: "refused",
      by: null,
      address: "10.0.0.6",
      member: "m1",
      request: "TLS handshake",
      status: null,
      code: "certificate-invalid",
      why: "certificate has expired: CN=eve",
    });
    expect(records.at(-1)?.address).toBe("10.0.0.7");
    living.nowMs += 60_000;
    knock("10.0.0.6");
    expect((await living.trail()).records).toHaveLength(12);
  });

  test("keeps the latest thousand refusals", async () => {
    const living = new Living();
    for (let at = 0; at < 1_010; at += 1) await living.ask("DELETE", "/v1/tokens/x", { token: VIEWER });
    expect((await living.trail("?limit=1000")).records).toHaveLength(1_000);
  });
});

describe("a client that guesses tokens", () => {
  const guess = `gcm_admin-1_${"x".repeat(20)}`;

  test("is refused after ten attempts, and learns for how long; a right token still works", async () => {
    const living = new Living();
    for (let count = 0; count < 10; count += 1)
      expect((await living.ask("GET", "/v1/cluster", { token: guess })).status).toBe(401);
    const answer = await living.ask("GET", "/v1/cluster", { token: guess });
    expect(answer.status).toBe(429);
    expect(Number(answer.headers.get("retry-after"))).toBe(60);
    expect(((await answer.json()) as ProblemDocument).code).toBe("too-many-attempts");
    expect((await living.ask("GET", "/v1/cluster", { token: `gcm_viewer-1_${SECRET}` })).status).toBe(200);
    expect((await living.ask("GET", "/v1/cluster", { token: guess, address: "10.0.0.8" })).status).toBe(401);
    living.nowMs += 60_000;
    expect((await living.ask("GET", "/v1/cluster", { token: guess })).status).toBe(401);
  });

  test("cannot fill the audit trail", async () => {
    const living = new Living();
    for (let count = 0; count < 50; count += 1) await living.ask("GET", "/v1/cluster", { token: guess });
    const codes = (await living.trail()).records.map(({ code }) => code);
    expect(codes).toEqual([...Array<string>(10).fill("token-invalid"), "too-many-attempts"]);
  });

  test("is recorded a few times per minute if it sends no token, whatever it requests", async () => {
    const living = new Living();
    for (let count = 0; count < 50; count += 1) {
      await living.ask("GET", "/v1/cluster", { token: null });
      await living.ask("POST", "/v1/members/join", { token: null, body: {} });
    }
    expect((await living.trail()).records).toHaveLength(10);
  });

  test("is refused for join tokens too", async () => {
    const living = new Living();
    const body = {
      tokenId: "join-1",
      secret: "wrong",
      csrPem: "x",
      name: "m9",
      hosts: [],
      addresses: { api: "a:1", peer: "a:2", postgres: "a:3" },
      kind: "data",
      tags: { failoverPriority: 0, isNoFailover: false },
    };
    const join = () => living.ask("POST", "/v1/members/join", { token: null, body });
    for (let count = 0; count < 10; count += 1) expect((await join()).status).toBe(401);
    expect((await join()).status).toBe(429);
  });

  test("is not one that sends no token", async () => {
    const living = new Living();
    for (let count = 0; count < 20; count += 1)
      expect((await living.ask("GET", "/v1/cluster", { token: null })).status).toBe(401);
  });
});
