/** Passwords that overlap, over HTTP. */

import { describe, expect, test } from "bun:test";
import type { HbaDocument, HbaExplanationDocument } from "../../../../src/api/hba/access-documents.ts";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { RoleDocument, RotationResultDocument } from "../../../../src/api/roles/role-documents.ts";
import type { SpecAppliedDocument, SpecDocument } from "../../../../src/api/spec/spec-documents.ts";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { parseHba } from "../../../../src/cluster/hba/hba-text.ts";
import { wording } from "../../../support/wording/wording.ts";
import { type Fake, living, read, request, SECRET, stateOf } from "../fixture.ts";

const PATH = "/v1/access/roles";
const ROTATION = `${PATH}/app/rotation`;
const ACCESS = `gcm_access-1_${SECRET}`;
const DAY_MS = 86_400_000;

const wishOf = (fake: Fake, name = "app") => fake.state?.spec.declared?.roles?.[name];
const roleOf = async (fake: Fake) => read<RoleDocument>(await request(fake, "GET", `${PATH}/app`));
const instant = (ms: number) => new Date(ms).toISOString();

/** A clock that the test moves. */
function declaring() {
  const fake = living();
  const time = { nowMs: Date.parse("2027-01-01T00:00:00Z") };
  Object.assign(fake.ports, { clock: { ...fake.ports.clock, wallMs: () => time.nowMs } });
  return { fake, time };
}

async function codeOf(answer: Response): Promise<string> {
  return `${answer.status} ${(await read<ProblemDocument>(answer)).code}`;
}

