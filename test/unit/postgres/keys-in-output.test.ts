import { expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runArchiveCommand } from "../../../src/postgres/backup/run-archive-command.ts";
import { failureMessagesOf } from "../../../src/postgres/parameters/validate-config.ts";
import { verbatim, wording } from "../../support/wording/wording.ts";

test("what a failed archive_command says is in PostgreSQL's log only", async () => {
  const dataDirectory = mkdtempSync(join(tmpdir(), "archive-"));
  try {
    const logFile = join(dataDirectory, "log");
    const archiveCommand = "set -x; KEY=hush false %p";
    const failure = await runArchiveCommand({ dataDirectory, archiveCommand, wal: "0001", logFile });
    expect(failure).toBe(wording("archive-command-failed", "0001", logFile));
    expect(readFileSync(logFile, "utf8")).toContain("KEY=hush");
  } finally {
    rmSync(dataDirectory, { recursive: true });
  }
});

test("the end of PostgreSQL's log is passed on without commands, their output and statements", () => {
  const log = [
    "ush wal-g wal-push",
    '[7] LOG:  parameter "archive_command" changed to "KEY=hush push %p"',
    "+ KEY=hush push pg_wal/0001",
    "ERROR: 2027/01/31 the key hush is refused",
    "[8] DETAIL:  The failed archive command was: KEY=hush push pg_wal/0001",
    '[9] FATAL:  recovery_end_command "KEY=hush end": command not found',
    "[9] STATEMENT:  ALTER SYSTEM SET restore_command = 'KEY=hush get'",
    "[9] PANIC:  could not locate a valid checkpoint record",
    "/usr/bin/postgres: error while loading shared libraries: libicu.so",
  ];
  expect(failureMessagesOf(log.join("\n")).split("; ")).toEqual([
    'parameter "archive_command" changed to ***',
    verbatim("The failed archive command was: ***"),
    "recovery_end_command ***",
    "could not locate a valid checkpoint record",
    "error while loading shared libraries: libicu.so",
  ]);
});
