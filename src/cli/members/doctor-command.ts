import { existsSync } from "node:fs";
import { Command } from "@commander-js/extra-typings";
import { clientKeepalives } from "../../cluster/parameters/client-keepalives.ts";
import { megabytesOf } from "../../cluster/parameters/wal-sizes.ts";
import { quoteShellArgument } from "../../cluster/replication/slot-advice.ts";
import { openClient, outputOption, printResult } from "../client/client-command.ts";
import { findSocket } from "../client/connection.ts";
import { CliError, EXIT, isProblem } from "../client/exit-code.ts";
import { MEMBER_CONFIG_OPTION } from "../client/member-config.ts";
import type { CliPorts } from "../client/ports.ts";
import { type Client, VALIDATION_DEADLINE_MS } from "../client/typed-client.ts";
import type { HostFinding } from "./host-finding.ts";
import { keepaliveGap } from "./keepalive-gap.ts";

/** `guacamole doctor` */
export function doctorCommand(ports: CliPorts) {
  return new Command("doctor")
    .summary("check this host, and the cluster's readiness for production")
    .description(
      "Checks this host before or while a member runs on it: the configuration, PostgreSQL's programs and system user, whether PostgreSQL loads the module that holds cancel requests, permissions, disk sync latency, ports, addresses, the clock, and the watchdog if one is configured. If a member of a cluster runs here, it also lists what the cluster still lacks for production, with the command for each: a backup that has passed a restore test, alerting, TLS, superusers that cannot log in from any address, databases that are closed to other roles, a third failure domain, buffers that fit the memory, TCP keepalives that find lost clients. It names each managed role whose password is one of the words that the API shows in place of a password. That list is advice, and does not affect the exit code. The command changes nothing, and asks only this host's member. Run it as the member's user or as root. Exit code 5 means that a check has failed.",
    )
    .addOption(outputOption())
    .option(...MEMBER_CONFIG_OPTION)
    .addHelpText("after", "\nExample:\n  guacamole doctor --config guacamole.toml")
    .action(async ({ config, output }) => {
      const findings = await ports.examineHost(config ?? null);
      printResult(
        ports,
        output,
        [...findings, ...(await checkProductionReadiness(ports, config))],
        renderFindings,
      );
      const failedCount = findings.filter(({ state }) => state === "wrong").length;
      if (failedCount > 0)
        throw new CliError(EXIT.failed, `${failedCount} of ${findings.length} checks failed`);
    });
}

const ANSWER_DEADLINE_MS = 5_000;
/**
 * PostgreSQL's default `shared_buffers` is reported as too small if guacamole would suggest at least this
 * size, which it does for hosts with 4 GB of memory or more.
 */
const LARGE_SHARED_BUFFERS_MB = 1024;

/**
 * Asks this host's member, and no other, what the cluster's setup lacks for use in production. There are no
 * findings if no cluster exists yet, as when a new configuration file is validated.
 */
async function checkProductionReadiness(
  ports: CliPorts,
  config: string | undefined,
): Promise<readonly HostFinding[]> {
  const subject = "production";
  try {
    const socket = await findSocket(ports, { config });
    if (!existsSync(socket)) return [];
    const client = await openClient(ports, { socket });
    const production = await client.get("/v1/production", { deadlineMs: ANSWER_DEADLINE_MS });
    const gaps = [
      ...(await checkPasswords(client)),
      ...production.lacks.concat((await checkSharedBuffers(client)) ?? []),
      ...(await checkKeepalives(client)),
    ];
    const detail = "no gaps were found in the setup; 'guacamole status' shows current failures";
    if (gaps.length === 0) return [{ subject, state: "good", detail, hint: null }];
    return gaps.map(({ code, text, command, note }) => ({
      subject,
      state: "doubtful",
      detail: text,
      hint: note,
      code,
      command,
    }));
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    // An unusable configuration file has already been reported by the checks of the host.
    if (error.exitCode === EXIT.usage || isProblem(error, "not-formed")) return [];
    const detail = `the cluster's setup could not be checked: ${error.message}`;
    return [{ subject, state: "doubtful", detail, hint: null }];
  }
}

