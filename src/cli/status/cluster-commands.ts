/** The commands `guacamole init` and `guacamole status`. */
import { Option } from "@commander-js/extra-typings";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { WORKLOADS } from "../../cluster/parameters/suggest-parameters.ts";
import {
  clientCommand,
  formatResult,
  LINEARIZABLE_OPTION,
  type OutputFormat,
  openClient,
  printResult,
} from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { followAndPrintOperation } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";
import { printError } from "../client/print-error.ts";
import type { Client } from "../client/typed-client.ts";
import { checkedByServer } from "../client/typed-client.ts";
import { sleepUnlessInterrupted, withInterruptOnStdoutClose, withWaitOptions } from "../client/wait.ts";
import { renderConsensus } from "../members/render-members.ts";
import { passwordFileOption, readSource, SURVEY_DEADLINE_MS, slotOption } from "../site/read-source.ts";
import { initFromFile } from "../spec/init-from-file.ts";
import { readSpecFile } from "../spec/read-spec.ts";
import { renderApplied } from "../spec/render-spec.ts";
import { type AllClusters, checkAllClusters, renderAllClusters } from "./all-clusters.ts";
import { CHECK_EXIT_CODES, type CheckResult, checkStatus, unknownResultOf } from "./check-status.ts";
import { renderHeadline, renderStatus, renderVerdict, worstProblemOf } from "./render-status.ts";

const COLORS = { red: 31, green: 32, yellow: 33 } as const;

/** The states of a member that need no attention. */
const GOOD_STATES: readonly string[] = ["running", "streaming", "delayed", "voting"];

const WATCH_INTERVAL_MS = 1_000;
/** The escape sequence that moves the cursor to the top left corner and clears the screen. */
const CLEAR_SCREEN = "\u001b[H\u001b[J";

/** Defines `guacamole init`. */
export function initCommand(ports: CliPorts) {
  const command = clientCommand("init")
    .summary("create the PostgreSQL cluster: initdb on one member, clones on the others")
    .description(
      "Creates the PostgreSQL cluster: initdb on one member, then the others clone it. Existing data is never overwritten: a data directory that is not empty is refused. With --file the settings in the file are applied first, so PostgreSQL starts with them. If they are refused, nothing is created. Options override the file's 'initialize'.",
    )
    .option("--primary <member>", "the member that runs initdb (default: the one that answers)")
    .option("--encoding <name>", "encoding of the databases", "UTF8")
    .option("--locale <name>", "locale of the databases", "C.UTF-8")
    .option(
      "--wal-segment-mb <size>",
      "size of a WAL segment in MB: 1, 2, 4, … 1024; a failover copies one, and renames each spare one",
      Number,
      4,
    )
    .addOption(
      new Option("--tune <workload>", "start with the values of 'config suggest' for this workload").choices(
        WORKLOADS,
      ),
    )
    .option("-f, --file <file>", "apply this YAML spec before PostgreSQL starts; '-' reads standard input")
    .addOption(
      new Option(
        "--follow <conninfo>",
        "create a standby cluster of a remote primary: its hosts, user and sslmode, as for psql",
      ).conflicts(["encoding", "locale", "walSegmentMb", "tune", "file"]),
    )
    .addOption(slotOption())
    .addOption(passwordFileOption());
  return withWaitOptions(command)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole init\n  guacamole init --tune oltp\n  guacamole init --file spec.yaml\n  guacamole init --primary m1 --locale en_US.UTF-8\n  guacamole init --follow host=10.1.0.1,10.1.0.2 --password-file source.password",
    )
    .action(async (options) => {
      if (options.follow !== undefined) {
        const body = { source: await readSource(options.follow, options), head: options.primary };
        const client = await openClient(ports, options);
        const startedOperation = await client.post("/v1/site/source", {
          body,
          deadlineMs: SURVEY_DEADLINE_MS,
        });
        return followAndPrintOperation(ports, client, startedOperation, options);
      }
      if (options.slot !== undefined || options.passwordFile !== undefined)
        throw new CliError(EXIT.usage, "--slot and --password-file are for --follow");
      if (options.file !== undefined && !options.wait)
        throw new CliError(EXIT.usage, "--file cannot be combined with --no-wait");
      // The file is read first, so that an error in it leaves the cluster untouched.
      const file = options.file === undefined ? null : await readSpecFile(options.file);
      const client = await openClient(ports, options);
      const { primary, encoding, locale, walSegmentMb, tune } = options;
      const body = { encoding, locale, walSegmentMb, primary, tune };
      if (file === null) {
        const startedOperation = await client.post("/v1/cluster/initialize", { body: checkedByServer(body) });
        return followAndPrintOperation(ports, client, startedOperation, options);
      }
      const explicitOptions = Object.entries(body).filter(
        ([name]) => command.getOptionValueSource(name) === "cli",
      );
      const applied = await initFromFile(ports, client, file, Object.fromEntries(explicitOptions));
      printResult(ports, options.output, applied, renderApplied);
    });
}

