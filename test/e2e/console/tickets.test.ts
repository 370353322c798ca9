/** Links and tickets of the console on three real members, over HTTPS. PostgreSQL is not needed for any of it. */

import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { SessionDocument } from "../../../src/api/console/session-documents.ts";
import type { ProblemDocument } from "../../../src/api/http/problem.ts";
import type { NewTokenDocument } from "../../../src/api/identity/token-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { wording } from "../../support/wording/wording.ts";

/** Every code and ticket, to look for them in the logs. */
const secrets: string[] = [];

describeLife(
  "signing in to the console",
  () => makeCluster(3),
  (part) => {
    let ann: SessionDocument;
    let signedOut: SessionDocument;
    let revoked: SessionDocument;

    part("a link works once, on its member, and its ticket on all", async (life) => {
      await life.form();
      const [m1, m2] = membersOf(life);
      const code = await newCode(life, m1);
      expect(await (await redeem(m2, code)).json()).toMatchObject({
        detail: wording("this-link-works-only", "m1", "m2"),
      });
      const session = await sessionIn(redeem(m1, code));
      expect(session).toMatchObject({ by: "local", scope: "operator" });
      expect(await outcome(redeem(m1, code))).toBe("link-invalid");
      await untilAll(life, session, "ok");
      expect(await outcome(send(m2, "POST /v1/tokens", session.ticket, { scope: "admin" }))).toBe(
        "terminal-only",
      );
    });

    part("--sign-out-all ends sessions and links of the Unix socket on all members", async (life) => {
      const [m1, m2] = membersOf(life);
      const session = await sessionIn(redeem(m1, await newCode(life, m1)));
      const code = await newCode(life, m1);
      expect((await life.ask(m2, "console", "--sign-out-all")).exitCode).toBe(0);
      await untilAll(life, session, "session-ended");
      expect(await outcome(redeem(m1, code))).toBe("session-ended");
    });

    part("a change with a ticket is in every member's audit trail, by its token", async (life) => {
      const [m1, m2, m3] = membersOf(life);
      ann = await signInAs(life, m1, "ann");
      await untilAll(life, ann, "ok");
      expect(await outcome(send(m2, "POST /v1/pause", ann.ticket, { reason: "storage" }))).toBe("ok");
      await life.until("m3 has the pause", async () =>
        (await life.trail(m3)).some(({ kind }) => kind === "pause"),
      );
      expect((await life.trail(m3)).find(({ kind }) => kind === "pause")).toMatchObject({
        byName: "ann",
        address: "127.0.0.1",
        request: "POST /v1/pause (console)",
      });
      expect(await life.trail(m1, "--by", "ann")).toContainEqual(
        expect.objectContaining({ address: "127.0.0.1", request: "POST /v1/console/sessions" }),
      );
    });

    part("a revoked token and a sign-out end a session on all members", async (life) => {
      const [m1, m2] = membersOf(life);
      [revoked, signedOut] = [await signInAs(life, m1, "bob"), await signInAs(life, m2, "eve")];
      expect((await life.ask(m1, "token", "revoke", "bob")).exitCode).toBe(0);
      expect(await outcome(send(m2, "DELETE /v1/console/session", signedOut.ticket))).toBe("ok");
      for (const session of [revoked, signedOut]) await untilAll(life, session, "session-ended");
    });

    part(
      "a member that restarts alone accepts tickets, and refuses those that it knows have ended",
      async (life) => {
        const [m1] = membersOf(life);
        for (const member of life.cluster.members) await life.cluster.killEverything(member);
        await life.cluster.start(m1);
        await life.until("m1 accepts the ticket", async () => (await look(m1, ann)) === "ok");
        expect([await look(m1, revoked), await look(m1, signedOut)]).toEqual([
          "session-ended",
          "session-ended",
        ]);
      },
    );

    part("without a majority people sign in, read and sign out, and the audit trail has it", async (life) => {
      const [m1] = membersOf(life);
      const first = await sessionIn(redeem(m1, await newCode(life, m1, "--read-only")));
      const session = await sessionIn(send(m1, "GET /v1/console/session", first.ticket));
      expect(session).toMatchObject({ scope: "viewer", endsAt: first.endsAt });
      expect(await (await send(m1, "GET /v1/cluster", session.ticket)).json()).toMatchObject({
        raft: { leader: null },
      });
      const ended = await send(m1, "DELETE /v1/console/session", session.ticket);
      expect(await ended.json()).toEqual({ isKnownToAll: false });
      expect([await look(m1, first), await look(m1, ann)]).toEqual(["session-ended", "ok"]);
      const changes = (await life.trail(m1)).filter((record) => record.outcome === "changed");
      const why = wording("recorded-on", "m1", wording("no-majority-has-confirmed"));
      expect(changes.slice(-3)).toMatchObject([
        { by: "local", address: null, request: "POST /v1/console/links", why },
        { by: "local", address: "127.0.0.1", request: "POST /v1/console/links/redeem", why },
        { by: "local", address: "127.0.0.1", request: "DELETE /v1/console/session (console)", why },
      ]);
    });

    part("no log has a code or a ticket", async (life) => {
      const logs = life.cluster.members.map(({ logPath }) => readFileSync(logPath, "utf8")).join("");
      expect(logs).toContain("/v1/console/links/redeem");
      expect(secrets.filter((secret) => logs.includes(secret.slice(-16)))).toEqual([]);
    });
  },
);

