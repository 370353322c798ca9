import { Command } from "@commander-js/extra-typings";
import { MEMBER_CONFIG, outputOption, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import type { HostFinding } from "./host-finding.ts";

/** `guacamole doctor` */
export function doctorCommand(ports: CliPorts) {
  return new Command("doctor")
    .summary("check whether this host can run a member: programs, permissions, disks, ports, clock")
    .description(
      "Checks this host before (or while) a member runs on it: the configuration, PostgreSQL's programs and system user, permissions, how long the disks take to sync, ports, addresses, the clock, and the watchdog if one is configured. It changes nothing and contacts no other host. Run it as the user who runs the member, or as root. Exit code 5 means that something is wrong.",
    )
    .addOption(outputOption())
    .option(...MEMBER_CONFIG)
    .addHelpText("after", "\nExample:\n  guacamole doctor --config guacamole.toml")
    .action(async ({ config, output }) => {
      const findings = await ports.examineHost(config ?? null);
      printResult(ports, output, findings, renderFindings);
      const wrong = findings.filter(({ state }) => state === "wrong").length;
      if (wrong > 0) throw new CliError(EXIT.failed, `${wrong} of ${findings.length} checks failed`);
    });
}

const SIGNS: Readonly<Record<HostFinding["state"], string>> = { good: "ok", doubtful: "!", wrong: "WRONG" };

/** One line for each finding, with the hint below. */
export function renderFindings(findings: readonly HostFinding[]): string {
  const width = Math.max(...findings.map(({ subject }) => subject.length));
  const lines = findings.flatMap(({ subject, state, detail, hint }) => [
    `${SIGNS[state].padEnd(5)}  ${subject.padEnd(width)}  ${detail}`,
    ...(hint === null ? [] : [`${" ".repeat(width + 9)}${hint}`]),
  ]);
  const isGood = findings.every(({ state }) => state !== "wrong");
  return `${lines.join("\n")}\n${isGood ? "\nA member can run on this host.\n" : ""}`;
}
