/** The line that raises a `wal_keep_size` of ALTER SYSTEM. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { raiseInAutoConf } from "../../../src/supervisor/parameters/wal-keep-size.ts";

const root = mkdtempSync(join(tmpdir(), "guacamole-altered-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));
const file = join(root, "postgresql.auto.conf");
const OWN = "wal_keep_size = '0'\napplication_name = 'caf\xe9'\n";

async function after(text: string, ...values: readonly (number | null)[]): Promise<string> {
  writeFileSync(file, text, { encoding: "latin1", mode: 0o640 });
  for (const megabytes of values) await raiseInAutoConf(file, megabytes);
  return readFileSync(file, "latin1");
}

test("comes last and once, and leaves the file as it was", async () => {
  expect((await after(OWN, 512, 1_024)).replace(/ #.*/, "")).toBe(`${OWN}wal_keep_size = '+1024MB'\n`);
  expect(statSync(file).mode & 0o777).toBe(0o640);
  expect(await after(OWN, 512, null)).toBe(OWN);
});

test("is found after ALTER SYSTEM has rewritten the file", async () => {
  const rewritten = `${OWN}wal_keep_size = '+512MB'\nwork_mem = '5MB'\n`;
  expect((await after(rewritten, null)).replace(/^ +\n/m, "")).toBe(`${OWN}work_mem = '5MB'\n`);
});

test("is not there without a value of ALTER SYSTEM", async () => {
  expect(await after("work_mem = '5MB'\n", 512)).toBe("work_mem = '5MB'\n");
  expect(await after("wal_keep_size = '+512MB'\n", 1_024)).toBe("");
});