/** Returns a finding for each managed role whose password is a word that the API shows in place of one. */
async function checkPasswords(client: Client) {
  const code = "placeholder-password";
  const roles: string[] = [];
  try {
    for (let from: number | null = 0; from !== null;) {
      const page: { roles: readonly string[]; next: number | null } = await client.get(
        "/v1/access/placeholder-passwords",
        { query: { from }, deadlineMs: VALIDATION_DEADLINE_MS },
      );
      roles.push(...page.roles);
      from = page.next;
    }
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    const text = `The passwords of the managed roles could not be checked: ${error.message}`;
    const note = "The check needs the scope admin.";
    return [{ code: "passwords-unchecked", text, command: "guacamole doctor", note }];
  }
  return roles.map((role) => ({
    code,
    text: `Anybody can guess the password of the role ${role}: it is a word that the API shows in place of a password.`,
    command: `guacamole role password ${quoteShellArgument(role)}`,
    note: "If its password is rotated, use 'guacamole role rotate ROLE --again --overlap 0s'. Then look for unknown logins in the servers' logs.",
  }));
}

/**
 * Returns a finding if PostgreSQL runs with its default `shared_buffers` although all hosts have much memory.
 * Returns null if the spec sets the value, because somebody has chosen it, and while a member that may be the
 * smallest does not answer.
 */
async function checkSharedBuffers(client: Client) {
  const answer = await client
    .get("/v1/parameters/suggest", { deadlineMs: ANSWER_DEADLINE_MS })
    .catch((error) => {
      // Without a running primary there is no value to compare, but the other findings must still be listed.
      if (!(error instanceof CliError)) throw error;
    });
  const buffers = answer?.suggestions.find(({ name }) => name === "shared_buffers");
  if (buffers?.effective !== "128MB" || buffers.desired !== null || answer?.unseen.length !== 0) return null;
  if ((megabytesOf(buffers.value) ?? 0) < LARGE_SHARED_BUFFERS_MB) return null;
  return {
    code: "buffers",
    text: "PostgreSQL runs with its default of 128 MB of shared_buffers, although each member has 4 GB of memory or more.",
    command: `guacamole config set shared_buffers=${buffers.value} --restart`,
    note: "That is a quarter of the smallest member's memory; give a container its limit first. 'guacamole config suggest' has more values.",
  };
}

/** Returns a finding if a server keeps the sessions of lost clients for hours, or ends sessions too early. */
async function checkKeepalives(client: Client) {
  const deadlineMs = VALIDATION_DEADLINE_MS;
  const query = { name: Object.keys(clientKeepalives()).join(",") };
  try {
    const { timing } = await client.get("/v1/topology", { deadlineMs });
    const { parameters } = await client.get("/v1/parameters", { query, deadlineMs });
    const gap = keepaliveGap(parameters, timing.suspectMs);
    return gap === null ? [] : [gap];
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    const text = `PostgreSQL's TCP keepalives could not be checked: ${error.message}`;
    return [{ code: "keepalives-unchecked", text, command: "guacamole doctor", note: null }];
  }
}

const STATE_LABELS: Readonly<Record<HostFinding["state"], string>> = {
  good: "ok",
  doubtful: "!",
  wrong: "WRONG",
};

/** Renders one line for each finding, with its hint and its command below it. */
export function renderFindings(findings: readonly HostFinding[]): string {
  const width = Math.max(...findings.map(({ subject }) => subject.length));
  const lines = findings.flatMap(({ subject, state, detail, hint, command }) => [
    `${STATE_LABELS[state].padEnd(5)}  ${subject.padEnd(width)}  ${detail}`,
    ...[hint ?? [], command === undefined ? [] : `$ ${command}`]
      .flat()
      .map((line) => `${" ".repeat(width + 9)}${line}`),
  ]);
  const isGood = findings.every(({ state }) => state !== "wrong");
  return `${lines.join("\n")}\n${isGood ? "\nA member can run on this host.\n" : ""}`;
}
