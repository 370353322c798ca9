/** What the scope `access` may do in a database that has a subscription. */
import { expect, test } from "bun:test";
import { living, request, SECRET } from "../fixture.ts";

const PATH = "/v1/access/databases/reports";
const ACCESS = `gcm_access-1_${SECRET}`;
const source = { hosts: ["10.1.0.1:5432"], database: "sales", user: "reader" };
const orders = { source, publications: ["orders"] };

async function subscribed() {
  const fake = living();
  await request(fake, "PUT", PATH, { subscriptions: { orders: { ...orders, password: "kept" }, old: null } });
  return {
    wish: () => fake.state?.spec.declared?.databases?.["reports"],
    patch: async (body: object) => (await request(fake, "PATCH", PATH, body, {}, ACCESS)).status,
  };
}

test("access changes what is beside a subscription, which stays, and lends it no trust", async () => {
  const { wish, patch } = await subscribed();
  expect(wish()?.isTrusted).toBe(true);
  expect(await patch({ extensions: { file_fdw: {} }, subscriptions: { orders } })).toBe(200);
  expect(await patch({ publications: { p: { tables: { s: { t: { where: "a\n\tAND b" } } } } } })).toBe(200);
  expect(wish()?.subscriptions).toEqual({ orders: { ...orders, password: "kept" }, old: null });
  expect(wish()?.isTrusted).toBeUndefined();
});

test.each<object>([
  { orders: null },
  { orders: { ...orders, source: { ...source, hosts: ["10.6.6.6:5432"] } } },
  { orders: { ...orders, password: "another" } },
  { old: orders },
  { made_by_hand: null },
])("access changes no subscription: %j", async (subscriptions) => {
  expect(await (await subscribed()).patch({ subscriptions })).toBe(403);
});

test("access does not change how the sessions of a database read SQL", async () => {
  expect(await (await subscribed()).patch({ settings: { standard_conforming_strings: false } })).toBe(403);
});
