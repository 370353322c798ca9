/** The closing line is what others read: it may not say more than was seen. */

import { describe, expect, test } from "bun:test";
import { choosePostgres, whyNotAllMajors } from "../support/postgres/find-postgres.ts";
import {
  closingLine,
  commandToRepeat,
  countJunit,
  isSuccess,
  judgeRun,
  storiesOf,
  storyOutsideTests,
} from "../support/runner/test-report.ts";
import { verbatim } from "../support/wording/wording.ts";

const report = (tests: number, failures: number, skipped: number): string =>
  `<?xml version="1.0"?>\n<testsuites name="bun test" tests="${tests}" assertions="9" failures="${failures}" skipped="${skipped}" time="0.1">\n</testsuites>`;

describe("run-tests", () => {
  test("countJunit() reads what Bun writes", () => {
    expect(countJunit(report(7, 2, 1))).toEqual({ passed: 4, failed: 2, skipped: 1 });
    expect(countJunit("<html></html>")).toBeNull();
    expect(countJunit('<testsuites tests="3">')).toBeNull();
  });

  test.each([
    ["a clean run", report(3, 0, 0), 0, "3 passed, 0 failed"],
    ["failures", report(3, 1, 0), 1, "2 passed, 1 failed"],
    ["a crash without a report", null, "SIGSEGV", "0 passed, 1 failed"],
    ["a file that would not load", report(3, 0, 0), 1, "3 passed, 1 failed"],
    ["a folder without tests", report(0, 0, 0), 0, "0 passed, 1 failed"],
    ["no report, and yet exit code 0", null, 0, "0 passed, 1 failed"],
  ])("judgeRun() of %s", (_what, text, code, line) => {
    const seen = { report: text, output: "", ending: { kind: "exited", with: code } } as const;
    expect(closingLine(judgeRun({ path: "x" }, seen, true).counts)).toBe(line);
  });

  test("storiesOf() returns where, what and why, in a few lines", () => {
    const failure = (message: string) => `<failure type="Error" message="${message}">long</failure>`;
    const xml = `${report(3, 2, 0)}
      <testcase name="is well" classname="a &gt; b" file="x.test.ts" line="3" assertions="1" />
      <testcase name="is &quot;ill&quot;" classname="b &gt; a" file="x.test.ts" line="7" assertions="1">
        ${failure("waited in vain&#10;&#10;until it came&#10;and more")}
      </testcase>
      <testcase name="hangs" classname="" file="y.test.ts" line="1">
        ${failure("expect(received).toEqual(expected)&#10;&#10;  {&#10;-   a: 2,&#10;+   a: 1,&#10;  }&#10;- Expected  - 1")}
      </testcase>`;
    expect(storiesOf(xml)).toEqual([
      'FAILED x.test.ts:7: a > b > is "ill"\n  waited in vain\n  until it came\n  and more',
      "FAILED y.test.ts:1: hangs\n  -   a: 2,\n  +   a: 1,",
    ]);
  });

  test("storiesOf() keeps the end of a long message, where a quoted log has the cause", () => {
    const message = ["m2 ended", "1", "2", "3", "4", "the port is in use"].join("&#10;");
    const xml = `<testcase name="starts" file="x.test.ts" line="1"><failure message="${message}">`;
    expect(storiesOf(xml)).toEqual([
      verbatim("FAILED x.test.ts:1: starts\n  m2 ended\n  1\n  2\n  4\n  the port is in use"),
    ]);
  });

  test("storyOutsideTests() names the error of a file that would not load", () => {
    const said = "x.test.ts:\n# Unhandled error between tests\nSyntaxError: no export 'a'\n 1 error\n";
    expect(storyOutsideTests("x: exit code 1\n", said)).toBe(
      "FAILED x: exit code 1\n  SyntaxError: no export 'a'",
    );
  });

  test("commandToRepeat() has the file, the variables and the last seed", () => {
    const run = { path: "test/x", environment: { SEEDS: "20" } };
    expect(commandToRepeat(run, "FAILED test/x/y.test.ts:7: a", "SEED=1\nwell\nSEED=2\n")).toBe(
      "make test-some TESTS=test/x/y.test.ts SEEDS=20 SEED=2",
    );
    expect(commandToRepeat({ path: "test/x" }, "FAILED test/x: crashed", "")).toBe(
      "make test-some TESTS=test/x",
    );
  });

  test("judgeRun() counts the results of a run that was interrupted, and the run as a failure", () => {
    const output =
      "x.test.ts:\n(pass) one [1.00ms]\nnoise (fail) noise\n(fail) two\n(skip) three\n(pass) four\n";
    const { counts } = judgeRun(
      { path: "x" },
      { report: null, output, ending: { kind: "interrupted" } },
      true,
    );
    expect(counts).toEqual({ passed: 2, failed: 2, skipped: 1 });
  });

  test("isSuccess() needs at least one passed test", () => {
    expect(isSuccess({ passed: 1, failed: 0, skipped: 0 })).toBe(true);
    expect(isSuccess({ passed: 1, failed: 1, skipped: 0 })).toBe(false);
    expect(isSuccess({ passed: 0, failed: 0, skipped: 5 })).toBe(false);
  });
});

describe("find-postgres", () => {
  test("whyNotAllMajors() names those that are missing", () => {
    const majors = (...all: readonly number[]) => all.map((major) => ({ major }));
    expect(whyNotAllMajors(majors(15, 16, 17, 18, 19))).toBeNull();
    expect(whyNotAllMajors(majors(15, 17))).toStartWith(verbatim("there is no PostgreSQL 16, 18: "));
  });

  test("choosePostgres() returns complete installations of 15 and newer, newest first, each once", () => {
    const versions: Record<string, string> = {
      "/a/14/bin": "postgres (PostgreSQL) 14.9",
      "/a/15/bin": "postgres (PostgreSQL) 15.18 (Debian 15.18-0+deb12u1)",
      "/a/18/bin": "postgres (PostgreSQL) 18beta1",
      "/usr/bin": "postgres (PostgreSQL) 19.0",
    };
    const found = choosePostgres(
      ["/a/15/bin", "/a/14/bin", "/a/15/bin", "/a/18/bin", "/usr/bin", "/broken/bin"],
      (directory) => directory !== "/usr/bin",
      (directory) => versions[directory] ?? null,
    );
    expect(found).toEqual([
      { major: 18, binDirectory: "/a/18/bin" },
      { major: 15, binDirectory: "/a/15/bin" },
    ]);
  });
});
