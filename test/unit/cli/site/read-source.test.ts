import { expect, test } from "bun:test";
import { readSource } from "../../../../src/cli/site/read-source.ts";
import { wording } from "../../../support/wording/wording.ts";

test.each([
  ["host=a,b", { hosts: ["a:5432", "b:5432"] }],
  ["host=a,fd00::1 port=5433 dbname=x", { hosts: ["a:5433", "[fd00::1]:5433"] }],
  [
    " host = a,b port=1,2 user=r password='it\\'s a b' ",
    { hosts: ["a:1", "b:2"], user: "r", password: "it's a b" },
  ],
  [
    "postgresql://r:p%40ss@a:1,[fd00::1]/db?sslmode=disable",
    { hosts: ["a:1", "[fd00::1]:5432"], user: "r", password: "p@ss", tls: "disable" },
  ],
])("%s", async (conninfo, source) => expect(await readSource(conninfo, {})).toEqual(source as never));

test.each([
  ["10.0.0.1:5432", wording("neither-key-value")],
  ["user=r password=secret", wording("lacks-host")],
  ["host=a,b,c port=1,2 password=secret", wording("one-for-each-host")],
  ["host=a sslcert=x password=secret", wording("has-and-only-these", "sslcert")],
  ["host=a password='secret", wording("neither-key-value")],
  ["postgres://r:secret%@a", wording("percent-encoded")],
])("%s is refused, without its password", async (conninfo, flaw) => {
  const refusal = await readSource(conninfo, {}).then(JSON.stringify, String);
  expect(refusal).toContain(flaw);
  expect(refusal).not.toContain("secret");
});
