/**
 * A design that says what it is and where it stands; an index that lists it; an invariant that some test holds.
 * The table of invariants in 0002-failover.md has one row per invariant, and the row names its tests in backquotes, as
 * they are written in the test files.
 */

import { describe, expect, test } from "bun:test";
import { listFiles, readSource, readTypeScript, type SourceFile } from "../support/source-tree.ts";

const STATUSES: readonly string[] = ["draft", "in review", "accepted", "built"];
const SECTIONS: readonly string[] = [
  "Problem",
  "Decision",
  "Picture",
  "Invariants",
  "Alternatives",
  "Consequences",
  "Sources",
];
const INVARIANTS = Array.from({ length: 17 }, (_, index) => `F${index + 1}`);
const LEAST_MAPPED = 40;
const INVARIANTS_FILE = "roadmap/0002-failover.md";

const texts = listFiles()
  .filter(({ path }) => path.startsWith("roadmap/"))
  .map(readSource);
const designs = texts.filter(({ path }) => /^roadmap\/\d/.test(path));
const index = texts.find(({ path }) => path === "roadmap/README.md");
const testTexts = readTypeScript("test");
const allFiles = listFiles().map(({ path }) => path);
const scenarioNames = listFiles().flatMap(({ path }) => (path.startsWith("test/scenarios/") ? [path] : []));

describe("the designs", () => {
  test("have an index, and the tests were read", () => {
    expect(index?.text).toStartWith("# ");
    expect(testTexts.length).toBeGreaterThan(3);
  });

  test("are the only files beside their tables and the index", () => {
    const expected = /^roadmap\/(?:README|\d{4}-[a-z0-9-]+|tables\/[a-z0-9-]+)\.md$/;
    const strange = texts.filter(({ path }) => !expected.test(path));
    expect(strange.map(({ path }) => path)).toEqual([]);
  });

  test("have a title, a status and all sections", () => expect(designs.flatMap(flaws)).toEqual([]));

  test("give no two invariants the same id", () => {
    const ids = designs.flatMap(({ text }) => text.match(/(?<=^\| \**)[A-Z]\d+(?=\** \|)/gm) ?? []);
    expect(ids.length).toBeGreaterThan(LEAST_MAPPED);
    expect(ids.filter((id, at) => ids.indexOf(id) !== at)).toEqual([]);
  });

  test("are in the index, with their status", () => {
    expect(designs.flatMap((design) => indexFlaws(index?.text ?? "", design))).toEqual([]);
  });

  test("have a map of the code whose files exist", () => {
    const map = designs.find(({ path }) => path === "roadmap/0001-architecture.md")?.text ?? "";
    const named = map.split("\n").flatMap((line) => (line.startsWith("| ") ? namedFiles(line) : []));
    expect(named.length).toBeGreaterThan(LEAST_MAPPED);
    const known = new Set(listFiles().map(({ path }) => path));
    expect(named.filter((path) => !known.has(path))).toEqual([]);
  });

  test("has each invariant held by a test that exists", () => {
    const failover = designs.find(({ path }) => path === INVARIANTS_FILE);
    if (failover === undefined) {
      // Before that design there is nothing to hold; the index must not promise it as built then.
      expect(index?.text).not.toMatch(/0002-failover\.md.*\bbuilt\b/);
      return;
    }
    expect(INVARIANTS.flatMap((id) => unheld(id, failover.text, testTexts, scenarioNames))).toEqual([]);
  });

  test("name, for each invariant of the failover, functions that exist", () => {
    const text = designs.find(({ path }) => path === INVARIANTS_FILE)?.text ?? "";
    const rows = text.split("\n").filter((line) => /^\| F\d+ /.test(line));
    const keepers = rows.map((row) => row.split(" | ").at(-2)?.match(/\w+/g) ?? []);
    const source = readTypeScript("src")
      .map((file) => file.text)
      .join("");
    const declared = new Set(source.match(/(?<=function |class |^ {2}(?:async )?)\w+/gm));
    expect(keepers.filter((names) => names.length > 0).length).toBe(rows.length);
    expect(keepers.flat().filter((name) => !declared.has(name))).toEqual([]);
  });

  test("list each belief about PostgreSQL with exactly the files that test it", () => {
    const text = designs.find(({ path }) => path === INVARIANTS_FILE)?.text ?? "";
    const cited = text
      .split("\n")
      .filter((row) => /^\| P\d+ /.test(row))
      .flatMap((row) => namesInLastColumn(row).map((path) => `${row.split(" ")[1]} ${path}`));
    const tested = testTexts
      .filter(({ path }) => path.startsWith("test/postgres/beliefs/"))
      .flatMap(({ path, text }) => (text.match(/P\d+(?=(?:, P\d+)*: )/g) ?? []).map((id) => `${id} ${path}`));
    expect(cited).not.toBeEmpty();
    expect(new Set(cited)).toEqual(new Set(tested));
  });

  test("name only existing tests in their invariants", () => {
    expect(designs.flatMap((design) => missingTests(design, testTexts, allFiles))).toEqual([]);
  });

  test.each(["raft-scenarios.md", "patroni-scenarios.md"])("name only existing tests in %s", (name) => {
    const rows = texts.find(({ path }) => path === `roadmap/tables/${name}`)?.text.split("\n") ?? [];
    expect(rows.flatMap(namesInLastColumn).length).toBeGreaterThan(LEAST_MAPPED);
    expect(rows.flatMap((row) => missingInRow(row, testTexts, allFiles))).toEqual([]);
  });
});

