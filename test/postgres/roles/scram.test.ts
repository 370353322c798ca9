/** Verifiers on real PostgreSQL: the ones that it makes itself are the ones that we make, and whoever has the password gets in. */
import { expect, test } from "bun:test";
import { SCRAM_SALT_BYTES, scramVerifier } from "../../../src/base/scram.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";

const PASSWORDS = [
  "secret",
  'it\'s "quoted" \\ and %20',
  " ",
  "Gr\u00fc\u00dfe",
  "\u00aa\u2168\u00adx",
  "a\u00a0b\u200bc",
  "\u00ad",
  "\u0627\u0628",
  "\u0627a",
  "\u00e9\u0007",
  "\u{1f510}\u00aa",
  "\u1e9b\u0323",
];

describePrimary((primary) => {
  test("creates the same verifier as guacamole", async () => {
    for (const [index, password] of PASSWORDS.entries()) {
      primary.server.sql(`CREATE ROLE its${index} LOGIN PASSWORD '${password.replaceAll("'", "''")}'`);
      const its = primary.server.sql(`SELECT rolpassword FROM pg_authid WHERE rolname = 'its${index}'`);
      const [, iterations, salt] = /^SCRAM-SHA-256\$(\d+):([^$]+)\$/.exec(its) ?? [];
      const bytes = Uint8Array.from(Buffer.from(salt ?? "", "base64"));
      expect({ password, verifier: await scramVerifier(password, bytes, Number(iterations)) }).toEqual({
        password,
        verifier: its,
      });
    }
  });

  test("accepts the right password for guacamole's verifier, and no other", async () => {
    const salt = crypto.getRandomValues(new Uint8Array(SCRAM_SALT_BYTES));
    for (const [index, password] of PASSWORDS.entries()) {
      const verifier = await scramVerifier(password, salt);
      primary.server.sql(`CREATE ROLE ours${index} LOGIN PASSWORD '${verifier}'`);
      expect({ password, said: primary.logIn(`ours${index}`, password) }).toEqual({
        password,
        said: `ours${index}`,
      });
      expect(primary.logIn(`ours${index}`, `${password}x`)).toContain("password authentication failed");
    }
  });
});