describe("a rotation of a password", () => {
  test("gives the new password to another login, and the old login an end", async () => {
    const { fake, time } = declaring();
    await request(fake, "PUT", `${PATH}/app`, { login: true, password: "the-old-one", connectionLimit: 5 });
    const old = wishOf(fake)?.password;
    const answer = await request(fake, "POST", ROTATION, { password: "the-new-one", overlapSeconds: 3_600 });
    expect(answer.status).toBe(200);
    const { login, role, notices } = await read<RotationResultDocument>(answer);
    expect({ login, notices }).toEqual({ login: "app_a", notices: [] });
    const until = instant(time.nowMs + 3_600_000);
    const previous = { login: "app", until, state: "overlapping" as const };
    expect(role.logins).toEqual({ newest: "app_a", previous });
    expect(role.wish).toEqual({
      state: "present",
      login: true,
      connectionLimit: 5,
      rotation: { overlapSeconds: 86_400 },
    });
    expect(wishOf(fake)?.logins?.selfVerifier).toBe(old ?? "");
    const cluster = await read<ClusterDocument>(await request(fake, "GET", "/v1/cluster"));
    expect(cluster.warnings).toMatchObject([{ code: "passwords-overlap" }]);
    expect(cluster.warnings[0]?.text).toContain(wording("until-login", "app", until, "app"));
    time.nowMs += 3_600_000;
    expect((await roleOf(fake)).logins?.previous.state).toBe("ended");
    const later = await read<ClusterDocument>(await request(fake, "GET", "/v1/cluster"));
    expect(later.warnings).toEqual([]);
    // The next one by the time that is declared, and back to the first login after it.
    await request(fake, "PATCH", `${PATH}/app`, { rotation: { overlapSeconds: 60 } });
    await request(fake, "POST", ROTATION, { password: "another" });
    expect((await roleOf(fake)).logins).toMatchObject({
      newest: "app_b",
      previous: { login: "app_a", until: instant(time.nowMs + 60_000) },
    });
  });

  test("is refused during an overlap, unless the newest password was lost", async () => {
    const { fake } = declaring();
    await request(fake, "PUT", `${PATH}/app`, {});
    await request(fake, "POST", ROTATION, { password: "first" });
    const before = wishOf(fake)?.logins;
    expect(await codeOf(await request(fake, "POST", ROTATION, { password: "second" }))).toBe(
      "409 overlap-goes-on",
    );
    expect(wishOf(fake)?.logins).toEqual(before as NonNullable<typeof before>);
    const again = await request(fake, "POST", ROTATION, { password: "second", replacesNewest: true });
    expect(again.status).toBe(200);
    const after = wishOf(fake)?.logins;
    expect({ ...after, aVerifier: "" }).toEqual({ ...before, aVerifier: "" });
    expect(after?.aVerifier).not.toBe(before?.aVerifier ?? "");
  });

  test("can be extended and ended; an ended login stays ended", async () => {
    const { fake, time } = declaring();
    await request(fake, "PUT", `${PATH}/app`, {});
    expect(await codeOf(await request(fake, "PATCH", ROTATION, { overlapSeconds: 1 }))).toBe(
      "409 never-rotated",
    );
    await request(fake, "POST", ROTATION, { password: "first" });
    const more = await request(fake, "PATCH", ROTATION, { overlapSeconds: 7 * 86_400 });
    const { logins } = await read<RoleDocument>(more);
    expect(logins?.previous.until).toBe(instant(time.nowMs + 7 * DAY_MS));
    const ended = await read<RoleDocument>(await request(fake, "PATCH", ROTATION, { overlapSeconds: 0 }));
    expect(ended.logins?.previous.state).toBe("ended");
    expect(await codeOf(await request(fake, "PATCH", ROTATION, { overlapSeconds: 60 }))).toBe(
      "409 overlap-over",
    );
    expect((await request(fake, "DELETE", ROTATION)).status).toBe(200);
    expect(wishOf(fake)).toEqual({ since: 6, isTrusted: true });
    expect(await codeOf(await request(fake, "DELETE", ROTATION))).toBe("409 never-rotated");
  });

  test("never shows a password or a verifier", async () => {
    const { fake } = declaring();
    await request(fake, "PUT", `${PATH}/app`, { password: "word-before" });
    const { generation } = fake.state ?? { generation: 0 };
    const said = [await request(fake, "POST", ROTATION, { password: "word-after" })];
    for (const path of [
      PATH,
      `${PATH}/app`,
      "/v1/spec",
      "/v1/spec/history",
      `/v1/spec/diff?from=${generation}`,
      "/v1/spec/blame",
      "/v1/audit",
    ])
      said.push(await request(fake, "GET", path));
    const texts = await Promise.all(said.map((answer) => answer.text()));
    expect(texts.filter((text) => /word-(before|after)|SCRAM-SHA-256\$/.test(text))).toEqual([]);
    expect(said.filter(({ status }) => status !== 200)).toEqual([]);
    expect(JSON.stringify([fake.commands, fake.state, fake.logged])).not.toMatch(/word-(before|after)/);
  });

  test("is not undone by another declaration, a file or a rollback", async () => {
    const { fake } = declaring();
    await request(fake, "PUT", `${PATH}/app`, { createdb: true });
    await request(fake, "POST", ROTATION, { password: "first", overlapSeconds: 0 });
    const logins = () => wishOf(fake)?.logins;
    const before = logins();
    const generation = fake.state?.generation;
    const rotation = { overlapSeconds: 60 };
    await request(fake, "PUT", `${PATH}/app`, { rotation });
    expect(wishOf(fake)).toEqual({ since: 4, isTrusted: true, rotation, logins: before } as never);
    const { spec } = await read<SpecDocument>(await request(fake, "GET", "/v1/spec"));
    expect(spec.declared?.roles).toEqual({ app: { rotation } });
    const sent = await request(fake, "PUT", "/v1/spec", {
      declared: { roles: { app: { rotation, createdb: false } } },
    });
    expect(sent.status).toBe(200);
    expect(logins()).toEqual(before as never);
    await request(fake, "POST", ROTATION, { password: "second" });
    const turned = logins();
    const back = await request(fake, "POST", `/v1/spec/history/${generation}/rollback`);
    expect(back.status).toBe(200);
    expect(wishOf(fake)).toMatchObject({ createdb: true });
    expect(logins()).toEqual(turned as never);
    await request(fake, "PUT", `${PATH}/app`, {});
    expect(logins()).toEqual(turned as never);
  });

  test("ends when the role is dropped", async () => {
    const { fake } = declaring();
    await request(fake, "PUT", `${PATH}/app`, {});
    await request(fake, "POST", ROTATION, { password: "first" });
    await request(fake, "DELETE", `${PATH}/app?drop=true`);
    expect(wishOf(fake)).toMatchObject({ isAbsent: true, logins: { newest: "a" } });
    expect(await codeOf(await request(fake, "POST", ROTATION, { password: "x" }))).toBe("404 role-unknown");
    fake.hosts["judge-roles"] = () => err("it is busy");
    expect(await codeOf(await request(fake, "PUT", `${PATH}/app`, {}))).toBe("503 member-unreachable");
    const now = { refusal: "missing", isPowerful: false, password: null, groups: [], closed: [] } as const;
    fake.hosts["judge-roles"] = () => ok([{ name: "app_a", now, after: now }]);
    await request(fake, "PUT", `${PATH}/app`, {});
    expect(wishOf(fake)).toEqual({ since: expect.any(Number), isTrusted: true });
  });

  test("goes on, with its lock and expiry, if the role is kept after a refused drop", async () => {
    const { fake } = declaring();
    await request(fake, "PUT", `${PATH}/app`, { password: "leaked" });
    await request(fake, "POST", ROTATION, { password: "first" });
    const [logins, validUntil] = [wishOf(fake)?.logins, "2030-01-01T00:00:00.000Z"];
    await request(fake, "DELETE", `${PATH}/app?drop=true`);
    const now = { refusal: null, isPowerful: false, password: "x", validUntil, groups: ["app"], closed: [] };
    fake.hosts["judge-roles"] = () => ok([{ name: "app_a", now, after: now }]);
    await request(fake, "PATCH", `${PATH}/app`, { connectionLimit: 5 });
    expect(wishOf(fake)).toMatchObject({ login: false, validUntil, logins });
  });

  test("warns of rules that do not let the new login in", async () => {
    const { fake } = declaring();
    const rule = { type: "hostssl", databases: ["sales"], address: "all", method: "scram-sha-256" } as const;
    const access = (users: string[]) => ({ revision: 1, hba: [{ ...rule, users }] });
    const rotate = async (users: string[]) => {
      if (fake.state !== null)
        fake.state = { ...fake.state, spec: { ...fake.state.spec, access: access(users) } };
      const body = { password: "x", overlapSeconds: 0 };
      return (await read<RotationResultDocument>(await request(fake, "POST", ROTATION, body))).notices;
    };
    await request(fake, "PUT", `${PATH}/app`, {});
    expect(await rotate(["app"])).toEqual([wording("rules-for-connections-that-name", "app", "app_a")]);
    expect(await rotate(["app", "+app"])).toEqual([]);
    expect(await rotate(["others"])).toEqual([]);
  });

  test.each([
    [["app reject", "all scram-sha-256"], "1"],
    [["others md5", '"app" md5', "app_b md5"], "2, 3"],
    [['app,"+app" md5'], "1"],
    [["app md5", "app_a md5"], undefined],
    [["app md5", "all md5"], undefined],
    [["+app reject"], undefined],
  ])("warns in status for as long as the rules are %j", async (lines, numbers) => {
    const { fake } = declaring();
    await request(fake, "PUT", `${PATH}/app`, {});
    await request(fake, "POST", ROTATION, { password: "x", overlapSeconds: 0 });
    const parsed = parseHba(lines.map((line) => `host all ${line.replace(" ", " all ")}`).join("\n"));
    if (!parsed.ok || fake.state === null) throw new Error("no rules, or no cluster");
    fake.state = { ...fake.state, spec: { ...fake.state.spec, access: { revision: 1, hba: parsed.value } } };
    const { warnings } = await read<ClusterDocument>(await request(fake, "GET", "/v1/cluster"));
    const text = warnings.find(({ code }) => code === "rule-misses-login")?.text;
    expect(text).toEqual(numbers && expect.stringContaining(wording("password-of-is-rotated", numbers)));
    const hba = await read<HbaDocument>(await request(fake, "GET", "/v1/access/hba"));
    const missing = hba.warnings.filter(({ code }) => code === "misses-login").map(({ rule }) => rule);
    expect(missing.join(", ")).toBe(numbers ?? "");
    for (const user of ["app", "app_a"]) {
      const answer = await request(fake, "POST", "/v1/access/hba/explain", { user, address: "10.0.0.7" });
      expect((await read<HbaExplanationDocument>(answer)).sentence.includes("+app")).toBe(
        numbers !== undefined,
      );
    }
  });
});

