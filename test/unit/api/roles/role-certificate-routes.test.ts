/** Who may have a certificate signed by which a role logs in, and what is remembered of it. */
import { beforeEach, describe, expect, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type {
  RoleCertificateDocument,
  RoleCertificatesDocument,
} from "../../../../src/api/roles/role-certificate-documents.ts";
import { err, ok, type Result } from "../../../../src/base/result.ts";
import type { Observation } from "../../../../src/cluster/observation.ts";
import type { DeclaredReport } from "../../../../src/cluster/roles/catalog.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { verbatim, wording } from "../../../support/wording/wording.ts";
import {
  ADMIN,
  AUTHORITY,
  type Fake,
  living,
  M2,
  NEXT_AUTHORITY,
  OPERATOR,
  read,
  request,
  SECRET,
  stateOf,
} from "../fixture.ts";

const ACCESS = `gcm_access-1_${SECRET}`;
const pathOf = (name: string) => `/v1/access/roles/${name}/certificate`;
const IN_FORCE: DeclaredReport = { revision: 1, problems: [], corrected: [] };

let fake: Fake;
beforeEach(() => {
  const { spec } = stateOf();
  const roles = {
    app: { since: 1, login: true },
    trusted: { since: 1, isTrusted: true as const },
    root: { since: 1, isTrusted: true as const, superuser: true },
    gone: { since: 1, isAbsent: true as const },
    locked: { since: 1, login: false },
  };
  fake = living({ spec: { ...spec, declared: { revision: 1, roles } } });
  fake.hosts["declared-report"] = () => ok(IN_FORCE);
});

const ask = (name: string, token = ACCESS, body: object = { csrPem: "CSR" }) =>
  request(fake, "POST", pathOf(name), body, {}, token);

async function outcomeOf(name: string, token = ACCESS, body?: object): Promise<string> {
  const answer = await ask(name, token, body);
  if (answer.ok) return String(answer.status);
  const { status, code } = await read<ProblemDocument>(answer);
  return `${status} ${code}`;
}

const issued = () => fake.commands.filter(({ change }) => change.kind === "note-role-certificate");
const kept = () => (fake.state as ClusterState).roleCertificates ?? [];

describe("a certificate of a role", () => {
  test("is signed, and recorded before it is handed out", async () => {
    const answer = await ask("app", ACCESS, { csrPem: "CSR", forSeconds: 3_600 });
    expect(answer.status).toBe(201);
    const made = await read<RoleCertificateDocument>(answer);
    expect(made).toMatchObject({
      role: "app",
      serial: "4d",
      certificatePem: "CERT app",
      expiresAt: "1970-01-01T01:00:05.000Z",
    });
    expect(made.caPem).toContain("BEGIN CERTIFICATE");
    expect(kept()).toEqual([
      {
        serial: "4d",
        role: "app",
        authority: AUTHORITY,
        by: "access-1",
        atMs: 5_000,
        expiresAtMs: 3_605_000,
      },
    ]);
    const listed = await read<RoleCertificatesDocument>(await request(fake, "GET", pathOf("app")));
    expect(listed.certificates).toMatchObject([{ serial: "4d", by: "access-1" }]);
    const others = await read<RoleCertificatesDocument>(await request(fake, "GET", pathOf("locked")));
    expect(others.certificates).toEqual([]);
  });

  test("is not handed out if it could not be recorded", async () => {
    fake.answer = { kind: "not-proposed", reason: "no leader" };
    const answer = await ask("app");
    expect(answer.status).toBe(503);
    expect(await answer.text()).not.toContain("CERT");
  });

  test("comes with the reasons why it may not work yet", async () => {
    const noticesOf = async (name: string) => (await read<RoleCertificateDocument>(await ask(name))).notices;
    expect(await noticesOf("app")).toEqual([
      expect.stringContaining(verbatim("hba add hostssl all app all cert")),
    ]);
    expect(await noticesOf("locked")).toEqual([expect.any(String), expect.stringContaining("--login")]);
    const { spec } = fake.state as ClusterState;
    const rule = (users: readonly string[], method: string, options?: Record<string, string>) => {
      const all = { type: "hostssl" as const, databases: ["all"], users, address: "all", method };
      const hba = [{ ...all, ...(options === undefined ? {} : { options }) }];
      fake.state = { ...(fake.state as ClusterState), spec: { ...spec, access: { revision: 1, hba } } };
    };
    rule(["other"], "cert");
    expect(await noticesOf("app")).toHaveLength(1);
    rule(["app"], "scram-sha-256");
    expect(await noticesOf("app")).toHaveLength(1);
    rule(["app"], "cert");
    expect(await noticesOf("app")).toEqual([]);
    rule(["all"], "scram-sha-256", { clientcert: "verify-full" });
    expect(await noticesOf("app")).toEqual([]);
  });

  test("comes with both CAs while they are being replaced", async () => {
    const state = fake.state as ClusterState;
    const change = { operationId: "op", step: "sign", other: state.authority } as const;
    const fingerprints = { fingerprint: "aa", otherFingerprint: AUTHORITY };
    fake.state = { ...state, authority: NEXT_AUTHORITY, authorityChange: { ...change, ...fingerprints } };
    const made = await read<RoleCertificateDocument>(await ask("app"));
    expect(made.notices[0]).toContain(wording("this-certificate-ends-with-old"));
    expect(made.caPem).toBe(NEXT_AUTHORITY.certificatePem + state.authority.certificatePem);
  });

  const cases: readonly (readonly [string, string, string, string])[] = [
    ["an operator", "app", OPERATOR, "403 scope-insufficient"],
    ["access, for a superuser", "root", ACCESS, "403 scope-insufficient"],
    ["admin, for a superuser", "root", ADMIN, "201"],
    ["access, for what admin declared", "trusted", ACCESS, "403 scope-insufficient"],
    ["access, for what nobody declared", "stranger", ACCESS, "404 role-unknown"],
    ["admin, for what nobody declared", "stranger", ADMIN, "201"],
    ["admin, for what is to be absent", "gone", ADMIN, "404 role-unknown"],
    ["admin, for guacamole's own connection", "postgres", ADMIN, "422 invalid-request"],
    ["admin, for replication between members", "guacamole_replicator", ADMIN, "422 invalid-request"],
    [
      "admin, for the name in a member's certificate",
      "guacamole-member-00000000-0000-4000-8000-000000000001",
      ADMIN,
      "422 invalid-request",
    ],
    ["admin, for what is PostgreSQL's", "pg_monitor", ADMIN, "422 invalid-request"],
  ];
  test.each(cases)("is requested by %s", async (_what, name, token, expected) => {
    expect(await outcomeOf(name, token)).toBe(expected);
    expect(issued()).toHaveLength(expected === "201" ? 1 : 0);
  });

  test("can be issued with access only if the server has said that the role has no power", async () => {
    const reports: readonly (readonly [Result<DeclaredReport, string>, string])[] = [
      [err("the member does not answer"), "409 role-not-in-force"],
      [ok({ ...IN_FORCE, revision: 0 }), "409 role-not-in-force"],
      [
        ok({
          ...IN_FORCE,
          problems: [{ kind: "role", name: "app", state: "impossible", reason: "It is a superuser." }],
        } as DeclaredReport),
        "409 role-not-in-force",
      ],
      [ok(IN_FORCE), "201"],
    ];
    for (const [report, expected] of reports) {
      fake.hosts["declared-report"] = () => report;
      expect(await outcomeOf("app")).toBe(expected);
      expect(await outcomeOf("app", ADMIN)).toBe("201");
    }
  });

  test("is refused for an invalid request, and for unreasonable durations", async () => {
    expect(await outcomeOf("app", ACCESS, { csrPem: "nonsense" })).toBe("422 invalid-request");
    for (const forSeconds of [0, 59, 366 * 86_400 + 1, 1.5])
      expect(await outcomeOf("app", ACCESS, { csrPem: "CSR", forSeconds })).toBe("422 invalid-request");
    expect(await outcomeOf("app", ACCESS, { csrPem: "CSR", role: "root" })).toBe("422 invalid-request");
    expect(issued()).toEqual([]);
  });
});

describe("a revoked certificate", () => {
  const remove = (path: string, token = ACCESS) => request(fake, "DELETE", path, undefined, {}, token);
  const listed = async (path: string) =>
    (await read<RoleCertificatesDocument>(await request(fake, "GET", path))).certificates;

  beforeEach(async () => {
    const signRole = fake.ports.signRole;
    let count = 0x40;
    Object.assign(fake.ports, {
      signRole: async (...asked: Parameters<typeof signRole>) => {
        const signed = await signRole(...asked);
        count += 1;
        return signed.ok ? ok({ ...signed.value, serial: count.toString(16) }) : signed;
      },
    });
    for (const name of ["app", "app", "locked"]) expect((await ask(name)).status).toBe(201);
  });

  test("is shown as such until it expires, with the members that may still accept it", async () => {
    const answer = await remove(`${pathOf("app")}/41`);
    expect(answer.status).toBe(200);
    const revoked = { by: "access-1", at: "1970-01-01T00:00:05.000Z", pendingOn: ["m1", "m2", "m3"] };
    expect((await read<RoleCertificatesDocument>(answer)).certificates).toMatchObject([
      { role: "app", serial: "41", revoked },
      { role: "app", serial: "42", revoked: null },
    ]);
    const certificates = {
      memberEndsAtMs: 1,
      apiEndsAtMs: 1,
      authorityEndsAtMs: 1,
      problems: [],
      revocations: 1,
    };
    const said = fake.observations.get(M2);
    fake.observations.set(M2, { ...said, status: { ...said?.status, certificates } } as Observation);
    const [first] = await listed("/v1/access/role-certificates");
    expect(first?.revoked?.pendingOn).toEqual(["m1", "m3"]);
  });

  test("is one of a role, or all of them, and of no other role", async () => {
    expect((await remove(pathOf("app"))).status).toBe(200);
    const all = await listed("/v1/access/role-certificates");
    expect(all.map(({ serial, revoked }) => [serial, revoked !== null])).toEqual([
      ["41", true],
      ["42", true],
      ["43", false],
    ]);
    for (const path of [`${pathOf("app")}/43`, `${pathOf("app")}/99`, pathOf("stranger")])
      expect((await read<ProblemDocument>(await remove(path))).code).toBe("role-certificate-unknown");
    expect((await remove(pathOf("locked"), OPERATOR)).status).toBe(403);
  });
});
