import { afterAll, expect, test } from "bun:test";
import { chmodSync, closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PortSharingCheck } from "../../../src/supervisor/process/next-release.ts";

const directory = mkdtempSync(join(tmpdir(), "guacamole-next-release-"));
afterAll(() => rmSync(directory, { recursive: true }));

function install(name: string, version: string, mode = 0o755): string {
  const program = join(directory, name);
  writeFileSync(program, `#!/bin/sh\necho asked >>"$0.calls"\necho '${version}'\n`, { mode });
  return program;
}

async function sharesPorts(next: PortSharingCheck, program: string): Promise<boolean> {
  await next.check(program);
  return next.sharesPorts;
}

test("only the first release shares no ports, and each file is asked once", async () => {
  const next = new PortSharingCheck();
  const program = install("replaced", "0.2.0 (e14cd68ab0ea)");
  expect(await sharesPorts(next, program)).toBe(false);
  expect(await sharesPorts(next, program)).toBe(false);
  expect(await sharesPorts(next, install("replaced", "10.2.0"))).toBe(true);
  expect(readFileSync(`${program}.calls`, "utf8")).toBe("asked\nasked\n");
});

test("a program that is being installed is asked again until it runs", async () => {
  const next = new PortSharingCheck();
  expect(await sharesPorts(next, join(directory, "copied"))).toBe(true);
  const program = install("copied", "0.2.0", 0o600);
  const file = openSync(program, "a");
  expect(await sharesPorts(next, program)).toBe(true);
  chmodSync(program, 0o755);
  await next.check(program);
  closeSync(file);
  expect(await sharesPorts(next, program)).toBe(false);
});
