/** What a run of `bun test` says of itself in its JUnit report: how many passed, and the story of each that did not. */

import type { TestRun } from "./runs.ts";

export interface Counts {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

export const NOTHING: Counts = { passed: 0, failed: 0, skipped: 0 };
const REASON_LINES = 3;
const END_LINES = 2;
const LINE_LENGTH = 200;
/** In the title of a test that is skipped for something that no package brings. */
const BEYOND_INSTALLING = /\(this kernel /;

/**
 * The totals of a JUnit report as Bun writes it.
 *
 * @returns null where the text is no such report.
 */
export function countJunit(xml: string): Counts | null {
  const head = /<testsuites\b[^>]*>/.exec(xml)?.[0];
  if (head === undefined) return null;
  const total = Number(attribute(head, "tests") ?? Number.NaN);
  const failed = Number(attribute(head, "failures") ?? Number.NaN);
  const skipped = Number(attribute(head, "skipped") ?? Number.NaN);
  if (Number.isNaN(total + failed + skipped)) return null;
  return { passed: total - failed - skipped, failed, skipped };
}

function attribute(tag: string, name: string): string | null {
  const value = new RegExp(`\\s${name}="([^"]*)"`).exec(tag)?.[1];
  return value === undefined ? null : unescapeXml(value);
}

function unescapeXml(text: string): string {
  const named: Readonly<Record<string, string>> = { lt: "<", gt: ">", quot: '"', apos: "'", amp: "&" };
  return text.replace(/&(?:#(\d+)|(\w+));/g, (whole, code: string | undefined, name: string | undefined) =>
    code === undefined ? (named[name ?? ""] ?? whole) : String.fromCodePoint(Number(code)),
  );
}

export type Ending =
  | { readonly kind: "exited"; readonly with: number | string | null }
  | { readonly kind: "hung"; readonly ms: number }
  | { readonly kind: "interrupted" };

export interface Seen {
  /** Null: none was written. */
  readonly report: string | null;
  readonly output: string;
  readonly ending: Ending;
}

export interface Verdict {
  readonly counts: Counts;
  /** What failed, why, and how to run it again. At least one, if anything failed. */
  readonly stories: readonly string[];
  /** For each test that counts as skipped, its file and the reason. */
  readonly skips: readonly string[];
}

/** What a run counts for. */
export function judgeRun(run: TestRun, seen: Seen, maySkip: boolean): Verdict {
  const { output } = seen;
  const report = seen.report ?? "";
  const reported = countJunit(report);
  const skipped = skippedOf(report);
  const missed = maySkip ? [] : skipped.filter(({ title }) => !BEYOND_INSTALLING.test(title));
  const counts =
    reported === null ? countOutput(output) : { ...reported, skipped: skipped.length - missed.length };
  const isEmpty =
    run.mayBeEmpty === true &&
    seen.ending.kind === "exited" &&
    seen.ending.with === 0 &&
    /^Ran 0 tests /m.test(output);
  const flaw = isEmpty ? null : flawOf(seen, reported);
  const more = [
    ...(flaw === null ? [] : [storyOutsideTests(`${run.path}: ${flaw}`, output)]),
    ...missed.map(
      ({ place, title }) => `FAILED ${place}: skipped, on a machine that should run it\n  ${title}`,
    ),
  ];
  return {
    counts: { ...counts, failed: counts.failed + more.length },
    skips: skipped.filter((each) => !missed.includes(each)).map(describeSkip),
    stories: [...storiesOf(report), ...more].map(
      (story) => `${story}\nagain: ${commandToRepeat(run, story, output)}`,
    ),
  };
}

/** What is wrong with a run as a whole, and is not said by a test that failed. */
function flawOf({ ending, output }: Seen, reported: Counts | null): string | null {
  if (ending.kind === "interrupted") return `was interrupted${howFar(output)}`;
  if (ending.kind === "hung") return `hung: no test ended for ${ending.ms / 60_000} minutes${howFar(output)}`;
  if (reported === null) return `bun test ended with ${ending.with} and no report${howFar(output)}`;
  if (reported.failed > 0) return null;
  if (ending.with !== 0) return `bun test ended with ${ending.with}`;
  return reported.passed + reported.skipped === 0 ? "holds no test" : null;
}

/** Bun names a file when it begins, and a test only when it has ended. */
function howFar(output: string): string {
  const lines = output.split("\n");
  const start = lines.findLastIndex((line) => /^\S+\.test\.ts:$/.test(line));
  if (start < 0) return "";
  const last = lines.slice(start).findLast(isResult);
  const when = last === undefined ? "before its first test had ended" : `after ${last}`;
  return `\n  in ${lines[start]?.slice(0, -1)}, ${when}`;
}

/** Whether Bun says by this line that a test has ended. */
export function isResult(line: string): boolean {
  return /^\((?:pass|fail|skip)\) /.test(line);
}

/** What was seen of a run that wrote no report. */
function countOutput(output: string): Counts {
  const count = (what: string): number => output.split("\n").filter((line) => line.startsWith(what)).length;
  return { passed: count("(pass) "), failed: count("(fail) "), skipped: count("(skip) ") };
}

interface Testcase {
  readonly place: string;
  readonly title: string;
}

function readTestcase(tag: string): Testcase {
  // Bun names the innermost group first.
  const groups = (attribute(tag, "classname") ?? "").split(" > ").reverse();
  const names = [...groups, attribute(tag, "name")].filter(Boolean);
  const place = `${attribute(tag, "file")}:${attribute(tag, "line")}`;
  return { place, title: names.join(" > ") };
}

function skippedOf(report: string): readonly Testcase[] {
  return [...report.matchAll(/(<testcase\b[^>]*[^/]>)\s*<skipped\b/g)].map(([, tag = ""]) =>
    readTestcase(tag),
  );
}

/** A title has the reason in parentheses, at the end of the test's name or of a group's. */
function describeSkip({ place, title }: Testcase): string {
  const reason = title.split(" > ").flatMap((name) => /\((.* [a-z].*)\)$/.exec(name)?.[1] ?? [])[0];
  return `${place.replace(/:\d+$/, "")}: ${reason ?? title}`;
}

export function add(one: Counts, other: Counts): Counts {
  return {
    passed: one.passed + other.passed,
    failed: one.failed + other.failed,
    skipped: one.skipped + other.skipped,
  };
}

/** Of each test that failed: where it is, its name, and what went wrong, each in a few lines. */
export function storiesOf(report: string): readonly string[] {
  const failures = report.matchAll(/(<testcase\b[^>]*[^/]>)\s*(<failure\b[^>]*>)/g);
  return [...failures].map(([, testcase = "", failure = ""]) => {
    const { place, title } = readTestcase(testcase);
    const reason = telling(attribute(failure, "message") ?? "").map((line) => `  ${line}`);
    return [`FAILED ${place}: ${title}`, ...reason].map((line) => line.slice(0, LINE_LENGTH)).join("\n");
  });
}

/** The story of a run that failed as a whole, with the first errors that it printed. */
export function storyOutsideTests(ending: string, output: string): string {
  const errors = output.match(/^\w*error: .*/gim)?.slice(0, REASON_LINES) ?? [];
  return [`FAILED ${ending.trimEnd()}`, ...errors.map((line) => `  ${line}`.slice(0, LINE_LENGTH))].join(
    "\n",
  );
}

/** Of a difference what differs, of any other message its beginning and its end: a quoted log ends with the cause. */
function telling(message: string): readonly string[] {
  const lines = message.split("\n").filter((line) => line.trim() !== "");
  const different = lines.filter((line) => /^(?:[-+] {2,}|Expected|Received)/.test(line));
  if (different.length > 0) return different.slice(0, REASON_LINES);
  return [...lines.slice(0, REASON_LINES), ...lines.slice(REASON_LINES).slice(-END_LINES)];
}

/** The command that runs the file of a story again, with the variables of its run and the seed that the run printed last. */
export function commandToRepeat({ path, environment }: TestRun, story: string, output: string): string {
  const file = /^FAILED (\S+\.test\.ts):/.exec(story)?.[1] ?? path;
  const variables = Object.entries(environment ?? {}).map(([name, value]) => `${name}=${value}`);
  const seed = output.match(/^SEED=\d+$/gm)?.slice(-1) ?? [];
  return [`make test-some TESTS=${file}`, ...variables, ...seed].join(" ");
}

export function closingLine({ passed, failed, skipped }: Counts): string {
  return `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ""}`;
}

/** Nothing ran is no success. */
export function isSuccess({ passed, failed }: Counts): boolean {
  return failed === 0 && passed > 0;
}