/** Defines `guacamole status`. */
export function statusCommand(ports: CliPorts, finish: (exitCode: number) => void) {
  return clientCommand("status")
    .summary("show the primary, the standbys (replicas), their lag, and any problems")
    .description(
      "Shows the cluster as one member sees it: the worst problem first, a failover of the last 24 hours, the primary, each standby's replication lag, and all warnings, with the command that fixes each. It exits with 0 whatever it shows. With --check it prints one line, and exits like a Nagios plugin: 0 OK, 1 WARNING, 2 CRITICAL, 3 UNKNOWN (no answer, or a refusal). With --all it shows one line for each cluster of clusters.toml, and --check exits with the worst result.",
    )
    .option("-w, --watch", "repeat every second, until Ctrl-C")
    .option("-v, --verbose", "also show the poolers, the WAL archive, backups and the Raft group")
    .addOption(
      new Option("--check", "for monitoring: print one line, and exit with 0, 1, 2 or 3").conflicts([
        "watch",
        "verbose",
      ]),
    )
    .addOption(
      new Option("--all", "show one line for each cluster of ~/.config/guacamole/clusters.toml").conflicts([
        "cluster",
        "endpoint",
        "socket",
        "config",
        "verbose",
      ]),
    )
    .option(...LINEARIZABLE_OPTION)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole status --watch\n  guacamole status --check\n  guacamole status --all\n  guacamole status --output json | jq '.members[] | {name, role, state, lagBytes}'",
    )
    .action(async (options) => {
      const query = { consistency: options.linearizable && ("linearizable" as const) };
      const readStatus = (client: Client) => client.get("/v1/cluster", { query });
      const readAll = () => checkAllClusters(ports, options, readStatus);
      if (options.check === true) {
        const result: CheckResult & Partial<AllClusters> = await (options.all === true
          ? readAll().catch(unknownResultOf)
          : checkStatus(async () => readStatus(await openClient(ports, options))));
        const { clusters } = result;
        const details = clusters === undefined ? "" : renderAllClusters({ clusters });
        printResult(ports, options.output, result, (each) => `${renderVerdict(each)}\n${details}`);
        return finish(CHECK_EXIT_CODES[result.severity]);
      }
      if (options.all === true)
        return options.watch === true
          ? watch(ports, readAll, options.output, renderAllClusters)
          : printResult(ports, options.output, await readAll(), renderAllClusters);
      const client = await openClient(ports, options);
      const read = () => readStatus(client);
      const render = (cluster: ClusterDocument) =>
        (ports.terminal.hasColors ? colorStatus : renderStatus)(cluster, options.verbose);
      if (options.watch === true) return watch(ports, read, options.output, render);
      printResult(ports, options.output, await read(), render);
      if (options.verbose === true && options.output === "table") {
        ports.terminal.out(`\n${renderConsensus(await client.get("/v1/consensus"))}`);
      }
    });
}

async function watch<Status>(
  ports: CliPorts,
  read: () => Promise<Status>,
  format: OutputFormat,
  render: (status: Status) => string,
): Promise<void> {
  const { terminal } = ports;
  const watchPorts = withInterruptOnStdoutClose(ports);
  const clear = terminal.isInteractive && format === "table" ? CLEAR_SCREEN : "";
  do {
    const text = await watchOnce(ports, read, format, render);
    terminal.out(`${clear}${text}`);
  } while (await sleepUnlessInterrupted(watchPorts, WATCH_INTERVAL_MS));
}

/**
 * Reads and renders the status once for `--watch`. If the member cannot be reached, the watch continues.
 * The error then takes the place of the table, or goes to standard error if a program reads the output.
 */
async function watchOnce<Status>(
  ports: CliPorts,
  read: () => Promise<Status>,
  format: OutputFormat,
  render: (status: Status) => string,
): Promise<string> {
  try {
    const cluster = await read();
    // JSON is printed as one document per line, so that programs can read the stream.
    return format === "json" ? `${JSON.stringify(cluster)}\n` : formatResult(format, cluster, render);
  } catch (error) {
    if (!(error instanceof CliError) || error.exitCode !== EXIT.unreachable) throw error;
    if (format === "table") return `${error.message}\n`;
    printError(ports, error, format === "json");
    return "";
  }
}

/**
 * Colours the output of `renderStatus` for a terminal. Green means healthy, yellow needs attention, and red
 * means that data or service is at risk.
 */
export function colorStatus(cluster: ClusterDocument, isVerbose = false): string {
  const unhealthyMembers = cluster.members.filter(({ state }) => !GOOD_STATES.includes(state));
  const critical = cluster.warnings.filter(({ severity }) => severity === "critical");
  const redPrefixes = ["CRITICAL: ", ...critical.map(({ text }) => `warning: ${text}`)];
  const yellowPrefixes = ["WARNING: ", "warning: ", ...unhealthyMembers.map(({ name }) => `${name} `)];
  const headline = renderHeadline(cluster);
  const colorLine = (line: string) => {
    if (line === headline) return paint(colorOf(cluster), line);
    if (redPrefixes.some((start) => line.startsWith(start))) return paint("red", line);
    return yellowPrefixes.some((start) => line.startsWith(start)) ? paint("yellow", line) : line;
  };
  return renderStatus(cluster, isVerbose).split("\n").map(colorLine).join("\n");
}

function colorOf(cluster: ClusterDocument): keyof typeof COLORS {
  const worst = worstProblemOf(cluster);
  if (worst?.severity === "critical") return "red";
  return worst !== null || cluster.raft.leader === null || cluster.pauses.length > 0 ? "yellow" : "green";
}

function paint(color: keyof typeof COLORS, text: string): string {
  return `\u001b[${COLORS[color]}m${text}\u001b[0m`;
}
