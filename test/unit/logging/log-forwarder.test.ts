/** The forwarder on real files, with an output that the test stops and lets go on. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import {
  appendFileSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { LogFields } from "../../../src/base/log.ts";
import { LogForwarder } from "../../../src/logging/log-forwarder.ts";
import { LogTail, MESSAGE_BYTES_MAX } from "../../../src/logging/log-tail.ts";
import type { ProcessLog } from "../../../src/logging/process-log.ts";
import { LogRotation } from "../../../src/supervisor/process/log-rotation.ts";
import { type StatePaths, statePaths } from "../../../src/supervisor/state-directory.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { untilTrue } from "../../support/until.ts";
import { verbatim } from "../../support/wording/wording.ts";

let root: string;
let paths: StatePaths;
let lines: LogFields[];
const output = { isBehind: false, onCaughtUp: () => undefined };
const told = (event: string, fields?: LogFields) => void lines.push({ event, ...fields });
const log = {
  ...{ error: told, warn: told, info: told, debug: told, output },
  forwarded: (fields: LogFields) => void lines.push(fields),
} as unknown as ProcessLog;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "forwarder-"));
  paths = statePaths(join(root, "data"));
  for (const each of [paths.stateDirectory, join(paths.dataDirectory, "log")])
    mkdirSync(each, { recursive: true });
  lines = [];
  output.isBehind = false;
});
afterEach(() => rmSync(root, { recursive: true }));

const start = (environment = {}) =>
  new LogForwarder(paths, Object.assign(environment, { TMPDIR: root }), log, realClock);
const write = (text: string | Buffer) => appendFileSync(paths.postgresLogFile, text);
const texts = () => lines.map(({ text, event }) => text ?? event);
const untilShown = (text: string) => untilTrue(text, () => texts().includes(text));

test("a message is one line: when it is whole, with its further lines, and in UTF-8", async () => {
  const forwarder = start();
  write("LOG:  one\nSTATEMENT:  SELECT\n\t1\n\nLOG:  half");
  await untilShown("STATEMENT:  SELECT\n\t1");
  write(Buffer.from(" of caf\xe9\nPANIC:  no newline", "latin1"));
  await untilShown("LOG:  half of caf\ufffd");
  await forwarder.end();
  expect(texts()).toEqual([
    "LOG:  one",
    "STATEMENT:  SELECT\n\t1",
    "LOG:  half of caf\ufffd",
    "PANIC:  no newline",
  ]);
});

test.each([20_000, 65_535, 65_536, 200_000])(
  "a message of %d bytes is cut, and the next is whole",
  async (bytes) => {
    write(`${"a word\n\t".repeat(bytes).slice(0, bytes - 2)}..\nnext\n`);
    const tail = new LogTail(null, 0);
    await tail.poll(paths.postgresLogFile);
    const read: unknown[] = [];
    while (await tail.read(({ text, isCut }) => read.push([text.length, isCut]) > 0, false));
    await tail.close();
    expect(read).toEqual([
      [MESSAGE_BYTES_MAX, true],
      [4, false],
    ]);
  },
);

test("unread lines outlast a rotation and a restart, and none is repeated", async () => {
  let forwarder = start();
  write("one\n");
  await untilShown("one");
  output.isBehind = true;
  write("two\n");
  await new LogRotation([paths.postgresLogFile], 0, log).rotate();
  write("three, which is longer than all before\n");
  await forwarder.end();
  write("four\n");
  output.isBehind = false;
  forwarder = start();
  await untilShown("four");
  await forwarder.end();
  expect(texts()).toEqual(["one", "two", "three, which is longer than all before", "four"]);
});

test("a copy that cannot be removed does not stop the rotation of other logs", async () => {
  const [blocked, other] = [join(root, "blocked"), join(root, "other")];
  for (const path of [blocked, other]) writeFileSync(path, "one\n");
  mkdirSync(`${blocked}.1`);
  await new LogRotation([blocked, other], 0, log).rotate();
  expect([Bun.file(blocked).size, Bun.file(other).size]).toEqual([4, 0]);
  expect(texts()).toEqual(["supervisor.log.not-rotated"]);
});

test("at the end a flood yields to the last lines, and each line is shown or counted", async () => {
  // Only forwarding takes time on this clock, so the limits of a shutdown do not depend on the machine. The whole flood would take 8 s.
  const forwarder = new LogForwarder(paths, { TMPDIR: root }, log, {
    ...realClock,
    nowMs: () => lines.length / 50,
    sleep: (ms) => (ms > 1_000 ? new Promise(() => undefined) : realClock.sleep(ms)),
  });
  write("first\n");
  await untilShown("first");
  write(`${"a message\n\tof two lines\n".repeat(400_000)}last\n`);
  await forwarder.end();
  const dropped = lines.reduce((sum, each) => sum + Number(each["lines"] ?? 0), 0);
  const shown = texts().filter((text) => text !== "log.dropped");
  expect(new Set(shown)).toEqual(new Set(["first", "a message\n\tof two lines", "last"]));
  expect(dropped / 2 + shown.length - 2).toBe(400_000);
});

test("a rehearsal's log is read to its end though it is removed, and so is the next one", async () => {
  const forwarder = start();
  for (const name of ["first", "second"]) {
    const file = join(paths.rehearsalWorkDirectory, "restore.log");
    mkdirSync(paths.rehearsalWorkDirectory);
    writeFileSync(file, `${name} begins\n`);
    await untilShown(`${name} begins`);
    appendFileSync(file, `${name} ends\n`);
    rmSync(paths.rehearsalWorkDirectory, { recursive: true });
    await untilShown(`${name} ends`);
  }
  await forwarder.end();
  expect(lines.map(({ source }) => source)).toEqual(Array(4).fill("rehearsal"));
});

test("a restore and a clone's command each have their source, also when they are tried again", async () => {
  const forwarder = start();
  const [ofRestore, ofClone] = [
    join(paths.stateDirectory, "restore.log"),
    join(paths.stateDirectory, "clone.log"),
  ];
  for (const name of ["first", "second"]) {
    rmSync(ofRestore, { force: true });
    writeFileSync(ofRestore, `${name} recovery\n`);
    await untilShown(`${name} recovery`);
    writeFileSync(ofClone, `${name} failure\n`);
    await untilShown(`${name} failure`);
  }
  await forwarder.end();
  expect(lines.map(({ source }) => source)).toEqual(["restore", "clone", "restore", "clone"]);
});

test("the collector is followed into its next file, and into a copy of it", async () => {
  const forwarder = start();
  const file = (name: string) => join(paths.dataDirectory, "log", `${name}.csv`);
  const record = (text: string) => `2027-01-31 14:03:00.208 UTC,,,7,,1.2,1,,,,0,LOG,00000,"${text}\nFROM t"`;
  const add = (name: string, text: string) => appendFileSync(file(name), `${record(text)}\n`);
  const name = (each: string) =>
    writeFileSync(
      join(paths.dataDirectory, "current_logfiles"),
      `csvlog log/${each}.csv\njsonlog log/x.json\n`,
    );
  add("a", "1");
  name("a");
  await untilShown(record("1"));
  add("a", "2");
  add("b", "3");
  name("b");
  await untilShown(record("3"));
  copyFileSync(file("b"), file("copy"));
  renameSync(file("copy"), file("b"));
  add("b", "4");
  await untilShown(record("4"));
  await forwarder.end();
  expect(texts()).toEqual(["1", "2", "3", "4"].map(record));
});

test("keys are masked, and statements stay", async () => {
  writeFileSync(paths.configFile, "archive_command = 'S3_KEY=''Hush-of-file'' push %p'\n");
  write(
    [
      'LOG:  parameter "archive_command" changed to "push\n\t-k Hush %p"',
      "DETAIL:  The failed archive command was: push -k Hush",
      "+ AWS_SECRET_ACCESS_KEY=Hush push --repo1-s3-key-secret=Hush --stanza=orders",
      "refused: Hush-of-file, Hush-of-environment",
      "STATEMENT:  SELECT 1 FROM t WHERE key=1; ALTER ROLE app PASSWORD 'Hush'\n",
    ].join("\n"),
  );
  await start({ PGBACKREST_REPO1_CIPHER_PASS: "Hush-of-environment" }).end();
  expect(texts()).toEqual([
    'LOG:  parameter "archive_command" changed to ***',
    verbatim("DETAIL:  The failed archive command was: ***"),
    "+ AWS_SECRET_ACCESS_KEY=*** push --repo1-s3-key-secret=*** --stanza=orders",
    "refused: ***, ***",
    "STATEMENT:  SELECT 1 FROM t WHERE key=1; ALTER ROLE app PASSWORD ***",
  ]);
});

test("rows are masked in each format, also in a record that is cut", async () => {
  const row = `Hush ${"x ".repeat(MESSAGE_BYTES_MAX)}`;
  const json = (message: string) => `${JSON.stringify({ error_severity: "ERROR", message })}\n`;
  writeFileSync(join(paths.dataDirectory, "current_logfiles"), "jsonlog log/a.json\n");
  writeFileSync(join(paths.dataDirectory, "log", "a.json"), json("Hush") + json(row));
  write(`ERROR:  invalid input syntax for type integer: "Hush"\nDETAIL:  ${row}\n`);
  await start().end();
  expect(lines).toHaveLength(4);
  expect(JSON.stringify(lines)).not.toContain("Hush");
  expect(texts()).toContain("ERROR:  invalid input syntax for type integer: ***");
  expect(lines).toContainEqual({ source: "postgresql", record: { error_severity: "ERROR", message: "***" } });
});

test("a password is masked however it is quoted, and a key with spaces or lines in whole", async () => {
  const quoted = ["$$Hush$$", "E'a\\'Hush'", "U&'Hush'", '"Hush"', "/* new */ 'Hush'", "'a'\n\t'Hush'"];
  const environment = {
    WALG_PGP_KEY:
      "-----BEGIN PGP PRIVATE KEY BLOCK-----\n\nHush+0123456789\n-----END PGP PRIVATE KEY BLOCK-----",
    CIPHER_PASS: "a Hush of words",
    SHORT_KEY: "0123456789",
  };
  const written = [
    ...quoted.map((each) => `STATEMENT:  create user app password ${each}`),
    "STATEMENT:  DO $$BEGIN EXECUTE 'ALTER ROLE app PASSWORD ''Hush'''; END$$",
    "STATEMENT:  CREATE SUBSCRIPTION s CONNECTION 'host=a password=''a Hush''' PUBLICATION p",
    "STATEMENT:  SELECT '-----BEGIN PRIVATE KEY-----\n\tHush\n\t-----END PRIVATE KEY-----'",
    "Hush+0123456789",
    "refused: a Hush of words",
  ];
  const plain = 'FATAL:  password authentication failed for user "app"';
  write([...written, plain, ""].join("\n"));
  await start(environment).end();
  expect(texts().filter((text) => String(text).includes("Hush"))).toEqual([]);
  expect(texts().slice(written.length)).toEqual([plain]);
});

