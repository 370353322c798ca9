/** What the API shows in place of a secret never becomes a secret. */

import { describe, expect, test } from "bun:test";
import type { RoleDocument } from "../../../../src/api/roles/role-documents.ts";
import { scramVerifier } from "../../../../src/base/scram.ts";
import { type Fake, living, read, request } from "../fixture.ts";

const ROLES = "/v1/access/roles";
const WORDS = ["***", "scram-sha-256", "none"];

const storedOf = (fake: Fake) => fake.state?.spec.declared?.roles?.["app"];

const WRITES: Readonly<Record<string, (fake: Fake, app: object) => Promise<Response>>> = {
  "PUT of a role": (fake, app) => request(fake, "PUT", `${ROLES}/app`, app),
  "PATCH of a role": (fake, app) => request(fake, "PATCH", `${ROLES}/app`, app),
  "PUT of all roles": (fake, app) => request(fake, "PUT", ROLES, { roles: { app } }),
  "PATCH of all roles": (fake, app) => request(fake, "PATCH", ROLES, { roles: { app } }),
  "a spec": (fake, app) => request(fake, "PUT", "/v1/spec", { declared: { roles: { app } } }),
  "a spec with passwords": (fake, app) =>
    request(fake, "PUT", "/v1/spec?passwords=true", { declared: { roles: { app } } }),
};

describe.each(Object.entries(WRITES))("%s", (_, write) => {
  test.each([
    ["a password", { password: "correct-horse" }, ["***", "scram-sha-256"]],
    ["no password", { password: null }, ["none"]],
    ["no declared password", {}, []],
  ] as const)("keeps %s for the words that describe it, and refuses the others", async (_, role, fitting) => {
    const fake = living();
    await request(fake, "PUT", `${ROLES}/app`, { login: true, ...role });
    const before = storedOf(fake)?.password;
    for (const [connectionLimit, password] of WORDS.entries()) {
      const fits = (fitting as readonly string[]).includes(password);
      const answer = await write(fake, { login: true, password, connectionLimit });
      expect([password, answer.status]).toEqual([password, fits ? 200 : 422]);
      expect(storedOf(fake)?.connectionLimit === connectionLimit).toBe(fits);
      expect<unknown>(storedOf(fake)?.password).toBe(before);
    }
  });

  test("accepts a role as it was read", async () => {
    const fake = living();
    await request(fake, "PUT", `${ROLES}/app`, { login: true, password: "correct-horse" });
    const before = storedOf(fake);
    const { wish } = await read<RoleDocument>(await request(fake, "GET", `${ROLES}/app`));
    expect((await write(fake, wish)).status).toBe(200);
    expect<unknown>({ ...storedOf(fake), since: 0 }).toEqual({ ...before, since: 0 });
  });
});

test.each(WORDS)("a rotation to %s is refused", async (password) => {
  const fake = living();
  await request(fake, "PUT", `${ROLES}/app`, { login: true, password: "correct-horse" });
  expect((await request(fake, "POST", `${ROLES}/app/rotation`, { password })).status).toBe(422);
  expect(storedOf(fake)?.logins).toBeUndefined();
});

test("a subscription's mask keeps the password of the same user, and is refused for another", async () => {
  const fake = living();
  const put = (user: string, password: string) => {
    const feed = { source: { hosts: ["old:5432"], database: "shop", user }, publications: ["all"], password };
    return request(fake, "PUT", "/v1/access/databases/shop", { subscriptions: { feed } });
  };
  expect((await put("reader", "***")).status).toBe(422);
  expect((await put("reader", "hush")).status).toBe(200);
  expect((await put("reader", "***")).status).toBe(200);
  expect((await put("other", "***")).status).toBe(422);
  expect(fake.state?.spec.declared?.databases?.["shop"]?.subscriptions?.["feed"]?.password).toBe("hush");
});

test("a new standby cluster refuses a mask as its source's password", async () => {
  const fake = living({ initialization: null, reign: null });
  const source = { hosts: ["10.1.0.1:5432"], password: "***" };
  const answer = await request(fake, "POST", "/v1/site/source", { source });
  expect(await read<object>(answer)).toMatchObject({ status: 422, errors: [{ field: "source.password" }] });
});

test("the roles that have a placeholder as a password in use are listed, page by page", async () => {
  const fake = living();
  const verifierOf = (word: string) => scramVerifier(word, new Uint8Array(16));
  const fillers = Array.from({ length: 200 }, (_, at) => [`filler${at}`, {}]);
  const roles = {
    ...Object.fromEntries(fillers),
    app: { password: await verifierOf("***") },
    ended: { password: await verifierOf("none") },
    good: { password: "correct-horse" },
    overlapping: { password: await verifierOf("none") },
    reports: { password: await verifierOf("scram-sha-256") },
  };
  await request(fake, "PUT", ROLES, { roles });
  await request(fake, "POST", `${ROLES}/ended/rotation`, { password: "fresh", overlapSeconds: 0 });
  await request(fake, "POST", `${ROLES}/overlapping/rotation`, { password: "fresh" });
  const page = async (from: number) =>
    read<object>(await request(fake, "GET", `/v1/access/placeholder-passwords?from=${from}`));
  expect(await page(0)).toEqual({ roles: ["app"], next: 200 });
  expect(await page(200)).toEqual({ roles: ["overlapping", "reports"], next: null });
});
