/** Which lines of PostgreSQL's log are a failed `DEALLOCATE`, and whose. */
import { expect, test } from "bun:test";
import { failuresIn, type LogSettings, whyUnlogged } from "../../../../src/postgres/pooler/deallocate-log.ts";
import { wording } from "../../../support/wording/wording.ts";

const TIME = "2026-03-01 10:00:00.123 UTC";
const HEAD = `${TIME} [77] `;
const USUAL = "%m [%p] ";
const PDO = "pdo_stmt_00000001";
const missing = (name: string) => `ERROR:  prepared statement "${name}" does not exist`;
const logOf = (head: string, ...lines: readonly string[]) => lines.map((line) => `${head}${line}\n`).join("");
const failed = (head: string, name = "a1") => logOf(head, missing(name), `STATEMENT:  DEALLOCATE ${name}`);
const FOUND = [{ pid: 77, statement: "a1" }];

test.each([
  [USUAL, HEAD],
  ["%m [%p] %q%u@%d ", `${HEAD}app@my shop `],
  [
    "%t [%p]: [%l-1] user=%u,db=%d,app=%a,client=%h ",
    "2026-03-01 10:00:00 +03 [77]: [4-1] user=app,db=shop,app=My APP,client=::1 ",
  ],
  ["%t:%r:%u@%d:[%p]:", "2026-03-01 10:00:00 CET:10.0.0.1(5000):app@shop:[77]:"],
  ["%n %-8p|%10u %i %e 100%% ", "1772359200.123 77      |       app DEALLOCATE 26000 100% "],
  ["%m : %c %b ", `${TIME} : 69a40e20.4d client backend `],
])("the prefix %j has the process", (prefix, head) => {
  expect(failuresIn(failed(head), "stderr", prefix)).toEqual(FOUND);
});

test.each([
  ["FEHLER:  vorbereitete Anweisung »a1« existiert nicht", "ANWEISUNG:  DEALLOCATE a1"],
  ["ERREUR:  l'instruction préparée « a1 » n'existe pas", "INSTRUCTION : DEALLOCATE a1"],
  ["ERREUR:  l'instruction préparée « a1 » n'existe pas", "INSTRUCTION :  DEALLOCATE a1"],
  ['错误:  准备好的语句 "a1" 不存在', "语句:  DEALLOCATE a1"],
  [missing("a1"), 'STATEMENT:  deallocate prepare "a1";'],
])("%s counts", (error, statement) => {
  expect(failuresIn(logOf(HEAD, error, statement), "stderr", USUAL)).toEqual(FOUND);
});

test("verbose errors count, and without statements those that have a driver's name", () => {
  const error = missing("a1").replace(":  ", ":  26000: ");
  const verbose = logOf(
    HEAD,
    error,
    "LOCATION:  FetchPreparedStatement, prepare.c:451",
    "STATEMENT:  DEALLOCATE a1",
  );
  expect(failuresIn(verbose, "stderr", USUAL)).toEqual(FOUND);
  expect(failuresIn(logOf(HEAD, missing("a1"), missing(PDO)), "stderr", USUAL)).toEqual([
    { pid: 77, statement: PDO },
  ]);
});

test.each([
  ["one that works", logOf(HEAD, `LOG:  statement: DEALLOCATE ${PDO}`)],
  [
    "one after another error",
    logOf(HEAD, "ERROR:  current transaction is aborted, commands ignored", `STATEMENT:  DEALLOCATE ${PDO}`),
  ],
  ["an EXECUTE", logOf(HEAD, missing("a1"), "STATEMENT:  EXECUTE a1")],
  ["further lines of a statement", `${HEAD}STATEMENT:  SELECT '\n${failed(`\t${HEAD}`, PDO)}`],
  ["a statement's first line", failed(`${TIME} [5] STATEMENT:  ${HEAD}`, PDO)],
  ["a value", logOf(HEAD, `ERROR:  invalid input syntax for type integer: "${missing(PDO)}"`)],
  ["a command's output", failed("", PDO)],
])("%s does not count", (_, log) => {
  expect(failuresIn(log, "stderr", USUAL)).toEqual([]);
});

