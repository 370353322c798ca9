import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import type {
  IdentityDocument,
  ProviderRequest,
  TokenExplanationDocument,
} from "../../api/identity/identity-documents.ts";
import type { RequestValue } from "../../api/server/typed-request.ts";
import { didYouMean } from "../../base/nearest.ts";
import { SCOPES } from "../../cluster/identity/identity.ts";
import {
  type ClientOptions,
  clientCommand,
  openClient,
  printResult,
  requestAndPrint,
} from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { readCertificates, readPipedLine } from "../client/read-text.ts";
import { renderLines, renderTable, withoutControls } from "../client/render-table.ts";
import { type Client, checkedByServer } from "../client/typed-client.ts";
import { collectRepeatedOption, parseSecondsWithOptionalUnit } from "../client/typed-values.ts";

const PATH = "/v1/access/identity-providers";

/**
 * Builds the command group `guacamole identity-provider`, which sets the OpenID Connect issuers that the API
 * trusts.
 */
export function identityProviderCommand(ports: CliPorts) {
  return new Command("identity-provider")
    .summary("single sign-on for the API (OpenID Connect)")
    .description(
      `Sets which OpenID Connect issuers are trusted, and which scopes their tokens get. Clients send such a token like one of guacamole's own: with --token, GUACAMOLE_TOKEN, or 'Authorization: Bearer eyJ…'. If an issuer is down, guacamole's own tokens and the Unix sockets keep working.`,
    )
    .addCommand(listCommand(ports), { isDefault: true })
    .addCommand(setCommand(ports))
    .addCommand(removeCommand(ports))
    .addCommand(explainCommand(ports));
}

function listCommand(ports: CliPorts) {
  return clientCommand("list")
    .summary("list the trusted issuers, and whether their keys could be loaded")
    .description(
      "Lists the issuers with their rules, and the state of their keys on the member that answers.",
    )
    .addHelpText("after", "\nExample:\n  guacamole identity-provider list")
    .action((options) => requestAndPrint(ports, options, (client) => client.get(PATH), renderIdentity));
}

function setCommand(ports: CliPorts) {
  return clientCommand("set")
    .summary("trust an issuer, or change its settings")
    .description(
      "Trusts an issuer, or changes its settings. Only the given options change. A token gets the scopes of all rules that match it, and no access if none does. 'guacamole token --help' describes the scopes.",
    )
    .argument("<name>", "a name for it: a-z, 0-9 and -")
    .option("--issuer <url>", "the issuer (iss), exactly as in its tokens")
    .option("--audience <audience>", "accepted audience (aud); can be repeated", collectRepeatedOption)
    .option(
      "--map <claim=value:scope>",
      "a token with this value in this claim gets this scope; can be repeated, and replaces all rules",
      parseRule,
    )
    .option("--name-claim <claim>", "the claim with the person's name, for the audit trail")
    .option("--jwks-uri <url>", "URL of its keys (default: from its discovery document)")
    .option("--ca-file <file>", "PEM file with the CA of its servers (default: the host's CAs)")
    .option("--algorithm <name>", "accepted signature algorithm; can be repeated", collectRepeatedOption)
    .option(
      "--clock-tolerance <seconds>",
      "tolerated clock difference: 30, 30s",
      parseSecondsWithOptionalUnit,
    )
    .option("--max-age <seconds>", "maximum age of a token: 3600, 1h", parseSecondsWithOptionalUnit)
    .option(
      "--block <subject>",
      "refuse this subject's tokens from now on; can be repeated",
      collectRepeatedOption,
    )
    .option("--unblock <subject>", "accept it again; can be repeated", collectRepeatedOption)
    .addHelpText(
      "after",
      `
Examples:
  guacamole identity-provider set corp --issuer https://id.example.org/realms/main --audience guacamole \\
    --map groups=dba:admin --map groups=on-call:operator --name-claim preferred_username
  guacamole identity-provider set corp --block 8f14e45f-ceea-467f-a0e6-bf5a4c2d7b11`,
    )
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      const caCertificate = options.caFile === undefined ? undefined : await readCertificates(options.caFile);
      await updateProviders(ports, client, options, (providers) => {
        const existing = providers.find((each) => each.name === name);
        const { issuer = existing?.issuer, audience = existing?.audiences } = options;
        if (issuer === undefined || audience === undefined)
          throw new CliError(EXIT.usage, `'${name}' is new: add --issuer and --audience`);
        const { map, nameClaim, jwksUri, algorithm, clockTolerance, maxAge } = options;
        const blocked = [...(existing?.blockedSubjects ?? []), ...(options.block ?? [])].filter(
          (subject) => options.unblock?.includes(subject) !== true,
        );
        const updatedProvider: RequestValue<ProviderRequest> = {
          ...existing,
          name,
          issuer,
          audiences: audience,
          scopes: map ?? existing?.scopes ?? [],
          blockedSubjects: blocked,
          nameClaim: nameClaim ?? existing?.nameClaim,
          jwksUri: jwksUri ?? existing?.jwksUri,
          caCertificate: caCertificate ?? existing?.caCertificate,
          clockToleranceSeconds: clockTolerance ?? existing?.clockToleranceSeconds,
          maxAgeSeconds: maxAge ?? existing?.maxAgeSeconds,
          algorithms: checkedByServer(algorithm ?? existing?.algorithms),
        };
        return existing === undefined
          ? [...providers, updatedProvider]
          : providers.map((each) => (each.name === name ? updatedProvider : each));
      });
    });
}

