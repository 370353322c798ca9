import { expect, test } from "bun:test";
import { eventText } from "../../../../src/api/history/describe-event.ts";
import { filterServerLog } from "../../../../src/cluster/monitoring/server-messages.ts";
import {
  documentWithoutSecrets,
  logWithoutSecrets,
} from "../../../../src/cluster/monitoring/without-secrets.ts";
import { jsonLogLineToText } from "../../../../src/logging/text-line.ts";
import { wording } from "../../../support/wording/wording.ts";

const AT = "2027-03-01 03:00:00.000 UTC";

test.each([
  ["LOG:  00000: started streaming WAL from primary", "LOG:  started streaming WAL from primary"],
  ['FATAL:  role "hunter2" does not exist', "FATAL:  role *** does not exist"],
  [
    'PANIC:  could not fdatasync file "x": Input/output error',
    "PANIC:  could not fdatasync file ***: Input/output error",
  ],
  ['FATAL:  invalid value for parameter "a": hunter2', "FATAL:  invalid value for parameter ***"],
  ["LOG:  database system is ready\nFATAL:  a command says hunter2", "LOG:  database system is ready"],
  ['LOG:  parameter "app.code" changed to "hunter2"', 'LOG:  parameter "app.code" changed to ***'],
  ["FEHLER:  ungültige Eingabesyntax: »hunter2«", wording("left-out", "1 FEHLER")],
  ["LOG:  statement: SELECT '\n\tLOG:  database system hunter2'\nKEY=hunter2", wording("left-out", "1 LOG")],
])("of %j a bundle has %j", (message, kept) => {
  expect(filterServerLog(`${AT} [7] ann@shop ${message}\n`, "stderr")).toBe(`${AT} [7] ${kept}\n`);
});

test("a CSV log may begin inside a statement", () => {
  const log = `hunter2'",,\n${AT},"ann","shop",7,,1.2,1,,${AT},,0,PANIC,53100,"could not write to file ""pg_wal/x""","hunter2",,\n`;
  expect(filterServerLog(log, "csvlog")).toBe(`${AT} [7] PANIC:  could not write to file "pg_wal/x"\n`);
});

test("the lines of PostgreSQL that guacamole quotes after a crash lose their statement", () => {
  const crash = "LOG:  server process (PID 9) was terminated by signal 9";
  const why = `it ended: ${crash}\nDETAIL:  Failed process was running: SELECT 'hunter2'`;
  expect(documentWithoutSecrets({ why }, [])).toEqual({ why: `it ended: ${crash}` });
  expect(logWithoutSecrets(`WARN ended why=${JSON.stringify(why)}`, [])).toBe(
    `WARN ended why="it ended: ${crash}`,
  );
});

test("a log in the format text loses known secrets and the output of hooks", () => {
  const log = 'T WARN  hook.failed hook=x detail="a b"\nT INFO  ran command="push \\"k3y-k3y\\""\n';
  expect(logWithoutSecrets(log, ['push "k3y-k3y"'])).toBe(
    'T WARN  hook.failed hook=x detail=***\nT INFO  ran command="***"\n',
  );
});

const OUTPUT = "+ notify\n+ hunter2";
const hookEvent = (name: string) =>
  eventText({ name, atMs: 0, fields: { hook: "on-role-change", member: "m1", detail: OUTPUT } });

test.each([
  { event: "cluster.event", text: hookEvent("hook.failed") },
  { event: "cluster.event", text: hookEvent("hook.ran") },
  { event: "log.repeats-ended", problem: OUTPUT, of: "notify.failed" },
  { event: "supervisor.end.note", text: wording("hook-before-switchover-refuses", OUTPUT) },
  { event: "supervisor.end.note", text: `the hook before-switchover refuses: ${OUTPUT}` },
])("the log line %j loses the hook's output in both formats", (fields) => {
  const json = JSON.stringify({ level: "warn", time: "T", ...fields });
  for (const line of [json, jsonLogLineToText(json)]) {
    expect(logWithoutSecrets(line, [])).toContain(fields.event);
    expect(logWithoutSecrets(line, [])).not.toContain("hunter2");
  }
});

test("the event of a warning loses what a receiver has said", () => {
  const fields = { code: "notifications-failing", text: "hunter2" };
  const event = { name: "warning.begun", message: "hunter2", fields };
  expect(JSON.stringify(documentWithoutSecrets(event, []))).not.toContain("hunter2");
});

test.each([
  [
    { why: "the hook before-switchover of m1 refuses the switchover: + a\n+ TOKEN=hunter2" },
    "refuses the switchover: ***",
  ],
  [
    { text: `no progress. PostgreSQL's last error: malformed array literal: "hunter2".` },
    "array literal: ***",
  ],
  [
    { text: 'The publication p: the row filter of s.t: syntax error at or near "hunter2".' },
    "the row filter of s.t: ***",
  ],
  [{ why: 'no login with password="one hunter2" host=a' }, "password=*** host=a"],
  [{ why: "no login with password='it\\'s hunter2' host=a" }, "password=*** host=a"],
  [{ why: 'said="with password=\\"one hunter2\\""' }, "password=***"],
  [{ hook: "on-event", detail: "/bin/tell ended with exit code 7: hunter2" }, "exit code 7 ***"],
])("of %j a bundle has the cause, and not what is quoted", (document, kept) => {
  const shown = JSON.stringify(documentWithoutSecrets(document, []));
  expect(shown).toContain(kept);
  expect(shown).not.toContain("hunter2");
});