/** In the last column, a title belongs to the file before it. One that ends in `…` is the beginning of a title. */
function missingInRow(
  row: string,
  tests: readonly SourceFile[],
  files: readonly string[],
): readonly string[] {
  let text = "";
  return namesInLastColumn(row).filter((name) => {
    if (!name.startsWith("test/")) return !text.includes(name.replace(/ ?…$/, ""));
    text = tests.find(({ path }) => path === name)?.text ?? "";
    return !files.includes(name);
  });
}

function namesInLastColumn(row: string): readonly string[] {
  const column = row.startsWith("| ") ? (row.split(" | ").at(-1) ?? "") : "";
  return [...column.matchAll(/`([^`]+)`/g)].map(([, name = ""]) => name);
}

/** Of a row: a file without its folder lies in the folder of the one before. */
function namedFiles(row: string): readonly string[] {
  let folder = "";
  return [...row.matchAll(/`([a-z0-9/.-]+\.ts)`/g)].map(([, file = ""]) => {
    if (file.includes("/")) folder = file.slice(0, file.lastIndexOf("/"));
    const path = file.includes("/") ? file : `${folder}/${file}`;
    return path.startsWith("test/") ? path : `src/${path}`;
  });
}

describe("each check finds what was planted", () => {
  const good = [
    "# 0007 A lease",
    "",
    "Status: accepted",
    ...SECTIONS.map((section) => `\n## ${section}\n\nText.`),
  ].join("\n");

  test("a correct design", () => expect(flaws({ path: "roadmap/0007-lease.md", text: good })).toEqual([]));

  test.each([
    ["no title", good.replace("# 0007", "#0007")],
    ["another number in the title", good.replace("0007", "0008")],
    ["no status", good.replace("Status", "State")],
    ["a status that we do not have", good.replace("accepted", "done")],
    ["a missing section", good.replace("## Alternatives", "## Others")],
  ])("%s", (_what, text) => expect(flaws({ path: "roadmap/0007-lease.md", text })).toHaveLength(1));

  test("a superseded design names its successor", () => {
    const superseded = {
      path: "roadmap/0007-lease.md",
      text: good.replace("accepted", "superseded by 0009"),
    };
    expect(flaws(superseded)).toEqual([]);
  });

  test("a design that is missing in the index, or there with an old status", () => {
    const design = { path: "roadmap/0007-lease.md", text: good };
    expect(indexFlaws("| [0007](0007-lease.md) | A lease | accepted |", design)).toEqual([]);
    expect(indexFlaws("| [0007](0007-lease.md) | A lease | draft |", design)).toHaveLength(1);
    expect(indexFlaws("nothing", design)).toHaveLength(1);
  });

  test("an invariant without a row, without a test, or with a missing test", () => {
    const tests = [{ path: "test/unit/a.test.ts", text: 'test("keeps its pledge", () => {});' }];
    expect(unheld("F1", "| F1 | Pledges | `keeps its pledge` |", tests, [])).toEqual([]);
    expect(unheld("F1", "| **F1** | Pledges | `test/unit/a.test.ts` |", tests, [])).toEqual([]);
    expect(unheld("F1", "F1 in prose `keeps its pledge`", tests, [])).toHaveLength(1);
    expect(unheld("F1", "| F10 | Pledges | `keeps its pledge` |", tests, [])).toHaveLength(1);
    expect(unheld("F1", "| F1 | Pledges | soon |", tests, [])).toHaveLength(1);
    expect(unheld("F1", "| F1 | Pledges | `keeps nothing` |", tests, [])).toHaveLength(1);
  });

  test("a missing test beside an existing one", () => {
    const tests = [{ path: "test/unit/a.test.ts", text: 'test("keeps its pledge", () => {});' }];
    const row = "| A1 | pledges stay | `keeps its pledge`, `keeps nothing` |";
    const text = `## Invariants\n\n${row}\n\n## Alternatives\n`;
    expect(missingTests({ path: "roadmap/a.md", text }, tests, [])).toEqual(["roadmap/a.md: keeps nothing"]);
    const cited = "| etcd | a | `test/unit/a.test.ts`: `keeps its …`, `keeps nothing`; `test/b.txt` |";
    expect(missingInRow(cited, tests, ["test/unit/a.test.ts"])).toEqual(["keeps nothing", "test/b.txt"]);
  });
});

