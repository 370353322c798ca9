import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import type {
  ClientCertificatesDocument,
  ClientCertificatesRequest,
} from "../../api/identity/client-certificate-documents.ts";
import { CERTIFICATE_ATTRIBUTES, SCOPES } from "../../cluster/identity/identity.ts";
import { clientCommand, openClient, printResult, requestAndPrint } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { readCertificates } from "../client/read-text.ts";
import { renderLines, renderTable, withoutControls } from "../client/render-table.ts";
import { collectRepeatedOption } from "../client/typed-values.ts";

const PATH = "/v1/access/client-certificates";

/**
 * Builds the command group `guacamole client-certificate`, which sets the TLS client certificates that the
 * API accepts.
 */
export function clientCertificateCommand(ports: CliPorts) {
  return new Command("client-certificate")
    .summary("authenticate API clients with TLS client certificates from your own CA")
    .description(
      `Sets which client certificates are accepted instead of tokens, and with which scopes. Members accept them on a separate port, set in their file ([api] certificate-listen = "0.0.0.0:8010"): 'guacamole status --client-cert FILE --client-key FILE --endpoint HOST:8010', or 'curl --cert FILE --key FILE'. Tokens keep working.`,
    )
    .addCommand(showCommand(ports), { isDefault: true })
    .addCommand(setCommand(ports))
    .addCommand(removeCommand(ports));
}

function showCommand(ports: CliPorts) {
  return clientCommand("show")
    .summary("show the accepted CAs and their rules")
    .description("Shows the accepted CAs and rules, and the port where this member accepts certificates.")
    .addHelpText("after", "\nExample:\n  guacamole client-certificate show")
    .action((options) =>
      requestAndPrint(ports, options, (client) => client.get(PATH), renderClientCertificates),
    );
}

function setCommand(ports: CliPorts) {
  return clientCommand("set")
    .summary("accept client certificates, or change the rules")
    .description(
      `Sets the accepted CAs and the rules. Only the given options change. A certificate gets the scopes of all rules that match it, and no access if none does. Attributes: ${CERTIFICATE_ATTRIBUTES.join(", ")}. 'guacamole token --help' describes the scopes. '--block' refuses a single certificate before it expires.`,
    )
    .option("--ca-file <file>", "PEM file with all accepted CAs")
    .option(
      "--map <attribute=value:scope>",
      "a certificate with this value gets this scope; can be repeated, and replaces all rules",
      parseRule,
    )
    .option("--block <sha256>", "refuse this certificate from now on; can be repeated", collectRepeatedOption)
    .option("--unblock <sha256>", "accept it again; can be repeated", collectRepeatedOption)
    .addHelpText(
      "after",
      `
Examples:
  guacamole client-certificate set --ca-file corp-ca.pem --map ou=dba:admin --map uri=spiffe://example.org/ci:operator
  guacamole client-certificate set --block "$(openssl x509 -in ann.crt -outform der | sha256sum | cut -d' ' -f1)"`,
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      const authoritiesFromFile =
        options.caFile === undefined ? undefined : await readCertificates(options.caFile);
      const { generation, wanted } = await client.get(PATH);
      const authorities = authoritiesFromFile ?? wanted?.authorities;
      if (authorities === undefined)
        throw new CliError(EXIT.usage, "no certificates are accepted yet: add --ca-file");
      const unblocked = new Set((options.unblock ?? []).map(normalizeFingerprint));
      const blocked = [...(wanted?.blocked ?? []), ...(options.block ?? []).map(normalizeFingerprint)].filter(
        (each) => !unblocked.has(each),
      );
      const scopes = options.map ?? wanted?.scopes ?? [];
      const updated = await client.put(PATH, { body: { authorities, scopes, blocked }, ifMatch: generation });
      printResult(ports, options.output, updated, renderClientCertificates);
    });
}

function removeCommand(ports: CliPorts) {
  return clientCommand("remove")
    .summary("stop accepting client certificates")
    .description(
      "Removes the CAs and the rules. Every member closes the connections that they authenticated.",
    )
    .addHelpText("after", "\nExample:\n  guacamole client-certificate remove")
    .action((options) =>
      requestAndPrint(ports, options, (client) => client.delete(PATH), renderClientCertificates),
    );
}

function renderClientCertificates({
  wanted,
  authorities,
  port,
  problem,
  answeredBy,
}: ClientCertificatesDocument): string {
  if (wanted === null) return "No client certificates are accepted.\n";
  const listenerText =
    port === null
      ? `${answeredBy} accepts no client certificates: [api] certificate-listen is missing in its guacamole.toml`
      : `${answeredBy} is set to accept client certificates on port ${port}${problem === null ? "" : `, but it ${problem}`}`;
  const lines = renderLines([
    listenerText,
    ...authorities.map(({ subject, expiresAt }) => `authority: ${subject}, until ${expiresAt}`),
    ...(wanted.blocked ?? []).map((each) => `refused: ${each}`),
  ]);
  const rules =
    wanted.scopes.length === 0
      ? "no rule grants a scope, so no certificate has access\n"
      : renderTable(
          ["attribute", "value", "scope"],
          wanted.scopes.map(({ attribute, value, scope }) => [attribute, withoutControls(value), scope]),
        );
  return `${lines}${rules}`;
}

/**
 * Normalizes a SHA-256 fingerprint. Colons and capital letters are accepted, because other programs print
 * fingerprints with them.
 */
function normalizeFingerprint(text: string): string {
  const digest = text.replaceAll(":", "").toLowerCase();
  if (!/^[0-9a-f]{64}$/.test(digest))
    throw new CliError(EXIT.usage, `'${text}' is not a SHA-256 fingerprint, which has 64 hexadecimal digits`);
  return digest;
}

type CertificateRule = ClientCertificatesRequest["scopes"][number];

const RULE_PATTERN = /^([a-z0-9]+)=(.+):([a-z]+)$/;

/**
 * Parses one `--map attribute=value:scope`, and appends it to the earlier rules. A value may contain a colon,
 * so the text is split at the first `=` and the last `:`.
 */
function parseRule(
  text: string,
  previous: readonly CertificateRule[] | undefined,
): readonly CertificateRule[] {
  const [, name, value, scopeName] = RULE_PATTERN.exec(text) ?? [];
  const scope = SCOPES.find((each) => each === scopeName);
  const attribute = CERTIFICATE_ATTRIBUTES.find((each) => each === name);
  if (attribute === undefined || value === undefined || scope === undefined)
    throw new InvalidArgumentError(
      `Must be attribute=value:scope, with one of ${CERTIFICATE_ATTRIBUTES.join(", ")}: ou=dba:admin.`,
    );
  return [...(previous ?? []), { attribute, value, scope }];
}