test("names that clients choose put the failure on no other process", () => {
  const ambiguous = failed("x [77] y [5] app ", PDO);
  expect(failuresIn(ambiguous, "stderr", "%a [%p] %u ")).toEqual([{ pid: null, statement: PDO }]);
  expect(failuresIn(failed("[5] x [77] ", PDO), "stderr", "[%p] %a ")).toEqual([{ pid: 5, statement: PDO }]);
  expect(
    failuresIn(failed("x [77] ERROR:  [5] ", PDO), "stderr", "%a [%p] ").map(({ pid }) => pid),
  ).not.toContain(77);
  // A refused login brings line breaks into the prefix, in names of 63 bytes.
  const login = `${TIME} [5] \n${HEAD}a@b ERROR:  "a1" is missing@\n${HEAD}a@b STATEMENT:  DEALLOCATE a1\n FATAL:  no\n`;
  expect(failuresIn(login, "stderr", "%m [%p] %q%u@%d ")).toEqual([]);
});

test("without a process in the prefix, or without the prefix, the process is not known", () => {
  for (const prefix of ["%m ", null])
    expect(failuresIn(failed(`${TIME} `, PDO), "stderr", prefix)).toEqual([{ pid: null, statement: PDO }]);
});

const csvOf = (pid: number, code: string, message: string, query: string) => {
  const [text, statement] = [message, query].map((field) => `"${field.replaceAll('"', '""')}"`);
  return `${TIME},"app","shop",${pid},"10.0.0.1:5000",69a40e20.4d,1,"DEALLOCATE",${TIME},3/7,0,FEHLER,${code},${text},,,,,,${statement},,,"","client backend",,0\n`;
};

test("CSV and JSON count by their fields, and a record within a field does not", () => {
  const csv = csvOf(77, "26000", 'Anweisung "a1", fehlt', "DEALLOCATE a1");
  expect(failuresIn(csv, "csvlog", null)).toEqual(FOUND);
  expect(failuresIn(csvOf(5, "42601", `\n${csv}`, `\n${csv}`), "csvlog", null)).toEqual([]);
  expect(failuresIn(csvOf(77, "26000", "a1", "EXECUTE a1"), "csvlog", null)).toEqual([]);
  const json = JSON.stringify({ pid: 77, state_code: "26000", message: "?", statement: "DEALLOCATE a1" });
  const quoting = JSON.stringify({ pid: 5, state_code: "42601", statement: `\n${json}\n` });
  expect(failuresIn(`${json.slice(0, 40)}\n${json}\n${quoting}\n`, "jsonlog", null)).toEqual(FOUND);
});

const DEFAULTS = {
  log_destination: "stderr",
  log_line_prefix: USUAL,
  log_min_messages: "warning",
  lc_messages: "C",
};
const settingsOf = (values: Record<string, string>) =>
  ({
    settings: Object.entries({ ...DEFAULTS, ...values }).map(([name, setting]) => ({ name, setting })),
  }) as unknown as LogSettings;

test.each<[Record<string, string>, string | null]>([
  [{}, null],
  [{ log_destination: "syslog" }, "log_destination"],
  [{ log_destination: "syslog,stderr" }, null],
  [{ log_min_messages: "log" }, "log_min_messages"],
  [{ log_line_prefix: "%m 100%%p " }, "log_line_prefix"],
  [{ log_line_prefix: "", log_destination: "csvlog" }, "log_line_prefix"],
  [{ log_line_prefix: "", log_destination: "csvlog", logging_collector: "on" }, null],
  [{ log_min_error_statement: "panic" }, null],
  [{ log_min_error_statement: "panic", lc_messages: "de_DE.UTF-8" }, "log_min_error_statement"],
])("with %j the cause of blindness is %p", (values, cause) => {
  expect(whyUnlogged(settingsOf(values))?.split(" ")[0] ?? null).toBe(cause);
});

test("a role's own level of logging is named", () => {
  const overrides = {
    log_min_messages: { count: 1, first: [{ role: "app", database: null, value: "FATAL" }] },
  };
  expect(whyUnlogged({ ...settingsOf({}), overrides })).toBe(wording("log-min-messages-of-leaves", "app"));
});
