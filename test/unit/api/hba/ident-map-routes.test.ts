import { describe, expect, test } from "bun:test";
import type { HbaDocument } from "../../../../src/api/hba/access-documents.ts";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { SpecAppliedDocument } from "../../../../src/api/spec/spec-documents.ts";
import { ok } from "../../../../src/base/result.ts";
import { type Fake, living, read, request, SECRET, VIEWER } from "../fixture.ts";

const ACCESS = `gcm_access-1_${SECRET}`;
const PATH = "/v1/access/hba/ident-maps";

const ask = (
  fake: Fake,
  method: string,
  path: string,
  body: unknown = undefined,
  headers: Readonly<Record<string, string>> = {},
  token = ACCESS,
) => request(fake, method, path, body, headers, token);

const entry = (systemUser: string, name?: string) => ({
  map: "krb",
  systemUser,
  databaseUser: "app",
  ...(name === undefined ? {} : { name }),
});
const users = ({ state }: Fake) =>
  (state?.spec.access?.identMaps ?? []).map(({ systemUser }) => systemUser).join("");

/** With entries for a, b and c; that of b is called bee. */
async function withEntries(): Promise<Fake> {
  const fake = living();
  for (const each of [entry("a"), entry("b", "bee"), entry("c")]) await ask(fake, "POST", PATH, each);
  expect(users(fake)).toBe("abc");
  fake.commands.length = 0;
  return fake;
}

describe("single entries of user name maps", () => {
  test("are added, changed, moved and removed by name or number; rules stay", async () => {
    const fake = await withEntries();
    const rules = fake.state?.spec.access?.hba;
    const added = await ask(fake, "POST", PATH, { ...entry("d", "dee"), before: "bee" });
    expect(added.status).toBe(201);
    const hba = await read<HbaDocument>(added);
    expect(added.headers.get("etag")).toBe(`"${hba.generation}"`);
    expect(hba.identMaps.map(({ number, name, systemUser }) => [number, name, systemUser])).toEqual([
      [1, undefined, "a"],
      [2, "dee", "d"],
      [3, "bee", "b"],
      [4, undefined, "c"],
    ]);
    expect(hba.tried).toHaveLength(3);
    await ask(fake, "PATCH", `${PATH}/dee`, { after: 4 });
    expect(users(fake)).toBe("abcd");
    const change = { systemUser: "/^(.*)@X$", databaseUser: "\\1", name: null, at: 1 };
    expect((await ask(fake, "PATCH", `${PATH}/dee`, change)).status).toBe(200);
    expect(fake.state?.spec.access?.identMaps?.[0]).toEqual({
      map: "krb",
      systemUser: "/^(.*)@X$",
      databaseUser: "\\1",
    });
    await ask(fake, "DELETE", `${PATH}/bee`);
    await ask(fake, "DELETE", `${PATH}/1`);
    expect(users(fake)).toBe("ac");
    expect(fake.state?.spec.access?.hba).toEqual(rules as never);
    const shown = await read<{ identMap: object }>(await ask(fake, "GET", `${PATH}/2`));
    expect(shown.identMap).toMatchObject({ number: 2, ...entry("c") });
  });

  test("are checked by every PostgreSQL before they are committed, and not again later", async () => {
    const fake = await withEntries();
    const dry = await read<HbaDocument>(await ask(fake, "POST", `${PATH}?dryRun=true`, entry("d")));
    expect(dry.identMaps).toHaveLength(4);
    expect(users(fake)).toBe("abc");
    fake.hosts["try-access"] = (_memberId, { lines: { identMaps } }) => {
      const line = identMaps.at(-1) ?? "";
      return ok({ kind: "bad", version: "15.18", faults: [{ line, message: "no", value: null }] } as never);
    };
    const refused = await read<ProblemDocument>(await ask(fake, "POST", PATH, entry("/^(")));
    expect(refused).toMatchObject({ code: "hba-refused", errors: [{ field: "identMaps.4" }, {}, {}] });
    expect(users(fake)).toBe("abc");
  });

  test("are refused if they do not exist or are invalid, and nothing changes", async () => {
    const fake = await withEntries();
    const of = async (...args: readonly [string, string, unknown?, Record<string, string>?]) => {
      const { status, code } = await read<ProblemDocument>(await ask(fake, ...args));
      return [status, code];
    };
    expect(await of("DELETE", `${PATH}/4`)).toEqual([404, "ident-map-unknown"]);
    expect(await of("GET", `${PATH}/nobody`)).toEqual([404, "ident-map-unknown"]);
    const invalid = [422, "invalid-request"];
    expect(await of("POST", PATH, { ...entry("d"), at: 5 })).toEqual(invalid);
    expect(await of("POST", PATH, entry("d", "bee"))).toEqual(invalid);
    expect(await of("POST", PATH, { ...entry("d"), map: "guacamole" })).toEqual(invalid);
    expect(await of("PATCH", `${PATH}/1`, { systemUser: "two words" })).toEqual(invalid);
    expect(await of("PATCH", `${PATH}/1`, {})).toEqual(invalid);
    const stale = { "if-match": '"1"' };
    expect(await of("DELETE", `${PATH}/1`, undefined, stale)).toEqual([412, "stale-generation"]);
    expect((await ask(fake, "DELETE", `${PATH}/1`, undefined, {}, VIEWER)).status).toBe(403);
    expect(fake.commands).toEqual([]);
  });

  test("are limited to 500", async () => {
    const fake = await withEntries();
    const identMaps = Array.from({ length: 500 }, (_, index) => entry(`u${index}`));
    expect((await ask(fake, "PUT", "/v1/access/hba", { identMaps })).status).toBe(200);
    expect((await ask(fake, "POST", PATH, entry("d"))).status).toBe(422);
  });
});

