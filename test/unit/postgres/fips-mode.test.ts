import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isFipsMode } from "../../../src/postgres/parameters/fips-mode.ts";
import { readTypeScript } from "../../support/source-tree.ts";

const root = mkdtempSync(join(tmpdir(), "guacamole-fips-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

test.each([
  ["1\n", "", true],
  ["0\n", "[algorithms]\ndefault_properties = fips=yes\n", true],
  ["0\n", "# default_properties = fips=yes\n", false],
  ["0\n", "default_properties = fips=no # not fips=yes\n", false],
])("the kernel's flag %j with the configuration %j is FIPS mode: %p", (flag, configuration, expected) => {
  writeFileSync(join(root, "flag"), flag);
  writeFileSync(join(root, "openssl.cnf"), configuration);
  expect(isFipsMode({ OPENSSL_CONF: join(root, "openssl.cnf") }, join(root, "flag"))).toBe(expected);
});

test("a host without either file is not in FIPS mode", () => {
  expect(isFipsMode({ OPENSSL_CONF: join(root, "missing") }, join(root, "missing"))).toBe(false);
});

test("no SQL calls md5, which fails in FIPS mode", () => {
  const callers = readTypeScript("src").filter(({ text }) => /\bmd5\([^)]/i.test(text));
  expect(callers.map(({ path }) => path)).toEqual([]);
});
