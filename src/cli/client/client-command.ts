/** The options, the connection and the output that all commands which connect to a member have in common. */
import { Command, Option } from "@commander-js/extra-typings";
import { stringify } from "yaml";
import { ApiClient } from "./client.ts";
import { consequencePromptOf } from "./confirm-consequences.ts";
import { type ConnectionOptions, resolveConnection } from "./connection.ts";
import type { CliPorts } from "./ports.ts";
import { renderLines } from "./render-table.ts";
import { Client } from "./typed-client.ts";
import { collectRepeatedOption } from "./typed-values.ts";

export type OutputFormat = "table" | "json" | "yaml";

/** The options of every `clientCommand`. */
export interface ClientOptions extends ConnectionOptions {
  readonly output: OutputFormat;
}

/** The options of a client command with `withWaitOptions`. */
export interface WaitOptions extends ClientOptions {
  readonly wait: boolean;
}

/** The flags and help texts of options that several commands share. */
export const REASON_OPTION = ["--reason <text>", "the reason, for the history and the audit trail"] as const;
export const LINEARIZABLE_OPTION = [
  "--linearizable",
  "wait until this member knows every committed change",
] as const;

/** Creates an option whose value is `yes` or `no`. */
export function yesOrNoOption<const Flags extends string>(flags: Flags, description: string) {
  return new Option(flags, description).choices(["yes", "no"] as const);
}

/** Creates the `--output` option. */
export function outputOption() {
  return new Option("-o, --output <format>", "output format")
    .choices(["table", "json", "yaml"] as const)
    .default("table" as const);
}

/** Creates a command that connects to a member, with the connection options and `--output`. */
export function clientCommand(name: string) {
  return new Command(name)
    .addOption(outputOption())
    .optionsGroup("Connection (not needed on a member's own host)")
    .option(
      "--cluster <name>",
      "a cluster of ~/.config/guacamole/clusters.toml (GUACAMOLE_CLUSTER): its endpoints, CA and token",
    )
    .option(
      "--endpoint <host:port>",
      "address of a member's API; several are tried in turn (GUACAMOLE_ENDPOINT)",
      collectRepeatedOption,
    )
    .option("--token <token>", "API token (GUACAMOLE_TOKEN)")
    .option("--ca <file>", "certificate of the cluster's CA (GUACAMOLE_CA)")
    .option(
      "--client-cert <file>",
      "client certificate to use instead of a token (GUACAMOLE_CLIENT_CERTIFICATE)",
    )
    .option("--client-key <file>", "key of the client certificate (GUACAMOLE_CLIENT_KEY)")
    .option("--socket <path>", "Unix socket of the member on this host (GUACAMOLE_SOCKET)")
    .option("--config <file>", "configuration file of the member on this host, to find its socket")
    .optionsGroup("Options:");
}

/** Creates the API client for a command. @throws {CliError} if the connection options cannot be used. */
export async function openClient(
  ports: CliPorts,
  options: ConnectionOptions & { readonly yes?: true | undefined },
): Promise<Client> {
  const consequencePrompt = consequencePromptOf(ports, options);
  const printNotice = (notice: string) => ports.terminal.err(renderLines([notice]));
  const transport = new ApiClient(await resolveConnection(ports, options), ports.onChange, printNotice);
  return new Client(transport, () => ports.newId(), ports.interrupted, consequencePrompt);
}

/** The complete action of a simple command: it connects, sends a request, and prints the answer. */
export async function requestAndPrint<T>(
  ports: CliPorts,
  options: ClientOptions,
  ask: (client: Client) => Promise<T>,
  render: (answer: T) => string,
): Promise<void> {
  printResult(ports, options.output, await ask(await openClient(ports, options)), render);
}

/** Prints a result: as JSON or YAML for programs, with `render` for people. */
export function printResult<T>(
  ports: CliPorts,
  format: OutputFormat,
  value: T,
  render: (value: T) => string,
): void {
  ports.terminal.out(formatResult(format, value, render));
}

/** Returns the result in the chosen format, with a line break at the end. */
export function formatResult<T>(format: OutputFormat, value: T, render: (value: T) => string): string {
  if (format === "json") return `${JSON.stringify(value, null, 2)}\n`;
  if (format === "yaml") return stringify(value);
  return render(value);
}
