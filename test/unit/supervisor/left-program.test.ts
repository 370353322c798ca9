import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Log } from "../../../src/base/log.ts";
import { killLeftoverProgram, recordProgram } from "../../../src/supervisor/process/leftover-program.ts";
import { workingDirectoryOf } from "../../../src/system/own-processes.ts";
import { until } from "../../support/until.ts";

const directory = mkdtempSync(join(tmpdir(), "guacamole-left-"));
const file = join(directory, "program.json");
const unexpected = (event: string) => {
  throw new Error(event);
};
const log: Log = { debug: unexpected, info: unexpected, warn: unexpected, error: unexpected };

afterAll(() => rmSync(directory, { recursive: true }));

test("the child of a program that has ended is ended, too", async () => {
  const program = Bun.spawn(["sh", "-c", "sleep 600 >/dev/null & echo $!; read line"], {
    cwd: directory,
    detached: true,
    stdin: "pipe",
  });
  recordProgram(file, program.pid, log);
  await program.stdin.end();
  const child = Number(await program.stdout.text());
  await program.exited;
  expect(workingDirectoryOf(child)).not.toBeNull();
  killLeftoverProgram(file, log);
  await until("the child has ended", async () => (workingDirectoryOf(child) === null ? true : null));
  expect(existsSync(file)).toBe(false);
});

test("a program that works elsewhere is left alone", async () => {
  const program = Bun.spawn(["cat"], { cwd: "/", detached: true, stdin: "pipe" });
  recordProgram(file, program.pid, log);
  killLeftoverProgram(file, log);
  await program.stdin.end();
  expect(await program.exited).toBe(0);
});
