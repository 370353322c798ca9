/** Only a refusal by the rules counts as one. */
import { expect, test } from "bun:test";
import { verdictOn } from "../../soak/judges/access.ts";

const failed = (why: string) => ({
  exitCode: 2,
  stdout: "",
  stderr: `psql: error: connection to server at "10.0.0.2", port 5432 failed: ${why}\n`,
});

test("a login that succeeds is admitted", () => {
  expect(verdictOn({ exitCode: 0, stdout: "1\n", stderr: "" })).toBe("admitted");
});

test.each([
  'FATAL:  pg_hba.conf rejects connection for host "10.0.0.2", user "former", database "ledger", SSL encryption',
  'FATAL:  no pg_hba.conf entry for host "10.0.0.2", user "visitor", database "ledger", no encryption',
  "FATAL:  login rejected",
])("the rules have refused a login that ends with %j", (why) => {
  expect(verdictOn(failed(why))).toBe("refused");
});

test.each([
  "Connection refused",
  "FATAL:  the database system is starting up",
  'FATAL:  password authentication failed for user "former"',
  "FATAL:  SASL authentication failed",
  "server does not support SSL, but SSL was required",
])("a login that ends with %j proves nothing", (why) => {
  expect(verdictOn(failed(why))).toBe("unknown");
});