describe("refused rotations", () => {
  test.each([
    ["its own password", { password: "x" }],
    ["no password", { password: null }],
    ["replication", { replication: true }],
    ["a time without end", { rotation: { overlapSeconds: 31_536_001 } }],
  ])("%s, once its logins take turns", async (_what, body) => {
    const { fake } = declaring();
    await request(fake, "PUT", `${PATH}/app`, {});
    await request(fake, "POST", ROTATION, { password: "first" });
    const before = fake.state;
    expect((await request(fake, "PATCH", `${PATH}/app`, body)).status).toBe(422);
    expect(fake.state).toBe(before);
  });

  test("include a login that is also declared separately, and a name that is too long", async () => {
    const { fake } = declaring();
    await request(fake, "PUT", `${PATH}/app`, {});
    await request(fake, "PUT", `${PATH}/app_b`, {});
    expect((await request(fake, "POST", ROTATION, { password: "x" })).status).toBe(422);
    await request(fake, "DELETE", `${PATH}/app_b`);
    expect((await request(fake, "POST", ROTATION, { password: "x" })).status).toBe(200);
    expect((await request(fake, "PUT", `${PATH}/app_b`, {})).status).toBe(422);
    expect(
      (
        await request(fake, "PUT", "/v1/spec", {
          declared: { roles: { app: { rotation: { overlapSeconds: 1 } }, app_a: {} } },
        })
      ).status,
    ).toBe(422);
    const long = "x".repeat(62);
    await request(fake, "PUT", `${PATH}/${long}`, {});
    expect((await request(fake, "POST", `${PATH}/${long}/rotation`, { password: "x" })).status).toBe(422);
  });

  test("include roles that need admin, for all other callers", async () => {
    const { fake } = declaring();
    await request(fake, "PUT", `${PATH}/app`, { bypassrls: true });
    expect((await request(fake, "POST", ROTATION, { password: "x" }, {}, ACCESS)).status).toBe(403);
    expect((await request(fake, "POST", ROTATION, { password: "x" })).status).toBe(200);
    expect((await request(fake, "PATCH", ROTATION, { overlapSeconds: 0 }, {}, ACCESS)).status).toBe(403);
  });
});