function removeCommand(ports: CliPorts) {
  return clientCommand("remove")
    .summary("remove an issuer: its tokens are refused")
    .description("Removes an issuer. Every member refuses its tokens within seconds.")
    .argument("<name>", "name of the identity provider")
    .addHelpText("after", "\nExample:\n  guacamole identity-provider remove corp")
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      await updateProviders(ports, client, options, (providers) => {
        const names = providers.map((each) => each.name);
        if (!names.includes(name))
          throw new CliError(
            EXIT.refused,
            `No identity provider has this name; nothing was changed.${didYouMean(name, names)}`,
            "See 'guacamole identity-provider list'.",
          );
        return providers.filter((each) => each.name !== name);
      });
    });
}

function explainCommand(ports: CliPorts) {
  return clientCommand("explain")
    .summary("show why a token is accepted or refused, and its scopes")
    .description(
      "Reads a token from standard input, or asks for it. Shows its identity and scopes, or why it is refused, in more detail than API clients get. It needs a token with the admin scope.",
    )
    .option("--stdin", "read the token from the first line of standard input")
    .addHelpText(
      "after",
      "\nExample:\n  oidc-token corp | guacamole identity-provider explain --stdin --output yaml",
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      const isStdin = options.stdin === true;
      const input = isStdin ? await readPipedLine() : await ports.readSecret("Token: ");
      const token = input?.trim() ?? "";
      if (token === "") throw new CliError(EXIT.usage, "the token is empty");
      const explanation = await client.post(`${PATH}/explain`, { body: { token }, takesKey: false });
      printResult(ports, options.output, explanation, renderExplanation);
    });
}

/**
 * Reads the list of providers, changes it, writes it back and prints the result. The write is refused if
 * somebody else has changed the spec in the meantime.
 */
async function updateProviders(
  ports: CliPorts,
  client: Client,
  options: ClientOptions,
  update: (providers: readonly ProviderRequest[]) => RequestValue<ProviderRequest[]>,
): Promise<void> {
  const { generation, providers } = await client.get(PATH);
  const updatedProviders = update(providers.map(({ keys: _, ...provider }) => provider));
  const updated = await client.put(PATH, { body: { providers: updatedProviders }, ifMatch: generation });
  printResult(ports, options.output, updated, renderIdentity);
}

function renderIdentity({ providers, answeredBy }: IdentityDocument): string {
  if (providers.length === 0) return "No identity provider is trusted: only guacamole's own tokens work.\n";
  return providers
    .map((provider) => {
      const { name, issuer, audiences, scopes, keys, blockedSubjects = [] } = provider;
      const keysText = keys.count === 0 ? "no keys yet" : `${keys.count} keys, as of ${keys.fetchedAt}`;
      const lines = renderLines([
        `${name}: ${issuer}, for ${audiences.join(", ")}`,
        `  on ${answeredBy}: ${keysText}${keys.problem === null ? "" : `; ${keys.problem}`}`,
        ...(blockedSubjects.length === 0 ? [] : [`  refused: ${blockedSubjects.join(", ")}`]),
      ]);
      const rules =
        scopes.length === 0
          ? "  no rule grants a scope, so its tokens have no access\n"
          : renderTable(
              ["claim", "value", "scope"],
              scopes.map(({ claim, value, scope }) => [claim, withoutControls(value), scope]),
            );
      return `${lines}${rules}`;
    })
    .join("\n");
}

function renderExplanation({ isGood, provider, by, name, scopes, why }: TokenExplanationDocument): string {
  const lines = [
    isGood
      ? `The token is accepted, with the scope ${scopes.join(", ")}`
      : `The token is refused: ${why ?? "the reason is unknown"}`,
    ...(by === null ? [] : [`  names     ${by}${name === null ? "" : ` (${name})`}`]),
    ...(provider === null ? [] : [`  provider  ${provider}`]),
  ];
  return renderLines(lines);
}

type ScopeRule = ProviderRequest["scopes"][number];

const RULE_PATTERN = /^([^=]+)=(.+):([a-z]+)$/;

/**
 * Parses one `--map claim=value:scope`, and appends it to the earlier rules. A value may contain a colon and
 * a claim may be a URL, so the text is split at the first `=` and the last `:`.
 */
function parseRule(text: string, previous: readonly ScopeRule[] | undefined): readonly ScopeRule[] {
  const [, claim, value, scopeName] = RULE_PATTERN.exec(text) ?? [];
  const scope = SCOPES.find((each) => each === scopeName);
  if (claim === undefined || value === undefined || scope === undefined)
    throw new InvalidArgumentError("Must be claim=value:scope: groups=dba:admin.");
  return [...(previous ?? []), { claim, value, scope }];
}
