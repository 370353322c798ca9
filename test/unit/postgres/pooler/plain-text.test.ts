import { expect, test } from "bun:test";
import type { PooledRule } from "../../../../src/cluster/pooler/pooler-access.ts";
import { admitsPlainText } from "../../../../src/postgres/pooler/render-pooler-hba.ts";

const ADMIT: PooledRule = { type: "host", databases: null, users: null, address: "all", method: "md5" };
const REJECT: PooledRule = { ...ADMIT, type: "hostnossl", method: "reject" };

test("a pooler requires TLS only if its rules admit nobody without it", () => {
  expect(admitsPlainText([{ ...ADMIT, type: "hostssl" }])).toBe(false);
  expect(admitsPlainText([REJECT, ADMIT])).toBe(false);
  expect(admitsPlainText([ADMIT, REJECT])).toBe(true);
  expect(admitsPlainText([{ ...ADMIT, address: "127.0.0.1/32" }])).toBe(true);
  for (const limit of [{ users: ["app"] }, { databases: ["shop"] }, { address: "10.0.0.0/8" }])
    expect(admitsPlainText([{ ...REJECT, ...limit }, ADMIT])).toBe(true);
  expect(admitsPlainText([{ ...REJECT, type: "hostssl" }, ADMIT])).toBe(true);
});
