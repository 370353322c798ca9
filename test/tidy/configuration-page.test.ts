/** docs/reference/configuration.md lists each key of guacamole.toml once, with its type and its default, and no other. */
import { describe, expect, test } from "bun:test";
import { parseMemberConfig } from "../../src/config/config.ts";
import { documentAt } from "../support/documents.ts";
import { readTypeScript } from "../support/source-tree.ts";

interface Row {
  readonly key: string;
  readonly type: string;
  /** As the page has it, with its backquotes. */
  readonly byDefault: string;
}

const HOST = { hostName: "m1.example.com", firstAddress: "10.0.0.1" };
const LEAST_KEYS = 30;
/** What the page describes in words, on this host. */
const BY_HOST: Readonly<Record<string, string>> = {
  name: '"m1"',
  "api.advertise": '"10.0.0.1:8008"',
  "peer.advertise": '"10.0.0.1:8009"',
  "postgres.advertise": '"10.0.0.1:5432"',
  "supervisor.socket": '"/data.guacamole/supervisor.sock"',
};
const WITHOUT_DEFAULT: readonly string[] = [
  "none",
  "required",
  "newest complete installation",
  "pgBackRest's",
  "the one in PATH",
  "the host of `[postgres] listen`, port 6432",
  "that of `listen`, or PostgreSQL's host with its port",
];

const rows = rowsOf(documentAt("docs/reference/configuration.md").text);

describe("the page about the configuration", () => {
  test("has each key that the parser knows, with its type, and no other", () => {
    const known = keysInSources();
    expect(known.length).toBeGreaterThan(LEAST_KEYS);
    expect(rows.map(({ key, type }) => `${key}: ${type}`).toSorted()).toEqual(known.toSorted());
  });

  test("has defaults that change nothing when they are written into the file", () => {
    expect(rows.filter((row) => !isDefault(row)).map(({ key }) => key)).toEqual([]);
  });

  test("fails this test with a wrong default", () => {
    const wrong = (key: string, byDefault: string) => ({ key, type: "", byDefault });
    expect(isDefault(wrong("data-dir", '`"/var/lib/guacamole"`'))).toBe(true);
    expect(isDefault(wrong("data-dir", '`"/srv"`'))).toBe(false);
    expect(isDefault(wrong("hooks.attempts", "`4`"))).toBe(false);
    expect(isDefault(wrong("hooks.attempts", "none"))).toBe(false);
  });
});

/** Rows of four columns, under the heading of their section. */
function rowsOf(text: string): readonly Row[] {
  return text.split(/^## /m).flatMap((part) => {
    const section = /^`\[(\w+)\]`/.exec(part)?.[1];
    const found = part.matchAll(/^\| `([a-z-]+)` \| (\w+) \| ([^|]+) \| [^|]+ \|$/gm);
    return [...found].map(([, name = "", type = "", byDefault = ""]) => ({
      key: section === undefined ? name : `${section}.${name}`,
      type,
      byDefault,
    }));
  });
}

/** The parser's own list, read as text: it is nobody else's business. */
function keysInSources(): readonly string[] {
  const [list = ""] = readTypeScript("src").flatMap(
    ({ text }) =>
      /^export const KEYS: Readonly<Record<string, ValueType>> = \{\n(.*?)^\};/ms.exec(text)?.[1] ?? [],
  );
  return [...list.matchAll(/^ {2}"?([a-z.-]+)"?: "(\w+)",$/gm)].map(([, key, type]) => `${key}: ${type}`);
}

function isDefault({ key, byDefault }: Row): boolean {
  const literal = /^`([^`]+)`$/.exec(byDefault)?.[1] ?? BY_HOST[key];
  if (literal === undefined) return WITHOUT_DEFAULT.includes(byDefault) && !HAS_DEFAULT.includes(key);
  return parsed(key, literal) === parsed(key, null);
}

/** Numbers and flags have one, unless it is pgBackRest's; of text only the parser knows. */
const HAS_DEFAULT = keysInSources().flatMap((each) => {
  const [key = "", type] = each.split(": ");
  return type === "string" || key === "backup.repository" ? [] : [key];
});

/** A file in which every part of the configuration counts, with this value of the key, or without the key. */
function parsed(key: string, literal: string | null): string {
  const values = new Map([
    ["postgres.data-dir", '"/data"'],
    ["postgres.backup-dir", '"/backup"'],
    ["hooks.on-role-change", '"/bin/true"'],
    ["audit.syslog", '"unix:/dev/log"'],
  ]);
  if (literal !== null) values.set(key, literal);
  const text = [...values].map(([name, value]) => `${name} = ${value}\n`).join("");
  const config = parseMemberConfig(text, {}, HOST);
  return JSON.stringify(config.ok ? config.value : config.error, withoutOrigin);
}

/** An address that is written down is the same address; that it was written is all that differs. */
function withoutOrigin(name: string, value: unknown): unknown {
  return ["isAdvertiseGuessed", "isListenChosen"].includes(name) ? undefined : value;
}