test("a repeated rotation with the same key takes effect once", async () => {
  const { fake } = declaring();
  await request(fake, "PUT", `${PATH}/app`, {});
  const key = { "idempotency-key": "k1" };
  await request(fake, "POST", ROTATION, { password: "first" }, key);
  const first = wishOf(fake);
  expect((await request(fake, "POST", ROTATION, { password: "first" }, key)).status).toBe(200);
  expect(wishOf(fake)).toBe(first as NonNullable<typeof first>);
});

describe("a spec from before the rotation", () => {
  const apply = (fake: Fake, declared: object | null) =>
    request(fake, "PUT", "/v1/spec?passwords=true", { declared });
  const rotate = (fake: Fake) => request(fake, "POST", ROTATION, { password: "fresh", overlapSeconds: 0 });

  test.each(["leaked", null])(
    "changes nothing with the password %p, and is refused with another",
    async (password) => {
      const { fake } = declaring();
      const roles = { app: { login: true, validUntil: null, password } };
      await apply(fake, { roles });
      for (const _ of ["first", "second", "third"]) {
        expect((await rotate(fake)).status).toBe(200);
        const before = fake.state?.spec;
        expect(await read<SpecAppliedDocument>(await apply(fake, { roles }))).toMatchObject({
          changes: [],
          notices: [],
        });
        expect((await apply(fake, { roles: { app: { password: "***" } } })).status).toBe(200);
        const refused = await read<ProblemDocument>(
          await apply(fake, { roles: { app: { password: "another" } } }),
        );
        expect(refused).toMatchObject({
          status: 422,
          detail: expect.stringContaining("guacamole role rotate"),
        });
        expect(fake.state?.spec).toBe(before as never);
      }
      expect((await request(fake, "PATCH", `${PATH}/app`, { password })).status).toBe(422);
    },
  );

  test("has its password ignored with a notice, if the one before the rotation is not known", async () => {
    const { fake } = declaring();
    // This is a second rotation that was stored without `selfVerifier`.
    const logins = { newest: "b", previous: { login: "a", until: instant(0) } } as const;
    const roles = {
      app: { since: 1, isTrusted: true, rotation: { overlapSeconds: 86_400 }, logins },
    } as const;
    fake.state = stateOf({ spec: { ...stateOf().spec, declared: { revision: 1, roles } } });
    const { changes, notices } = await read<SpecAppliedDocument>(
      await apply(fake, { roles: { app: { password: "x" } } }),
    );
    expect([changes.length, notices.length]).toEqual([0, 1]);
  });

  test("ends the rotation neither by omitting the role, nor in a rollback", async () => {
    const { fake } = declaring();
    const generations = [];
    for (const roles of [{ other: {} }, { app: { password: "older" } }, { app: { password: "leaked" } }])
      generations.push((await read<SpecAppliedDocument>(await apply(fake, { roles }))).generation);
    await rotate(fake);
    await request(fake, "PATCH", `${PATH}/app`, { login: false });
    const { since: _, ...before } = wishOf(fake) ?? {};
    const writes = [
      () => apply(fake, { roles: { other: {} } }),
      () => apply(fake, null),
      () => request(fake, "PUT", PATH, { roles: {} }),
      () => request(fake, "PUT", `${PATH}/app`, { password: "leaked" }),
      ...generations.map((each) => () => request(fake, "POST", `/v1/spec/history/${each}/rollback`)),
    ];
    for (const write of writes) {
      expect((await write()).status).toBe(200);
      expect<unknown>(wishOf(fake)).toEqual({ ...before, since: expect.any(Number) });
    }
    const back = await request(fake, "POST", `/v1/spec/history/${generations.at(-1)}/rollback`);
    expect(await read<object>(back)).toMatchObject({ notices: [expect.stringContaining("app")] });
  });
});