test("after a concurrent change, the change is made again for the entry that was meant", async () => {
  const fake = await withEntries();
  let left = 3;
  fake.beforeApply = async () => {
    const { state } = fake;
    const access = state?.spec.access;
    if (left === 0 || state === null || access === undefined) return;
    left -= 1;
    const generation = (state.generation + 1) as typeof state.generation;
    const identMaps = [entry(`x${left}`), ...(access.identMaps ?? [])];
    const spec = { ...state.spec, access: { ...access, revision: generation, identMaps } };
    fake.state = { ...state, generation, spec };
  };
  expect((await ask(fake, "DELETE", `${PATH}/3`)).status).toBe(200);
  expect(users(fake)).toBe("x0x1x2ab");
});

describe("a rule whose map has no entry", () => {
  const RULE = { type: "local", databases: ["all"], users: ["app"], method: "peer", options: { map: "krb" } };
  const warnedRules = async (answer: Promise<Response>) =>
    (await read<HbaDocument>(await answer)).warnings.flatMap(({ rule, code }) =>
      code === "missing-map" ? [rule] : [],
    );

  test("is kept with a warning, and the map's last user can be withdrawn", async () => {
    const fake = living();
    expect(await warnedRules(ask(fake, "PUT", "/v1/access/hba", { rules: [RULE] }))).toEqual([1]);
    const other = { ...RULE, users: ["ann"], at: 2 };
    expect(await warnedRules(ask(fake, "POST", "/v1/access/hba/rules", other))).toEqual([1, 2]);
    expect(await warnedRules(ask(fake, "POST", PATH, { ...entry("a"), map: '"krb"' }))).toEqual([]);
    expect(await warnedRules(ask(fake, "DELETE", `${PATH}/1`))).toEqual([1, 2]);
    expect(users(fake)).toBe("");
  });

  test("is named when a spec is applied", async () => {
    const fake = living();
    const noticesOf = async (access: object) =>
      (await read<SpecAppliedDocument>(await ask(fake, "PUT", "/v1/spec", { access }))).notices.join();
    const warning = /access\.rules\.1: .*'krb'/;
    expect(await noticesOf({ rules: [RULE] })).toMatch(warning);
    expect(await noticesOf({ rules: [RULE], identMaps: [entry("a")] })).not.toMatch(warning);
  });
});
