/** What a run of `bun test` says of itself in its JUnit report: how many passed, and the story of each that did not. */

import type { TestRun } from "./parts.ts";

export interface Counts {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

export const NOTHING: Counts = { passed: 0, failed: 0, skipped: 0 };
const REASON_LINES = 3;
const END_LINES = 2;
const LINE_LENGTH = 200;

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

/** What a run counts for, given its report (null: none was written) and how it ended. */
export function judgeRun(report: string | null, hasEndedWell: boolean): Counts {
  const counts = (report === null ? null : countJunit(report)) ?? NOTHING;
  const hasSeenAny = counts.passed + counts.failed + counts.skipped > 0;
  if (counts.failed === 0 && (!hasEndedWell || !hasSeenAny)) return { ...counts, failed: 1 };
  return counts;
}

/** What was seen of a run that was ended before it had written its report. */
export function countOutput(output: string): Counts {
  const count = (what: string): number => output.split("\n").filter((line) => line.startsWith(what)).length;
  return { passed: count("(pass) "), failed: count("(fail) "), skipped: count("(skip) ") };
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
    // Bun names the innermost group first.
    const groups = (attribute(testcase, "classname") ?? "").split(" > ").reverse();
    const title = [...groups, attribute(testcase, "name")].filter(Boolean).join(" > ");
    const place = `${attribute(testcase, "file")}:${attribute(testcase, "line")}`;
    const reason = telling(attribute(failure, "message") ?? "").map((line) => `  ${line}`);
    return [`FAILED ${place}: ${title}`, ...reason].map((line) => line.slice(0, LINE_LENGTH)).join("\n");
  });
}

/** The story of a run that failed although none of its tests did: a file would not load, or an error came between two tests. */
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
