/** A spec in the forms that people and templates write: each is read as it is meant, or refused with its line. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SPEC_FILE_VALIDATOR } from "../../../../src/api/spec/spec-form.ts";
import { CliError, EXIT } from "../../../../src/cli/client/exit-code.ts";
import { parseSpecFile } from "../../../../src/cli/spec/read-spec.ts";
import { specOfSite } from "../../../../src/cli/spec/spec-of-site.ts";

const directory = mkdtempSync(join(tmpdir(), "yaml-forms-"));
afterAll(() => rmSync(directory, { recursive: true }));

const read = (text: string, isStrict = false) =>
  specOfSite(parseSpecFile(text, "spec.yaml", directory), SPEC_FILE_VALIDATOR, "east", isStrict).sections;

function refusalOf(text: string, isStrict = false): CliError {
  try {
    read(text, isStrict);
  } catch (error) {
    if (error instanceof CliError) return error;
    throw error;
  }
  throw new Error("the file was accepted");
}

describe("a key without a value", () => {
  test.each([
    ["access:@\n# a loop had nothing to write", 1, "access"],
    ["backups:\n  archive:@", 2, "backups.archive"],
    ["members:\n  m1:\n    zone:@ # none", 3, "members.m1.zone"],
    ["declared:\n  roles:\n    app:\n      password:@", 4, "declared.roles.app.password"],
    ["declared:\n  roles:\n    a: {settings: {work_mem:@ }}", 3, "declared.roles.a.settings.work_mem"],
    [
      "declared:\n  databases:\n    a:\n      logicalSlots:\n        b:@",
      5,
      "declared.databases.a.logicalSlots.b",
    ],
    ["x-a: &a\n  password:@\ndeclared:\n  roles:\n    b: {<<: *a}", 5, "declared.roles.b.password"],
    ["sites:\n  east:\n  west:\n    pooler:@", 4, "pooler"],
  ])("is refused where null removes something: %j", (text, line, path) => {
    const { exitCode, message, hint } = refusalOf(text.replace("@", ""));
    expect(exitCode).toBe(EXIT.refused);
    expect(message).toStartWith(`spec.yaml: line ${line}: ${path} `);
    expect(hint).toMatch(/\{\}.*null/);
    for (const written of [" null", " ~"]) expect(() => read(text.replace("@", written))).not.toThrow();
  });

  test("is named each time, also in braces", () => {
    const { message, furtherErrors: others } = refusalOf(
      "declared: {databases: {a: {extensions: {b, c}}}}\naccess:",
    );
    expect([message, ...others].map((each) => each.split(" ")[3])).toEqual([
      "declared.databases.a.extensions.b",
      "declared.databases.a.extensions.c",
      "access",
    ]);
  });

  test("is taken where it removes nothing", () => {
    expect(read("pooler: {poolSize: 5}\nsites:\n  east:\n")).toEqual({ pooler: { poolSize: 5 } });
    expect(read("pooler:\nsites:\n  east: {pooler: {poolSize: 5}}")).toEqual({ pooler: { poolSize: 5 } });
  });

  test("reaches the member where null is no value, so that it is refused there", () => {
    expect(read("acess:\ndeclared: {roles: {a: }}")).toEqual({
      acess: null,
      declared: { roles: { a: null } },
    });
  });
});

test("maps are merged from lists and in place, and the first one counts most", () => {
  const { declared, ...others } = read(`
x-limited: &limited {connectionLimit: 5, login: false}
declared:
  roles:
    a:
      <<: &usual {login: true}
    b: {<<: [*usual, *limited]}
    c: {connectionLimit: 7, <<: [*limited, {createdb: true}]}
`);
  expect(others).toEqual({});
  expect(declared).toEqual({
    roles: {
      a: { login: true },
      b: { login: true, connectionLimit: 5 },
      c: { login: false, connectionLimit: 7, createdb: true },
    },
  });
  for (const merged of ["", "[{}, 5]", "[[{}]]"])
    expect(refusalOf(`declared:\n  <<: ${merged}`).message).toStartWith("spec.yaml: line 2,");
});

test.each([
  [">\n    a &&\n    b\n", "a && b"],
  ["|\n    a\n", "a"],
  ["|\n    a\n    b\n", "a\nb\n"],
  ['"a\\n"', "a\n"],
])("the value %j is %j", (written, value) => {
  expect(read(`placement:\n  preferredZone: ${written}`)).toEqual({ placement: { preferredZone: value } });
});

test("empty documents are skipped, and a second one is refused", () => {
  for (const text of ["---\nfailover: null\n---\n", "---\n# a\n---\nfailover: null\n...\n---\n# b"])
    expect(read(text)).toEqual({ failover: null });
  expect(refusalOf("failover: null\n---\naccess: null").message).toStartWith("spec.yaml: line 3,");
  expect(refusalOf("---\n---\n").exitCode).toBe(EXIT.usage);
});

describe("a number", () => {
  test.each([
    "1.0",
    "1.8",
    "1.10",
    "+2024",
    "12e3",
    "0x1F",
    "0815",
    "-0",
    ".inf",
    "12345678901234567890",
    "7",
  ])("keeps its spelling where text is meant: %s", (owner) => {
    expect(read(`declared: {databases: {a: {owner: ${owner}}}}`, true)).toEqual({
      declared: { databases: { a: { owner } } },
    });
  });

  test.each(["100", "+100", "0100", "100.0", "100.", "1e2", "1E+2", "0x64", "0o144"])(
    "is one elsewhere: %s",
    (size) => {
      expect(read(`pooler: {poolSize: ${size}}`, true)).toEqual({ pooler: { poolSize: 100 } });
    },
  );

  test.each(["1,000", ".inf", ".nan"])("is refused if it is no whole one: %s", (size) => {
    expect(refusalOf(`pooler:\n  poolSize: ${size}`, true).message).toStartWith("spec.yaml: line 2:");
  });
});

describe("a password's file", () => {
  const ROLE = "declared:\n  roles:\n    app: {password: {file: secret}}";
  const SUBSCRIPTION = "declared:\n  databases:\n    a: {subscriptions: {b: {password: {file: secret}}}}";
  const save = (text: string) => writeFileSync(join(directory, "secret"), text);

  test.each(["hush", "hush\n", "hush\r\n", "hush\n\n"])("may end its line: %j", (text) => {
    save(text);
    expect(read(ROLE)).toEqual({ declared: { roles: { app: { password: "hush" } } } });
  });

  test.each(["hush\nlogin: app\n", "\nhush", "hush\rhush\n"])("has no other line: %j", (text) => {
    save(text);
    for (const { exitCode, message } of [refusalOf(ROLE), refusalOf(SUBSCRIPTION)]) {
      expect(exitCode).toBe(EXIT.usage);
      expect(message).toStartWith("spec.yaml: line 3: secret ");
      expect(message).not.toContain("hush");
    }
  });

  test("is the only kind that is held to one line", () => {
    save("a\nb\n");
    expect(read("backups: {publicKeys: [{file: secret}]}")).toEqual({ backups: { publicKeys: ["a\nb"] } });
  });
});

test.each<[string, (names: readonly string[]) => string]>([
  ["a map", (names) => `x-a:\n${names.map((name) => `  ${name}: 1\n`).join("")}  # The end.\n`],
  ["a list", (names) => `x-a:\n${names.map((name) => `  - ${name}\n`).join("")}`],
  ["JSON", (names) => `{"x-a":\n  {${names.map((name) => `"${name}":1`).join()}}}`],
])("too many entries in %s are refused before the rest of the file is read", (_form, write) => {
  const names = Array.from({ length: 40_002 }, (_, index) => `r${index}`);
  expect(() => parseSpecFile(write(names.slice(2)), "spec.yaml")).not.toThrow();
  expect(refusalOf(`${write(names)}\n${"[".repeat(100)}`).message).toMatch(
    /^spec.yaml: line 2, column 3: .* 40000 entries$/,
  );
});