function membersOf({ cluster }: ClusterLife): readonly [LocalMember, LocalMember, LocalMember] {
  return [cluster.member("m1"), cluster.member("m2"), cluster.member("m3")];
}

function send(member: LocalMember, route: string, token: string | null, body?: unknown): Promise<Response> {
  const [method = "", path = ""] = route.split(" ");
  return fetch(`https://127.0.0.1:${member.apiPort}${path}`, {
    method,
    headers: { "content-type": "application/json", ...(token && { authorization: `Bearer ${token}` }) },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    tls: { ca: readFileSync(join(member.directory, "member", "tls", "ca.crt"), "utf8") },
  });
}

async function outcome(asked: Promise<Response>): Promise<string> {
  const answer = await asked;
  const body = await answer.json();
  return answer.ok ? "ok" : (body as ProblemDocument).code;
}

function look(member: LocalMember, { ticket }: SessionDocument): Promise<string> {
  return outcome(send(member, "GET /v1/cluster", ticket));
}

function redeem(member: LocalMember, code: string): Promise<Response> {
  return send(member, "POST /v1/console/links/redeem", null, { code });
}

async function newCode(life: ClusterLife, member: LocalMember, ...args: readonly string[]): Promise<string> {
  const { stdout } = await life.ask(member, "console", ...args);
  const [page, code = ""] = stdout.trimEnd().split("#code=");
  expect(page).toBe(`https://127.0.0.1:${member.apiPort}/console`);
  secrets.push(code);
  return code;
}

async function sessionIn(asked: Promise<Response>): Promise<SessionDocument> {
  const session = (await (await asked).json()) as SessionDocument;
  expect(session).toHaveProperty("ticket");
  secrets.push(session.ticket);
  return session;
}

/** With a new token of this name. */
async function signInAs(life: ClusterLife, member: LocalMember, name: string): Promise<SessionDocument> {
  const { stdout } = await life.ask(member, "token", "create", name, "--scope", "operator", "-o", "json");
  return sessionIn(send(member, "POST /v1/console/sessions", (JSON.parse(stdout) as NewTokenDocument).token));
}

/** A member follows a change as soon as it has heard of it. */
async function untilAll(life: ClusterLife, session: SessionDocument, expected: string): Promise<void> {
  for (const member of life.cluster.members)
    await life.until(
      `${member.name} answers ${expected}`,
      async () => (await look(member, session)) === expected,
    );
}
