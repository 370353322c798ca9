/** The long tests remember their results, with the content that was tested. */

import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { LongRun, type LongRunSettings } from "../../support/runner/long-run.ts";
import { Results } from "../../support/runner/results.ts";
import type { TestRun } from "../../support/runner/runs.ts";
import { whenAllHaveEnded } from "../../support/runner/tally.ts";
import { TestedContent } from "../../support/runner/tested-content.ts";
import { parseShare } from "../../support/share.ts";
import { listFiles } from "../../support/source-tree.ts";

const FILES: Readonly<Record<string, string>> = {
  "src/main.ts": "",
  "docs/page.md": "",
  "docs/other.md": "",
  "test/support/hosts.ts": 'const program = join(import.meta.dir, "program.ts"); const word = "test";',
  "test/support/program.ts": 'process.env["SWITCHOVERS"];',
  "test/fixtures/release-1/log": "",
  "test/wording/messages/main.txt": "",
  "test/a.test.ts": 'import "./support/hosts.ts";',
  "test/b.test.ts": 'new Page("docs/page.md");',
  "test/c.test.ts": ["read(`test/fixtures/release-", "{version}`);"].join("$"),
};
const RUNS: readonly TestRun[] = ["a", "b", "c"].map((name) => ({ path: `test/${name}.test.ts` }));
const [A, B, C] = RUNS as [TestRun, TestRun, TestRun];

let root = "";
let nowMs = 0;

function write(path: string, text: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
}

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "guacamole-long-"));
  for (const [path, text] of Object.entries(FILES)) write(path, text);
});
afterEach(() => rmSync(root, { recursive: true }));

function begin(settings: Partial<LongRunSettings> = {}, environment = {}): LongRun {
  const readKeys = () => {
    const content = new TestedContent(
      Object.keys(FILES).map((path) => ({ path, absolutePath: join(root, path) })),
    );
    return (run: TestRun) => content.hashOf(run.path, environment);
  };
  const parts = new Map([
    ["one", [A, B]],
    ["two", [C]],
  ]);
  const results = new Results(join(root, "results"));
  return new LongRun({ parts, shard: parseShare("1/1"), results, readKeys, maySkip: true, ...settings });
}

function end(long: LongRun, run: TestRun, { failed = 0, skipped = 0, isInterrupted = false } = {}): void {
  nowMs += 1;
  long.note(
    run,
    { counts: { passed: 2, failed, skipped }, seconds: 60, cpuSeconds: 30, isInterrupted },
    nowMs,
  );
}

function passAll(long = begin()): void {
  for (const run of long.remaining) end(long, run);
}

test("a run goes on with the files that have no result, and then with those that have failed", () => {
  const first = begin();
  end(first, A, { failed: 1 });
  end(first, B);
  end(first, C, { failed: 1, isInterrupted: true });
  expect(begin().remaining).toEqual([C, A]);
  expect(begin().counts).toEqual({ passed: 4, failed: 2, skipped: 0 });
});

test("a pass on the second try is flaky, and no third try mends that", () => {
  end(begin(), A, { failed: 1 });
  passAll();
  const long = begin();
  expect([long.remaining, long.counts.failed]).toEqual([[], 1]);
  expect(long.table.split("\n").map((line) => line.split(/ {2,}/))).toEqual([
    ["files of", "passed", "flaky", "failed", "not run", "minutes", "CPU min"],
    ["one", "1", "1", "0", "0", "2.0", "1.0"],
    ["two", "1", "0", "0", "0", "1.0", "0.5"],
    ["all", "2", "1", "0", "0", "3.0", "1.5"],
    ["flaky: test/a.test.ts (one)"],
    [""],
  ]);
});

