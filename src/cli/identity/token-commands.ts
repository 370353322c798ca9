import { Command, Option } from "@commander-js/extra-typings";
import type { TokenDocument } from "../../api/identity/token-documents.ts";
import { didYouMean } from "../../base/nearest.ts";
import { SCOPES } from "../../cluster/identity/identity.ts";
import { clientCommand, openClient, printResult, requestAndPrint } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable } from "../client/render-table.ts";
import { parseSeconds } from "../client/typed-values.ts";

/** Builds the command group `guacamole token`, which creates, lists and revokes API tokens. */
export function tokenCommand(ports: CliPorts) {
  return new Command("token")
    .summary("create, list and revoke API tokens")
    .description(
      `Creates, lists and revokes API tokens. The scopes:

  health     metrics
  viewer     reads everything except tokens and the audit trail
  operator   as viewer; switchovers, restarts, parameters, replication mode
  access     as viewer; PostgreSQL's roles, databases, pg_hba.conf
  dba        as operator and access
  admin      everything`,
    )
    .addCommand(createCommand(ports))
    .addCommand(listCommand(ports))
    .addCommand(revokeCommand(ports));
}

function createCommand(ports: CliPorts) {
  return clientCommand("create")
    .summary("create a token; it is shown once")
    .description("Creates a token and prints it. It is shown once and never stored.")
    .argument("<name>", "a unique name: the person or program that uses it")
    .addOption(
      new Option("--scope <scope>", "its permissions; see 'guacamole token --help'")
        .choices(SCOPES)
        .makeOptionMandatory(),
    )
    .option(
      "--expires <duration>",
      "how long it is valid: 12h, 90d (default: until it is revoked)",
      parseSeconds,
    )
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole token create grafana --scope health\n  guacamole token create ann --scope operator --expires 90d --output json | jq -r .token",
    )
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      const created = await client.post("/v1/tokens", {
        body: { name, scope: options.scope, expiresIn: options.expires },
        takesKey: false,
      });
      printResult(ports, options.output, created, ({ token, scope, expiresAt }) =>
        [
          `  token     ${token}`,
          "            keep it: it is shown only now (GUACAMOLE_TOKEN)",
          `  scope     ${scope}`,
          `  expires   ${expiresAt ?? "never"}`,
          "",
        ].join("\n"),
      );
    });
}

function listCommand(ports: CliPorts) {
  return clientCommand("list")
    .summary("list the tokens")
    .description(
      "Lists the tokens, without their secrets. The last use on other members is shown to the hour.",
    )
    .addHelpText("after", "\nExample:\n  guacamole token list")
    .action((options) => requestAndPrint(ports, options, (client) => client.get("/v1/tokens"), renderTokens));
}

function revokeCommand(ports: CliPorts) {
  return clientCommand("revoke")
    .summary("revoke a token")
    .description(
      "Revokes a token. Even the last one can be revoked: on a member's own host no token is needed. Revoking an admin token also ends all unused join and link tokens. API tokens and break-glass access that were created with it stay valid, and the command names them.",
    )
    .argument("<name>", "its name or id")
    .addHelpText("after", "\nExample:\n  guacamole token revoke grafana")
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      const id = idOf(name, await client.get("/v1/tokens"));
      const remainingTokens = await client.delete("/v1/tokens/:id", { params: { id } });
      printResult(ports, options.output, remainingTokens, renderTokens);
    });
}

/**
 * Returns the id of the token that has `name` as its id or its name.
 * @throws {CliError} if there is no such token.
 */
function idOf(name: string, tokens: readonly TokenDocument[]): string {
  const match = tokens.find((token) => token.id === name) ?? tokens.find((token) => token.name === name);
  if (match !== undefined) return match.id;
  const names = tokens.flatMap((token) => token.name ?? []);
  throw new CliError(
    EXIT.refused,
    `No token has this name or id; nothing was changed.${didYouMean(name, names)}`,
    "See 'guacamole token list'.",
  );
}

function renderTokens(tokens: readonly TokenDocument[]): string {
  return renderTable(
    ["name", "scope", "id", "created", "by", "expires", "last used"],
    tokens.map((token) => [
      token.name ?? "-",
      token.scope,
      token.id,
      token.createdAt,
      token.by ?? "-",
      token.isExpired ? "expired" : (token.expiresAt ?? "never"),
      token.lastUsedAt ?? "-",
    ]),
  );
}
