/** Which lines of PostgreSQL's log are a driver's failed `DEALLOCATE`, and whose. */
import { expect, test } from "bun:test";
import {
  failuresIn,
  type LogSettings,
  whyFailuresAreNotLogged,
} from "../../../../src/postgres/pooler/deallocate-log.ts";

const TIME = "2026-03-01 10:00:00.123 UTC";
const HEAD = `${TIME} [77] `;
const USUAL = "%m [%p] ";
const PDO = "pdo_stmt_00000001";
const missing = (name: string) => `ERROR:  prepared statement "${name}" does not exist`;
const logOf = (head: string, ...lines: readonly string[]) => lines.map((line) => `${head}${line}\n`).join("");
const failed = (head: string, name = PDO) => logOf(head, missing(name), `STATEMENT:  DEALLOCATE ${name}`);
const FOUND = [{ pid: 77, statement: PDO }];
const DEBIAN = "%m [%p] %q%u@%d ";

test.each([
  [USUAL, HEAD],
  [DEBIAN, `${HEAD}app@my shop `],
  [
    "%t [%p]: [%l-1] user=%u,db=%d,app=%a,client=%h ",
    "2026-03-01 10:00:00 +03 [77]: [4-1] user=app,db=shop,app=My APP,client=::1 ",
  ],
  ["%t:%r:%u@%d:[%p]:", "2026-03-01 10:00:00 CET:10.0.0.1(5000):app@shop:[77]:"],
  ["%n %-8p|%10u %i %e 100%% ", "1772359200.123 77      |       app DEALLOCATE 26000 100% "],
  ["%m : %c %b ", `${TIME} : 69a40e20.4d client backend `],
])("the prefix %j has the process", (prefix, head) => {
  expect(failuresIn(failed(head), "stderr", prefix)).toMatchObject(FOUND);
});

test.each([
  [`FEHLER:  vorbereitete Anweisung »${PDO}« existiert nicht`, "ANWEISUNG:  "],
  [`ERREUR:  l'instruction préparée « ${PDO} » n'existe pas`, "INSTRUCTION : "],
  [`ERREUR:  l'instruction préparée « ${PDO} » n'existe pas`, "INSTRUCTION :  "],
  [`错误:  准备好的语句 "${PDO}" 不存在`, "语句:  "],
])("%s counts", (error, label) => {
  const log = logOf(`${HEAD}app@shop `, error, `${label}DEALLOCATE ${PDO}`);
  expect(failuresIn(log, "stderr", DEBIAN)).toMatchObject(FOUND);
});

test("verbose errors count, and so do the names of Perl, which counts in hexadecimal", () => {
  const statement = "dbdpg_p4711_1a";
  const error = missing(statement).replace(":  ", ":  26000: ");
  const location = "LOCATION:  FetchPreparedStatement, prepare.c:451";
  const log = logOf(`${HEAD}app@shop `, error, location, `STATEMENT:  DEALLOCATE ${statement}`);
  expect(failuresIn(log, "stderr", DEBIAN)).toMatchObject([{ pid: 77, statement }]);
});

test.each([
  [USUAL, HEAD],
  [DEBIAN, `${HEAD}a@b `],
  ["%t [%p] %u@%d ", "2026-03-01 10:00:00 UTC [77] a@b "],
])("the short names of Rails count under the prefix %j", (prefix, head) => {
  expect(failuresIn(failed(head, "a1"), "stderr", prefix)).toMatchObject([{ pid: 77, statement: "a1" }]);
});

test.each([812, 0])("a failure counts where the prefix has the transaction id %d", (xid) => {
  expect(failuresIn(failed(`${TIME} ${xid} [77] `), "stderr", "%m %x [%p] ")).toMatchObject([{ pid: 77 }]);
});

test.each([
  ["one that works", logOf(HEAD, `LOG:  statement: DEALLOCATE ${PDO}`)],
  [
    "one after another error",
    logOf(HEAD, "ERROR:  current transaction is aborted, commands ignored", `STATEMENT:  DEALLOCATE ${PDO}`),
  ],
  ["an EXECUTE", logOf(HEAD, missing(PDO), `STATEMENT:  EXECUTE ${PDO}`)],
  ["a mistyped name", failed(HEAD, "oops")],
  ["a name that only begins like those of Rails", failed(HEAD, "a1_report")],
  ["a driver's name that is typed in psql", logOf(HEAD, missing(PDO), `STATEMENT:  DEALLOCATE ${PDO};`)],
  ["a failure that psycopg raises", failed(HEAD, "_pg3_1")],
  ["further lines of a statement", `${HEAD}STATEMENT:  SELECT '\n${failed(`\t${HEAD}`, PDO)}`],
  ["a statement's first line", failed(`${TIME} [5] STATEMENT:  ${HEAD}`, PDO)],
  ["a value", logOf(HEAD, `ERROR:  invalid input syntax for type integer: "${missing(PDO)}"`)],
  ["a command's output", failed("", PDO)],
])("%s does not count", (_, log) => {
  expect(failuresIn(log, "stderr", USUAL)).toEqual([]);
});