describe("a change voids what it touches", () => {
  test.each([
    ["src/main.ts", [A, B, C]],
    ["test/b.test.ts", [B]],
    ["test/support/hosts.ts", [A]],
    ["test/support/program.ts", [A]],
    ["docs/page.md", [B]],
    ["test/fixtures/release-1/log", [C]],
    ["docs/other.md", []],
  ])("%s", (path, voided) => {
    passAll();
    write(path, `${FILES[path]}\n`);
    expect(begin().remaining).toEqual(voided);
  });

  test("a recorded message, for the tests that name it", () => {
    const record = (...lines: readonly string[]) =>
      write("test/wording/messages/main.txt", ["src/main.ts", ...lines].join("\n  "));
    write(B.path, ["wording", '("cold");'].join(""));
    record("cold: [it is cold]");
    passAll();
    record("cold: [it is cold]", "hot: [it is hot]");
    expect(begin().remaining).toEqual([]);
    record("cold: it [is cold]");
    expect(begin().remaining).toEqual([B]);
  });

  test("a variable that a test reads", () => {
    passAll();
    expect(begin({}, { SWITCHOVERS: "1", HOME: "/elsewhere" }).remaining).toEqual([A]);
  });

  test("also while the file runs", () => {
    const long = begin();
    write("docs/page.md", "edited");
    end(long, B);
    write("docs/page.md", "");
    expect(begin().remaining).toContain(B);
  });
});

test("a result with skipped tests does not count on a machine that should skip none", () => {
  end(begin(), A, { skipped: 1 });
  expect(begin().remaining).not.toContain(A);
  expect(begin({ maySkip: false }).remaining).toContain(A);
});

test("shards have each file once, and their results can be copied together", () => {
  const ran = ["1/2", "2/2"].flatMap((shard, at) => {
    const long = begin({ shard: parseShare(shard), results: new Results(join(root, `machine-${at}`)) });
    const runs = long.remaining;
    passAll(long);
    cpSync(join(root, `machine-${at}`), join(root, "results"), { recursive: true });
    return runs;
  });
  expect(ran).toEqual([A, C, B]);
  expect(begin().counts).toEqual({ passed: 6, failed: 0, skipped: 0 });
  for (const text of ["0/2", "3/2", "2", "a/b"]) expect(() => parseShare(text)).toThrow(text);
});

test("in this repository each fixture and each helper belongs to some file's content", () => {
  const content = new TestedContent();
  const paths = listFiles().map(({ path }) => path);
  const used = new Set(
    paths.filter((path) => path.endsWith(".test.ts")).flatMap((path) => content.usedBy(path)),
  );
  const supporting = paths.filter((path) =>
    /^test\/(?:fixtures|e2e|postgres|soak|faults|manual|packages)\//.test(path),
  );
  expect(supporting.filter((path) => !used.has(path))).toEqual([]);
  expect(content.usedBy("test/manual/quick-start.test.ts")).toContain("docs/guide/quick-start.md");
  expect(content.usedBy("test/e2e/failover/failover.test.ts")).not.toContain("docs/guide/quick-start.md");
});

describe("the result of make test", () => {
  const hashOf = (paths: readonly string[], environment = {}) =>
    new TestedContent(paths.map((path) => ({ path, absolutePath: join(root, path) }))).hashOfAll(environment);

  test("depends on every file and on narrowing variables, and on nothing of the machine", () => {
    const paths = Object.keys(FILES);
    const before = hashOf(paths);
    write(".git", "gitdir: /elsewhere");
    expect(hashOf([...paths, ".git"], { TZ: "UTC", CI: "true", PYTHONHASHSEED: "0" })).toBe(before);
    expect(hashOf(paths, { SWITCHOVERS: "1" })).not.toBe(before);
    write("docs/other.md", "changed");
    expect(hashOf(paths)).not.toBe(before);
  });

  test("is the sum of its own runs, once all have ended", () => {
    const told: unknown[] = [];
    const listen = whenAllHaveEnded([A, B], (sum) => told.push(sum));
    const ended = {
      counts: { passed: 2, failed: 1, skipped: 0 },
      seconds: 1,
      cpuSeconds: 1,
      isInterrupted: false,
    };
    listen(A, { ...ended, isInterrupted: true });
    listen(C, ended);
    expect(told).toEqual([]);
    listen(B, ended);
    expect(told).toMatchObject([{ counts: { passed: 4, failed: 2 }, isInterrupted: true }]);
  });
});