describe("a role's lock and expiry", () => {
  const validUntil = "2027-02-01T00:00:00.000Z";

  test.each([[{ login: false }], [{ validUntil }]])(
    "%j survives a rotation, which says so",
    async (limit) => {
      const { fake } = declaring();
      await request(fake, "PUT", `${PATH}/app`, limit);
      const { role, notices } = await read<RotationResultDocument>(
        await request(fake, "POST", ROTATION, { password: "x" }),
      );
      expect(role.wish).toMatchObject(limit);
      expect(notices).toHaveLength(1);
      const lifted = { login: true, validUntil: null };
      expect(
        (await read<RoleDocument>(await request(fake, "PATCH", `${PATH}/app`, lifted))).wish,
      ).toMatchObject(lifted);
    },
  );

  test.each([
    ["SCRAM-x", {}, { login: false, validUntil }],
    ["SCRAM-x", { login: true }, { login: true, validUntil }],
    [null, {}, { validUntil }],
  ])(
    "are taken from the server, with the password %p and the declaration %j",
    async (password, declared, kept) => {
      const { fake } = declaring();
      const now = {
        refusal: "no-login",
        isPowerful: false,
        password,
        validUntil,
        groups: [],
        closed: [],
      } as const;
      fake.hosts["judge-roles"] = () => ok([{ name: "app", now, after: now }]);
      await request(fake, "PUT", `${PATH}/app`, declared);
      await request(fake, "POST", ROTATION, { password: "x" });
      expect<unknown>((await roleOf(fake)).wish).toEqual({
        state: "present",
        rotation: expect.anything(),
        ...kept,
      });
    },
  );

  test.each([
    ["SCRAM-x", ["app"], 0],
    [null, ["app"], 0],
    [null, [], 1],
  ])(
    "NOLOGIN is no lock with the password %p and the new roles %j; notices: %d",
    async (password, unopenedRoles, count) => {
      const { fake } = declaring();
      const now = { refusal: "no-login", isPowerful: false, password, groups: [], closed: [] } as const;
      fake.hosts["judge-roles"] = () => ok([{ name: "app", now, after: now }]);
      await request(fake, "PUT", `${PATH}/app`, {});
      fake.state = fake.state && { ...fake.state, unopenedRoles };
      const { role, notices } = await read<RotationResultDocument>(
        await request(fake, "POST", ROTATION, { password: "x" }),
      );
      expect([role.wish.login, notices.length]).toEqual([undefined, count]);
    },
  );

  test.each([
    ["has no expiry", { groups: ["app"] }, undefined],
    ["expires later", { groups: ["app"], validUntil }, validUntil],
    ["is no member of it", { groups: [] }, "2020-01-01T00:00:00.000Z"],
    ["has no password", { groups: ["app"], password: null }, "2020-01-01T00:00:00.000Z"],
  ])("are those of the role and of a forgotten login that %s", async (_, fields, kept) => {
    const { fake } = declaring();
    const until = "2020-01-01T00:00:00.000Z";
    const common = { refusal: null, isPowerful: false, password: "SCRAM-x", groups: [], closed: [] };
    const [own, login] = [
      { ...common, validUntil: until },
      { ...common, ...fields },
    ];
    fake.hosts["judge-roles"] = () =>
      ok([
        { name: "app", now: own, after: own },
        { name: "app_a", now: login, after: login },
      ]);
    await request(fake, "PUT", `${PATH}/app`, { login: true });
    await request(fake, "POST", ROTATION, { password: "x" });
    const { wish, logins } = await roleOf(fake);
    expect(wish.validUntil).toBe(kept);
    expect(logins?.previous).toMatchObject({ until });
  });

  test("do not open the role itself once the rotation is forgotten", async () => {
    const { fake } = declaring();
    await request(fake, "PUT", `${PATH}/app`, { login: true, validUntil });
    await request(fake, "POST", ROTATION, { password: "x" });
    const generation = fake.state?.generation;
    await request(fake, "DELETE", ROTATION);
    await request(fake, "POST", `/v1/spec/history/${generation}/rollback`);
    expect(wishOf(fake)).toEqual({ since: expect.any(Number), isTrusted: true });
  });
});

test("an expiry after the year 9999 is stored so that it compares as a late one", async () => {
  const { fake } = declaring();
  await request(fake, "PUT", `${PATH}/app`, { validUntil: "9999-12-31T23:59:59-08:00" });
  expect(wishOf(fake)?.validUntil).toBe("9999-12-31T23:59:59.999Z");
});

test("replacing the newest password shortens the overlap on request, and never extends it", async () => {
  const { fake, time } = declaring();
  await request(fake, "PUT", `${PATH}/app`, {});
  await request(fake, "POST", ROTATION, { password: "first" });
  for (const overlapSeconds of [0, 60]) {
    await request(fake, "POST", ROTATION, { password: "again", replacesNewest: true, overlapSeconds });
    expect(wishOf(fake)?.logins?.previous.until).toBe(instant(time.nowMs));
  }
});