test("names that clients choose put the failure on no other process", () => {
  const ambiguous = failed("x [77] y [5] app ", PDO);
  expect(failuresIn(ambiguous, "stderr", "%a [%p] %u ")).toMatchObject([{ pid: null, statement: PDO }]);
  expect(failuresIn(failed("[5] x [77] ", PDO), "stderr", "[%p] %a ")).toMatchObject([
    { pid: 5, statement: PDO },
  ]);
  expect(
    failuresIn(failed("x [77] ERROR:  [5] ", PDO), "stderr", "%a [%p] ").map(({ pid }) => pid),
  ).not.toContain(77);
});

const PERL = "dbdpg_p1_1";

test.each([
  [
    "an error alone",
    DEBIAN,
    `${TIME} [5] \n${HEAD}a@b ${missing(PERL)}\n FATAL:  password authentication failed\n`,
  ],
  [
    "an error and its statement",
    "[%p] %u@%d ",
    `[5] \n[77] @ E:  ${PERL} is one that nobody has prepared\n[77] a@b S:  DEALLOCATE ${PERL}\n FATAL:  no\n`,
  ],
  [
    "an error that ends in PostgreSQL's message, and another login's statement",
    "%m %u@%d [%p] ",
    `${TIME} a@b [77] E:  ${PERL} @b [5] FATAL:  password authentication failed for user "a"\n${TIME} a@b [77] S:  DEALLOCATE ${PERL}\n`,
  ],
])("the names of a refused login are no evidence, if they imitate %s", (_, prefix, log) => {
  expect(failuresIn(log, "stderr", prefix)).toEqual([]);
});

test("without a process in the prefix, the process is not known", () => {
  expect(failuresIn(failed(`${TIME} `), "stderr", "%m ")).toMatchObject([{ pid: null, statement: PDO }]);
});

const csvOf = (pid: number, code: string, message: string, query: string, xid = 812) => {
  const [text, statement] = [message, query].map((field) => `"${field.replaceAll('"', '""')}"`);
  return `${TIME},"app","shop",${pid},"10.0.0.1:5000",69a40e20.4d,1,"DEALLOCATE",${TIME},3/7,${xid},FEHLER,${code},${text},,,,,,${statement},,,"","client backend",,0\n`;
};

test("CSV and JSON count by their fields, and a record within a field does not", () => {
  const statement = `DEALLOCATE ${PDO}`;
  const csv = csvOf(77, "26000", `Anweisung "${PDO}", fehlt`, statement);
  expect(failuresIn(csv, "csvlog", USUAL)).toMatchObject(FOUND);
  expect(failuresIn(csvOf(5, "42601", `\n${csv}`, `\n${csv}`), "csvlog", USUAL)).toEqual([]);
  expect(failuresIn(csvOf(77, "26000", PDO, `EXECUTE ${PDO}`), "csvlog", USUAL)).toEqual([]);
  expect(failuresIn(csvOf(77, "26000", PDO, statement, 0), "csvlog", USUAL)).toMatchObject(FOUND);
  const jsonOf = (pid: number, txid: number) => JSON.stringify({ pid, txid, state_code: "26000", statement });
  const json = jsonOf(77, 812);
  const quoting = JSON.stringify({ pid: 5, state_code: "42601", statement: `\n${json}\n` });
  const log = `${json.slice(0, 45)}\n${json}\n${quoting}\n${jsonOf(6, 0)}\n`;
  expect(failuresIn(log, "jsonlog", USUAL)).toMatchObject([{ pid: 77 }, { pid: 6 }]);
});

const DEFAULTS = {
  log_destination: "stderr",
  log_line_prefix: USUAL,
  log_min_messages: "warning",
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
  [{ log_min_messages: "warning, backend:fatal" }, "log_min_messages"],
  [{ log_min_messages: "autovacuum:debug1,PANIC" }, "log_min_messages"],
  [{ log_min_messages: "fatal, backend:error" }, null],
  [{ log_min_messages: "warning, walsender:log" }, null],
  [{ log_line_prefix: "%m 100%%p " }, "log_line_prefix"],
  [{ log_line_prefix: "", log_destination: "csvlog" }, "log_line_prefix"],
  [{ log_line_prefix: "", log_destination: "csvlog", logging_collector: "on" }, null],
  [{ log_line_prefix: DEBIAN }, null],
  [{ log_line_prefix: "[%p] %u@%d " }, "log_line_prefix"],
  [{ log_line_prefix: "%m %u@%d [%p] " }, "log_line_prefix"],
  [{ log_min_error_statement: "panic" }, "log_min_error_statement"],
])("with %j the cause of blindness is %p", (values, cause) => {
  expect(whyFailuresAreNotLogged(settingsOf(values))?.split(" ")[0] ?? null).toBe(cause);
});

test.each(["log_min_messages", "log_min_error_statement"])("a role's own %s is named", (name) => {
  const overrides = { [name]: { count: 1, first: [{ role: "app", database: null, value: "FATAL" }] } };
  expect(whyFailuresAreNotLogged({ ...settingsOf({}), overrides })).toStartWith(`${name} of app `);
});
