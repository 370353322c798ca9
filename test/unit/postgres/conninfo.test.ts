import { expect, test } from "bun:test";
import { hostFields } from "../../../src/postgres/conninfo.ts";

test("a long name gets only as many of its addresses as fit into primary_conninfo", () => {
  const addresses = Array.from({ length: 20 }, (_, at) => `10.0.0.${at + 1}`);
  const counts = (host: string) => {
    const fields = hostFields({ host, port: 5432, addresses });
    return [fields.host.split(",").length, fields.hostaddr?.split(",").length];
  };
  expect([counts("db1"), counts("n".repeat(68)), counts("n".repeat(253))]).toEqual([
    [20, 20],
    [4, 4],
    [1, 1],
  ]);
});
