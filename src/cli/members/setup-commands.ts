import { OUTDATED_HAPROXY_NOTICE } from "../../cluster/status/haproxy-notice.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { parseEndpoint, parsePastedToken } from "../client/connection.ts";
import type { CliPorts } from "../client/ports.ts";

/**
 * This deadline is longer than that of other writes, because the member has to get its certificate and the
 * Raft log.
 */
const JOIN_DEADLINE_MS = 60_000;

/** `guacamole form` */
export function formCommand(ports: CliPorts) {
  return clientCommand("form")
    .summary("start a new cluster on this host")
    .description(
      "Starts a new cluster. This host is its first member. PostgreSQL is not touched. Prints the first admin token, which is shown once and never stored.",
    )
    .option("--name <cluster>", "name of the cluster", "main")
    .option("--require-tls", "require TLS of all clients that connect over the network", true)
    .option("--no-require-tls", "also admit clients without TLS")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole form --name orders\n  guacamole form --output json | jq -r .token",
    )
    .action(async (options) => {
      const { name, requireTls } = options;
      const client = await openClient(ports, options);
      const formed = await client.post("/v1/form", {
        body: { name, requireTls },
        deadlineMs: JOIN_DEADLINE_MS,
        takesKey: false,
      });
      printResult(ports, options.output, formed, () =>
        [
          `The cluster '${options.name}' is formed.`,
          "",
          `  admin token   ${formed.token}`,
          "                keep it: it is shown only now (GUACAMOLE_TOKEN)",
          "",
          "Next: 'guacamole member add' here prints the join command for another host.",
          "When all hosts have joined, 'guacamole init' creates PostgreSQL.",
          "",
        ].join("\n"),
      );
    });
}

/** `guacamole join` */
export function joinCommand(ports: CliPorts) {
  const command = clientCommand("join")
    .summary("add this host to an existing cluster")
    .description(
      "Adds this host to the cluster of the member at ADDRESS. 'guacamole member add' on that member prints the whole command, with a join token for one host. The token also proves that ADDRESS belongs to the cluster.",
    )
    .argument("<address>", "host:port of any member's API; the default port is 8008")
    .option("--name <cluster>", "only if the cluster has this name")
    .addHelpText("after", "\nExample:\n  guacamole join 10.0.0.1:8008 --token gcm_join.…")
    .action(async (address, options) => {
      const { token, ...rest } = options;
      const joinToken = parsePastedToken(token ?? ports.env["GUACAMOLE_JOIN_TOKEN"] ?? "");
      const client = await openClient(ports, rest);
      const joined = await client.post("/v1/join", {
        body: {
          address: parseEndpoint(address).replace("https://", ""),
          token: joinToken,
          expectedName: options.name,
        },
        deadlineMs: JOIN_DEADLINE_MS,
        takesKey: false,
      });
      printResult(
        ports,
        options.output,
        joined,
        () => `This member has joined the cluster '${joined.clusterName}'. 'guacamole status' shows it.\n`,
      );
      // The host has joined, so a failed read is no error, and the notice is then printed to be safe.
      const cluster = await client
        .get("/v1/cluster", { query: { consistency: "linearizable" } })
        .catch(() => null);
      if (cluster === null || cluster.reign !== null) ports.terminal.err(`${OUTDATED_HAPROXY_NOTICE}\n`);
    });
  // For this command `--token` is the join token. The command runs over the Unix socket, which needs no API
  // token.
  const token = command.options.find((option) => option.attributeName() === "token");
  if (token !== undefined) token.helpGroup("Options:").description = "the join token (GUACAMOLE_JOIN_TOKEN)";
  return command;
}
