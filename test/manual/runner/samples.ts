/**
 * Whether the output that a page shows is what a command prints. In a sample, `…` stands for any text, and a line of its own with `…` for any
 * lines. Blank lines, the width of columns, and what differs from run to run do not count.
 */

const ELISION = "…";
const VARYING: readonly RegExp[] = [
  /\d{4}-\d\d-\d\d[T ]\d\d:?\d\d(?::?\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d(?::\d\d)?)?/g,
  /\b(?:\d+:)?[0-9A-F]{1,8}\/[0-9A-F]{6,8}\b/g,
  /\bgcm_[0-9a-f]{8}_/g,
  /\b(?=[a-f]*\d)[0-9a-f]{8,}(?:-[0-9a-f]{4,12})*(?![0-9a-z])/gi,
  /\b\d+(?:\.\d+)? ?(?:ms|s|min) (?:ago\b)?|\b\d+(?:\.\d+)? ?(?:ms|s|min)\b/g,
  // With a blank: 64MB is a setting.
  /\b\d+(?:\.\d+)? (?:B|[kKMGT]i?B)\b/g,
];

function masked(line: string, varying: readonly RegExp[]): string {
  return [...varying, ...VARYING]
    .reduce((text, each) => text.replaceAll(new RegExp(each, `${each.flags.replace("g", "")}g`), "¤"), line)
    .replaceAll(/\s+/g, " ")
    .trim()
    .replace(/^¤$/, "");
}

function patternOf(sample: readonly string[], varying: readonly RegExp[]): RegExp {
  const lines = sample.map((line) => masked(line, varying)).filter((line) => line !== "");
  const patterns = lines.map((line) =>
    line === ELISION ? "(?:.*\\n)*?" : `${line.split(ELISION).map(RegExp.escape).join(".*")}\\n`,
  );
  return new RegExp(`^${patterns.join("")}$`);
}

/** @param varying what else differs from run to run. A line that one of them matches as a whole may be there or not. */
export function fits(sample: readonly string[], output: string, varying: readonly RegExp[] = []): boolean {
  const lines = output.split("\n").map((line) => masked(line, varying));
  return patternOf(sample, varying).test(lines.map((line) => line && `${line}\n`).join(""));
}

/** The sample that the page should have instead. It keeps the lines that still fit, and leaves out what the old one did. */
export function recorded(
  sample: readonly string[],
  output: string,
  varying: readonly RegExp[] = [],
): readonly string[] {
  const shown = sample.filter((line) => ![ELISION, ""].includes(line.trim()));
  const lines = output
    .trimEnd()
    .split("\n")
    .map((line) => shown.find((old) => fits([old], line, varying)) ?? line.trimEnd())
    .map((line) => line.replaceAll(/\b(gcm_(?:join\.|[0-9a-f]{8}_))[\w.-]{16,}/g, `$1${ELISION}`));
  const old = sample.join("\n").trimEnd().split("\n");
  const gap = sample.slice(old.length);
  const head = old.indexOf(ELISION);
  const tail = old.length - 1 - old.lastIndexOf(ELISION);
  if (head === -1 || head + tail >= lines.length) return [...(output.trim() === "" ? [] : lines), ...gap];
  return [...lines.slice(0, head), ELISION, ...lines.slice(lines.length - tail), ...gap];
}
