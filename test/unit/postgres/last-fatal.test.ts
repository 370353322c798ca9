import { expect, test } from "bun:test";
import { parseServerLog } from "../../../src/cluster/monitoring/server-messages.ts";
import { lastFatalErrorIn } from "../../../src/postgres/last-fatal.ts";

const fatalOf = (...lines: string[]) => lastFatalErrorIn(parseServerLog(lines.join("\n"), "stderr"), 6).fatal;

test("the error that has ended a server is that of the process which the postmaster names", () => {
  const [cause, refusal] = [
    "[7] ВАЖНО:  каталог не существует",
    "[8] ВАЖНО:  система баз данных запускается",
  ];
  const named = "[6] СООБЩЕНИЕ:  стартовый процесс (PID 7) завершился с кодом выхода 1";
  expect(fatalOf(cause, refusal, named)).toBe("FATAL: каталог не существует");
  expect(fatalOf(refusal, named)).toBeUndefined();
  expect(fatalOf("[6] 로그:  시작", "[6] 치명적오류:  원인", "[8] 치명적오류:  거부")).toBe("FATAL: 원인");
});

test("a log that names no process has its last error, unless that is a client's", () => {
  const refused = "FATAL:  the database system is starting up";
  expect(fatalOf('FATAL:  directory "/space" does not exist', refused, "LOG:  shutting down")).toBe(
    'FATAL: directory "/space" does not exist',
  );
  expect(fatalOf(refused)).toBeUndefined();
});

test("neither a command nor a statement is passed on", () => {
  const statement = "[6] ANWEISUNG:  SELECT 'FATAL:  hush'";
  expect(fatalOf("[6] FATAL:  recovery_end_command »KEY=hush end«: Befehl nicht gefunden", statement)).toBe(
    "FATAL: recovery_end_command ***",
  );
});
