import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { parseEndpoint, parsePastedToken } from "../client/connection.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { followAndPrintOperation } from "../client/follow-operation.ts";
import { nameCluster } from "../client/name-cluster.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines } from "../client/render-table.ts";
import { parseSeconds } from "../client/typed-values.ts";
import { withWaitOptions } from "../client/wait.ts";
import { warnWithCountdown, YES_OPTION } from "../client/warn-first.ts";
import { readImpact, showImpact } from "../failover/show-impact.ts";

/** The deadline for requests in which the member asks the other site. A hook may also take its time. */
const OTHER_SITE_DEADLINE_MS = 90_000;
/** The deadline for starting a site switchover, which also waits for the copies of logical slots. */
const HANDOVER_DEADLINE_MS = 120_000;
const TOKEN_VARIABLE = "GUACAMOLE_LINK_TOKEN";

/** The subcommands of `guacamole site` for two linked clusters. */
export function linkCommands(ports: CliPorts) {
  return [linkCommand(ports), followCommand(ports), handoverCommand(ports), unlinkCommand(ports)];
}

function linkCommand(ports: CliPorts) {
  return clientCommand("link")
    .summary("print the command that links a standby cluster to this one")
    .description(
      "Creates a link token, and prints the command to run on the future standby cluster, which must be formed but not initialized. The token works once. Anyone who has it can copy all data, and the linked cluster can take over from this one.",
    )
    .option("--ttl <duration>", "how long it is valid: 30m, 2h, 7d (default: 1h)", parseSeconds)
    .addHelpText("after", "\nExample:\n  guacamole site link --ttl 10m")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const link = await client.post("/v1/site/link", { body: { ttlSeconds: options.ttl }, takesKey: false });
      printResult(ports, options.output, link, () =>
        [
          "Run this on a host of the future standby cluster, which must be formed but not initialized:",
          "",
          // The token is passed in an environment variable, because every user of a host can see the
          // arguments of its processes.
          `  ${TOKEN_VARIABLE}=${link.token} guacamole site follow ${link.address}`,
          "",
          `The token works once, until ${link.expiresAt}.`,
          "",
        ].join("\n"),
      );
    });
}

function followCommand(ports: CliPorts) {
  return withWaitOptions(clientCommand("follow"))
    .summary("make this new cluster a standby cluster of another one")
    .description(
      "Use this instead of 'guacamole init': this cluster clones the primary cluster at ADDRESS and becomes its standby cluster. 'guacamole site link' on the primary cluster prints the whole command. Declared roles, databases and pg_hba.conf rules are replaced by those of the primary cluster, and kept in sync with them.",
    )
    .argument("<address>", "host:port of the API of any member of the primary cluster")
    .option("--link-token <token>", `the link token (${TOKEN_VARIABLE})`)
    .addHelpText("after", `\nExample:\n  ${TOKEN_VARIABLE}=gcm_link.… guacamole site follow 10.0.0.1:8008`)
    .action(async (address, options) => {
      const token = parsePastedToken(options.linkToken ?? ports.env[TOKEN_VARIABLE] ?? "");
      if (token === "")
        throw new CliError(
          EXIT.usage,
          "The link token is missing.",
          "Run 'guacamole site link' on the primary site. It creates a token, and prints the command to run here.",
        );
      const client = await openClient(ports, options);
      const body = { address: parseEndpoint(address).replace("https://", ""), token };
      const operation = await client.post("/v1/site/follow", { body, deadlineMs: OTHER_SITE_DEADLINE_MS });
      await followAndPrintOperation(ports, client, operation, options);
      if (!options.wait) return;
      // The primary site's rules have replaced this cluster's by now, and may be weaker.
      const gap = (await client.get("/v1/production")).lacks.find(({ code }) => code === "tls");
      if (gap !== undefined) ports.terminal.err(renderLines([gap.text, `  ${gap.command}`, gap.note ?? ""]));
    });
}

function handoverCommand(ports: CliPorts) {
  return withWaitOptions(clientCommand("handover"), "the other site accepts writes")
    .summary("site switchover: swap the roles of the primary and standby clusters")
    .description(
      "Planned site switchover; run it on the primary cluster. The standby cluster first tests its readiness to take over, and a terminal asks for confirmation if something is missing. The primary then shuts down cleanly, the standby cluster takes over once it has the last WAL record, and this cluster follows it without a new clone. No acknowledged commit is lost. For a failback, run the same command on the other site.",
    )
    .option("--interrupt", "continue if transactions outlast the poolers' pause; those transactions fail")
    .option(
      "--leave-slots",
      "continue without logical slots that the other site has not fully copied; those slots are lost",
    )
    .option("--dry-run", "only check that the other site is ready, and show the impact (price)")
    .option(...YES_OPTION)
    .addHelpText("after", "\nExamples:\n  guacamole site handover --dry-run\n  guacamole site handover")
    .action(async (options) => {
      const client = await openClient(ports, options);
      await nameCluster(ports, client, options);
      const { interrupt, leaveSlots } = options;
      const query = { leaveSlots };
      const check = await client.get("/v1/site/handover", { query, deadlineMs: OTHER_SITE_DEADLINE_MS });
      const { site, objections, notices, readiness } = check;
      const price = check.price ?? (await readImpact(client, { change: "handover" }));
      const sentences = [
        ...new Set([...price.sentences, ...(readiness === undefined ? [] : [readiness.text]), ...notices]),
      ];
      if (options.dryRun === true) {
        if (objections.length > 0)
          throw new CliError(
            EXIT.refused,
            `The site ${site} cannot take over now: ${objections.join("; ")}.`,
          );
        const verb = readiness?.state === "ready" ? "is ready to" : "can";
        printResult(ports, options.output, check, () =>
          renderLines([`The site ${site} ${verb} take over.`, ...sentences]),
        );
        return;
      }
      const consequence = `This makes ${site} the primary site. Applications must connect there afterwards.`;
      await showImpact(ports, options, consequence, {
        isLoss: price.isLoss || readiness?.state === "lacking",
        sentences,
      });
      const body = { interrupt, leaveSlots };
      const operation = await client.post("/v1/site/handover", { body, deadlineMs: HANDOVER_DEADLINE_MS });
      await followAndPrintOperation(ports, client, operation, options);
    });
}

function unlinkCommand(ports: CliPorts) {
  return clientCommand("unlink")
    .summary("remove the link to the standby cluster")
    .description(
      "Run this on the primary cluster. The standby cluster receives no more WAL, and keeps its data. It loses all access to this cluster, and cannot be linked again without a new clone. If it comes back with its former primary, it is still told to stop. If it is promoted, both sites accept writes (split brain), and this one warns. 'guacamole confirm unlinked-site' ends both the stop requests and the warning.",
    )
    .option(...YES_OPTION)
    .addHelpText("after", "\nExample:\n  guacamole site unlink")
    .action(async (options) => {
      const client = await openClient(ports, options);
      await warnWithCountdown(
        ports,
        options,
        "This removes the link. The other site stops replicating, and needs a new clone to be linked again. If it still runs its former primary from before this site took over, it is told to stop that primary; to keep both sites writable, unlink there first.",
      );
      const unlinked = await client.delete("/v1/site/link");
      printResult(ports, options.output, unlinked, () => "The link is removed.\n");
    });
}