/** Every test that the last column of the invariants names, and that does not exist. */
function missingTests(
  { path, text }: SourceFile,
  tests: readonly SourceFile[],
  files: readonly string[],
): readonly string[] {
  const invariants = /^## Invariants\n(.*?)^## /ms.exec(text)?.[1] ?? "";
  return invariants
    .split("\n")
    .flatMap(namesInLastColumn)
    .filter(
      (name) =>
        !files.includes(name) && !tests.some((file) => file.path === name || file.text.includes(name)),
    )
    .map((name) => `${path}: ${name}`);
}

function statusOf(text: string): string | null {
  return /^\**Status:?\**:? *(.+?)\.?$/m.exec(text)?.[1]?.toLowerCase() ?? null;
}

function flaws({ path, text }: SourceFile): readonly string[] {
  const number = path.slice("roadmap/".length, "roadmap/".length + 4);
  const status = statusOf(text);
  const hasStatus = status !== null && (STATUSES.includes(status) || /^superseded by \d{4}$/.test(status));
  const missing = SECTIONS.filter((section) => !new RegExp(`^## ${section}`, "m").test(text));
  return [
    ...(new RegExp(`^# ${number}[ :.]`).test(text)
      ? []
      : [`${path}: the first line is not "# ${number} Title"`]),
    ...(hasStatus
      ? []
      : [`${path}: no line "Status: " with one of ${STATUSES.join(", ")}, superseded by NNNN`]),
    ...missing.map((section) => `${path}: no section "## ${section}"`),
  ];
}

function indexFlaws(indexText: string, { path, text }: SourceFile): readonly string[] {
  const name = path.slice("roadmap/".length);
  const row = indexText.split("\n").find((line) => line.startsWith("| [") && line.includes(name));
  if (row === undefined) return [`roadmap/README.md does not list ${name}`];
  const status = statusOf(text);
  return status !== null && row.toLowerCase().includes(status)
    ? []
    : [`roadmap/README.md: ${name} is "${status}"`];
}

function unheld(
  id: string,
  text: string,
  tests: readonly SourceFile[],
  scenarios: readonly string[],
): readonly string[] {
  const row = text.split("\n").find((line) => new RegExp(`^\\| *\\**${id}\\** *\\|`).test(line));
  if (row === undefined) return [`${id} has no row in the table of invariants`];
  const names = [...row.matchAll(/`([^`]+)`/g)].flatMap((match) => match[1] ?? []);
  const isThere = (name: string) =>
    scenarios.includes(name) || tests.some((file) => file.path === name || file.text.includes(name));
  return names.some(isThere) ? [] : [`${id}: its row names no test that exists (in backquotes): ${row}`];
}