test("pgBackRest keeps a log-path that it can write, and else logs apart from the data", async () => {
  const [file, named] = [join(root, "pgbackrest.conf"), join(root, "named")];
  writeFileSync(paths.configFile, `archive_command = 'pgbackrest --config=${file} archive-push %p'\n`);
  writeFileSync(file, `[global]\nlog-path = ${named}\n`);
  const without: Record<string, string> = {};
  await start(without).end();
  expect(dirname(without["PGBACKREST_LOG_PATH"] ?? "")).toBe(root);
  mkdirSync(named);
  writeFileSync(join(named, "orders-backup.log"), "P00   INFO: backup command begin\n");
  const environment = {};
  await start(environment).end();
  expect(environment).not.toHaveProperty("PGBACKREST_LOG_PATH");
  expect(lines).toEqual([{ source: "pgbackrest", text: "P00   INFO: backup command begin" }]);
});

test("positions that cannot be read or kept are said once, and stop nothing", async () => {
  writeFileSync(join(paths.stateDirectory, "log-positions.json"), "\0\0");
  mkdirSync(join(paths.stateDirectory, "log-positions.json.new"));
  const forwarder = start();
  for (const text of ["one", "two"]) {
    write(`${text}\n`);
    await untilShown(text);
  }
  await forwarder.end();
  expect(texts()).toEqual(["log.forwarding.problem", "one", "log.forwarding.problem", "two"]);
});
