/** The tables of docs/reference/alerts-and-metrics.md and docs/reference/warnings.md are the code's. */
import { expect, test } from "bun:test";
import { METRICS } from "../../src/api/monitoring/metrics.ts";
import { alertRules, DEFAULT_RULE_OPTIONS } from "../../src/cli/monitoring/alert-rules.ts";
import { PROBLEM_DEFINITIONS } from "../../src/cluster/monitoring/warning-codes.ts";
import * as protocol from "../../src/consensus/worker-protocol.ts";
import { HOLD_REMEDIES } from "../../src/decision/hold-remedies.ts";
import { REASONS, type Reason } from "../../src/decision/reasons.ts";
import { documentAt } from "../support/documents.ts";
import { expectGenerated, markdownTable } from "../support/generated.ts";

const MONITORING = "docs/reference/alerts-and-metrics.md";
const TROUBLESHOOTING = "docs/reference/warnings.md";

const withCode = (text: string) =>
  text.replaceAll(/(?<![\w])'((?:guacamole|journalctl|pg_ctl) [^']*)'/g, "`$1`");

test("every metric is listed", () => {
  const rows = METRICS.map(({ name, labels, help }) => [`\`${name}\``, labels.join(", "), withCode(help)]);
  expectGenerated(MONITORING, "metrics", markdownTable(["metric", "labels", "meaning"], rows));
});

test("every alert is listed, with the link to its remedy", () => {
  const rows = alertRules(DEFAULT_RULE_OPTIONS).flatMap(
    ({ alert, for: lasts, labels: { code, severity = "" } }) =>
      code === undefined ? [] : [[`[${alert}](warnings.md#${code})`, severity, lasts]],
  );
  const sorted = rows.toSorted((one, other) => rank(one) - rank(other));
  expectGenerated(MONITORING, "alerts", markdownTable(["alert", "severity", "fires after"], sorted));
});

const rank = ([, severity = ""]: readonly string[]) => ["critical", "warning", "info"].indexOf(severity);

test("every code has a remedy", () => {
  const sections = Object.entries(PROBLEM_DEFINITIONS)
    .toSorted(([one], [other]) => one.localeCompare(other))
    .map(([code, { meaning, remedy }]) => `### ${code}\n\n${meaning}\n${remedy}`);
  expectGenerated(TROUBLESHOOTING, "remedies", sections.join("\n\n"));
});

test("every hold has a way out", () => {
  const rows = Object.entries(HOLD_REMEDIES).map(([reason, wayOut]) => [
    `\`${reason}\``,
    withCode(REASONS[reason as Reason]),
    withCode(wayOut),
  ]);
  expectGenerated(TROUBLESHOOTING, "holds", markdownTable(["reason", "meaning", "what to do"], rows));
});

test("every exit code of the consensus is explained", () => {
  const codes = Object.entries(protocol).filter(([name]) => name.startsWith("EXIT_"));
  expect(codes.length).toBeGreaterThan(0);
  for (const [, code] of codes) expect(documentAt(TROUBLESHOOTING).text).toContain(`\n| ${code} | `);
});
