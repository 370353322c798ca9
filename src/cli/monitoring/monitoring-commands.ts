import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import { stringify } from "yaml";
import type { CliPorts } from "../client/ports.ts";
import { parseSeconds } from "../client/typed-values.ts";
import { DEFAULT_RULE_OPTIONS, ruleFile } from "./alert-rules.ts";
import { dashboard } from "./dashboard.ts";

/** Defines `guacamole monitoring` and its subcommands. */
export function monitoringCommand(ports: CliPorts) {
  return new Command("monitoring")
    .summary("print Prometheus alert rules and a Grafana dashboard")
    .description(
      "Prints Prometheus alert rules and a Grafana dashboard. They work for any number of clusters, and printing them needs no running cluster.",
    )
    .addCommand(rulesCommand(ports))
    .addCommand(dashboardCommand(ports));
}

function rulesCommand(ports: CliPorts) {
  return new Command("rules")
    .summary("print alert rules for Prometheus (YAML)")
    .description(
      "Prints a file for Prometheus' rule_files. Each alert fires once for a cluster or member, keeps the labels of your targets, and describes its remedy.",
    )
    .option(
      "--lag <duration>",
      "the maximum replication lag of a standby, beyond its configured delay (default: 60s)",
      parseSeconds,
    )
    .option("--backup-age <duration>", "the maximum age of the newest backup (default: 26h)", parseSeconds)
    .option("--runbook <url>", "link each alert to your copy of docs/reference/warnings.md", parseRunbookUrl)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole monitoring rules > /etc/prometheus/guacamole-rules.yml\n  guacamole monitoring rules --backup-age 8d --runbook https://wiki.example/guacamole",
    )
    .action(({ lag, backupAge, runbook }) => {
      const rules = ruleFile({
        lagSeconds: lag ?? DEFAULT_RULE_OPTIONS.lagSeconds,
        backupAgeSeconds: backupAge ?? DEFAULT_RULE_OPTIONS.backupAgeSeconds,
        runbook: runbook ?? null,
      });
      ports.terminal.out(`# Printed by 'guacamole monitoring rules'.\n${stringify(rules, { lineWidth: 0 })}`);
    });
}

function dashboardCommand(ports: CliPorts) {
  return new Command("dashboard")
    .summary("print a dashboard for Grafana (JSON)")
    .description(
      "Prints a dashboard for Grafana, to import or to provision. It does not need the alert rules.",
    )
    .addHelpText("after", "\nExample:\n  guacamole monitoring dashboard > guacamole.json")
    .action(() => ports.terminal.out(`${JSON.stringify(dashboard(), null, 2)}\n`));
}

/**
 * Validates the URL of `--runbook`. Braces are refused because Prometheus would read them as a template, and
 * `#` because each alert appends its own anchor.
 */
function parseRunbookUrl(text: string): string {
  if (/^https?:\/\/[^\s{}#]{1,500}$/.test(text)) return text;
  throw new InvalidArgumentError(
    "Give an http or https URL of at most 500 characters, without blanks, braces and '#'.",
  );
}
