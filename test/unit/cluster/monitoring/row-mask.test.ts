/** The messages are PostgreSQL's. `Hush` stands for the value of a row. */
import { describe, expect, test } from "bun:test";
import { RowMask } from "../../../../src/cluster/monitoring/row-mask.ts";
import { textWithoutSecrets } from "../../../../src/cluster/monitoring/without-secrets.ts";

const AT = "2027-03-01 03:00:00.000 UTC";
const quoted = (text: string) => `"${text.replaceAll('"', '""')}"`;
const csv = (severity: string, message: string, detail: string) =>
  `${AT},"ann","a,b",7,,1.2,1,,${AT},,0,${severity},22P02,${quoted(message)},${quoted(detail)},,${quoted(detail)},3,${quoted(detail)},"SELECT 1",,,"psql"`;
const json = (severity: string, message: string, detail: string) =>
  JSON.stringify({
    error_severity: severity,
    message,
    detail,
    hint: detail,
    internal_query: detail,
    context: detail,
    statement: "SELECT 1",
  });

function plain(...messages: readonly string[]): readonly string[] {
  const mask = new RowMask();
  return messages.map((each) => mask.shown(each, "stderr"));
}

describe.each([
  ['invalid input syntax for type integer: "Hush"', "invalid input syntax for type integer: ***"],
  ['value "Hush" is out of range for type integer', "value ***"],
  ["Key (email)=(Hush) already exists.", "Key (email)=***"],
  ["Key (lower(email))=(Hush) already exists.", "Key ***"],
  ["Failing row contains (null, a\nLOG:  Hush\\).", "Failing row contains ***"],
  [
    "Partition key of the failing row contains (a) = (Hush).",
    "Partition key of the failing row contains ***",
  ],
  ['COPY t, line 1: "1,Hush"', "COPY t, line 1 ***"],
  ["no customer Hush", "no ***"],
  ["no user.hush@example.org", "no ***"],
  ['role "hush@example.org" is denied', "role ***"],
  ["ungültige Eingabesyntax für Typ integer: »Hush«", "***"],
  ['duplicate key value violates unique constraint "users_pkey"', null],
  ['column "mail" does not exist at character 8', null],
  ["permission denied for table orders", null],
  ["permission denied for user hush", "permission denied for ***"],
  ["canceling statement due to lock timeout", null],
  ["could not serialize access due to concurrent update", null],
  ['could not extend file "base/5/1": No space left on device', null],
])("%j", (text, masked) => {
  const kept = masked ?? text;

  test.each(["ERROR:  ", "WARNING:  01000: ", "DETAIL:  ", "CONTEXTE :  ", "ОШИБКА:  ", "詳細:  ", "쿼리:"])(
    "in stderr after %s",
    (label) => {
      const head = `${AT} [7] ann@shop ${label}`;
      expect(plain(head + text.replaceAll("\n", "\n\t"))).toEqual([head + kept]);
    },
  );

  test("in csvlog and jsonlog, whose records stay whole", () => {
    for (const [format, write] of [
      ["csvlog", csv],
      ["jsonlog", json],
    ] as const)
      expect(new RowMask().shown(write("ERROR", text, text), format)).toBe(write("ERROR", kept, kept));
    expect(textWithoutSecrets(csv("ERROR", kept, kept), [])).toBe(csv("ERROR", kept, kept));
  });
});

test("a record that is cut anywhere shows no row in either part", () => {
  for (const [format, write] of [
    ["csvlog", csv],
    ["jsonlog", json],
  ] as const) {
    const record = write("ERROR", 'value "Hush"', `Hush\n${AT},Hush`);
    for (let at = 1; at < record.length; at += 1)
      for (const part of [record.slice(0, at), record.slice(at)])
        expect(new RowMask().shown(part, format)).not.toContain("Hush");
  }
  expect(plain("\tHush).")).toEqual(["***"]);
});

test("the server's own messages, statements and the output of commands stay", () => {
  const messages = [
    '[7] FATAL:  no pg_hba.conf entry for host "10.0.0.7", user "ann"',
    '[7] DETAIL:  Client IP address resolved to "pc7".',
    "[8] LOG:  checkpoints are occurring too frequently (9 seconds apart)",
    '[8] HINT:  Consider increasing the configuration parameter "max_wal_size".',
    "[9] СООБЩЕНИЕ:  система БД готова принимать подключения",
    "[9] STATEMENT:  SELECT\n\t1",
    "cp: cannot stat '/wal/0001': No such file or directory",
  ];
  expect(plain(...messages)).toEqual(messages);
});

test.each([
  ["[7] FATAL:  terminating connection due to administrator command", "[7] CONTEXT:  "],
  ['[7] LOG:  conflict detected on relation "public.t": conflict=insert_exists', "[7] DETAIL:  "],
  ["[7] LOG:  execute <unnamed>: SELECT $1", "[7] DETAIL:  "],
  ["[7] LOG:  checkpoint starting: time", "[8] DETAIL:  "],
])("after %j, %j is masked", (message, head) => {
  expect(plain(message, `${head}Hush`)).toEqual([message, `${head}***`]);
});
