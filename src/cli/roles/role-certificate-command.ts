import { mkdir, open, readFile, rename } from "node:fs/promises";
import { join } from "node:path";
import { Command } from "@commander-js/extra-typings";
import type {
  RoleCertificateDocument,
  RoleCertificatesDocument,
} from "../../api/roles/role-certificate-documents.ts";
import { messageOf } from "../../base/message-of.ts";
import { checkNames } from "../client/check-names.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { readText } from "../client/read-text.ts";
import { renderLines, renderTable, withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { parseSeconds } from "../client/typed-values.ts";
import { CHANGE_IS_COMMITTED, waitUntil, withWaitOptions } from "../client/wait.ts";

const PATH = "/v1/access/roles/:name/certificate";
/**
 * How long `revoke` waits until all members refuse the certificate. Members check for revoked certificates
 * every five seconds.
 */
const REVOCATION_WAIT_MS_MAX = 20_000;

/** Builds `guacamole role certificate` with its subcommands. */
export function roleCertificateCommand(ports: CliPorts) {
  return new Command("certificate")
    .summary("client certificates for PostgreSQL roles, signed by the cluster's CA")
    .description("Issues, lists and revokes client certificates of roles.")
    .addCommand(issueCommand(ports), { isDefault: true })
    .addCommand(listCommand(ports))
    .addCommand(revokeCommand(ports));
}

function issueCommand(ports: CliPorts) {
  return clientCommand("issue")
    .summary("issue or renew a certificate")
    .description(
      "Creates a key on this host, which never leaves it, and has the cluster's CA sign a certificate for the role. Writes NAME.key (mode 0600), NAME.crt and ca.crt. An existing key is reused, which renews the certificate. PostgreSQL accepts it if a rule has the method 'cert' or the option clientcert=verify-full. Roles with superuser-equivalent privileges need a token with the admin scope.",
    )
    .argument("<role>", "name of the role")
    .option("--for <duration>", "how long it is valid: 12h, 90d (default: 90d)", parseSeconds)
    .option("--out <directory>", "directory for the files", ".")
    .option(
      "--csr <file>",
      "sign this certificate request instead ('-': standard input), and print the certificate",
    )
    .addHelpText(
      "after",
      `
Examples:
  guacamole role certificate issue app --for 90d --out /etc/app/tls
  psql "host=10.0.0.1 user=app dbname=sales sslmode=verify-full sslcert=app.crt sslkey=app.key sslrootcert=ca.crt"
  guacamole role certificate issue app --csr app.csr > app.crt`,
    )
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      await checkNames(ports, client, options, ["tell", "role", name]);
      const sign = (csrPem: string) =>
        client.post(PATH, { params: { name }, body: { csrPem, forSeconds: options.for }, takesKey: false });
      if (options.csr !== undefined) {
        const issued = await sign(await readText(options.csr));
        ports.terminal.err(renderLines(issued.notices));
        printResult(ports, options.output, issued, ({ certificatePem }) => certificatePem);
        return;
      }
      const files = await prepareKey(ports, name, options.out);
      const made = await sign(files.csrPem);
      await writeAtomically(files.certificate, made.certificatePem, 0o644);
      await writeAtomically(files.ca, made.caPem, 0o644);
      printResult(ports, options.output, { ...made, files: files.named }, (result) => renderIssued(result));
    });
}

function listCommand(ports: CliPorts) {
  return clientCommand("list")
    .summary("list valid and revoked certificates")
    .description(
      "Lists certificates that have not expired: role, expiry, and which members refuse a revoked one.",
    )
    .argument("[role]", "only of this role")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole role certificate list\n  guacamole role certificate list app",
    )
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      if (name !== undefined) await checkNames(ports, client, options, ["tell", "role", name]);
      const listed =
        name === undefined
          ? await client.get("/v1/access/role-certificates")
          : await client.get(PATH, { params: { name } });
      printResult(ports, options.output, listed, renderCertificates);
    });
}

function revokeCommand(ports: CliPorts) {
  const command = clientCommand("revoke")
    .summary("revoke a certificate")
    .description(
      `Revokes one or all certificates of a role. Every member's PostgreSQL refuses them within seconds, without a restart. This is final: issue a new one if needed. Dropping a role revokes its certificates too. Open sessions continue; pg_stat_ssl shows the certificate of each (client_serial).`,
    )
    .argument("<role>", "name of the role")
    .argument("[serial]", "the serial number, or a unique prefix of it")
    .option("--all", "every certificate of the role, and of its logins if its password is rotated");
  return withWaitOptions(command, "every member refuses it", CHANGE_IS_COMMITTED)
    .addHelpText(
      "after",
      `
Examples:
  guacamole role certificate revoke app 4d2f7c0b9a6e41d3
  guacamole role certificate revoke app --all
  guacamole role certificate revoke app "$(openssl x509 -in app.crt -noout -serial | cut -d= -f2)"`,
    )
    .action(async (name, serial, options) => {
      if ((serial === undefined) === (options.all !== true))
        throw new CliError(EXIT.usage, "Name a serial number, or use --all.");
      const client = await openClient(ports, options);
      await checkNames(ports, client, options, ["hint", "role", name]);
      const revoked =
        serial === undefined
          ? await client.delete(PATH, { params: { name } })
          : await client.delete(`${PATH}/:serial`, {
              params: { name, serial: await resolveSerial(client, name, serial) },
            });
      const result = options.wait ? await awaitRevocation(ports, client, name) : revoked;
      printResult(ports, options.output, result, renderCertificates);
    });
}

/** Warns that a role's certificates still work after `role forget`. */
export async function warnOfValidCertificates(ports: CliPorts, client: Client, name: string): Promise<void> {
  const { certificates } = await client.get(PATH, { params: { name } });
  const count = certificates.filter(({ revoked }) => revoked === null).length;
  if (count === 0) return;
  const hint = `'guacamole role certificate revoke ${name} --all' revokes them.`;
  ports.terminal.err(renderLines([`Certificates of ${name} that still work: ${count}. ${hint}`]));
}

/**
 * Returns the complete serial number for a unique prefix of it. Capitals and colons, as OpenSSL prints them,
 * are accepted.
 */
async function resolveSerial(client: Client, name: string, serial: string): Promise<string> {
  const wanted = serial.replaceAll(":", "").toLowerCase();
  const { certificates } = await client.get(PATH, { params: { name } });
  const found = certificates.filter((each) => wanted !== "" && each.serial.startsWith(wanted));
  const [only] = found;
  if (only !== undefined && found.length === 1) return only.serial;
  throw new CliError(
    EXIT.usage,
    found.length === 0
      ? `No valid certificate of ${name} has the serial number ${serial}.`
      : `${found.length} certificates of ${name} have serial numbers that start like this.`,
    "'guacamole role certificate list' shows them.",
  );
}

/**
 * Waits until every member refuses the role's revoked certificates.
 * @throws {CliError} `unknown` if a member does not confirm the revocation in time.
 */
async function awaitRevocation(
  ports: CliPorts,
  client: Client,
  name: string,
): Promise<RoleCertificatesDocument> {
  const pendingIn = ({ certificates }: RoleCertificatesDocument) =>
    new Set(certificates.flatMap(({ revoked }) => revoked?.pendingOn ?? []));
  const read = () => client.get(PATH, { params: { name } });
  const found = await waitUntil(ports, REVOCATION_WAIT_MS_MAX, read, (each) => pendingIn(each).size === 0);
  if (pendingIn(found).size === 0) return found;
  throw new CliError(
    EXIT.unknown,
    `The certificate is revoked, but these members have not confirmed it yet: ${[...pendingIn(found)].join(", ")}.`,
    "They refuse it as soon as they receive the change. 'guacamole role certificate list' shows their state.",
  );
}

interface CertificatePaths {
  readonly key: string;
  readonly certificate: string;
  readonly ca: string;
}

/**
 * Creates or reuses the key, and returns the file paths and the certificate request. A new key is saved
 * before the request is sent, so that a signed certificate never lacks its key.
 */
async function prepareKey(ports: CliPorts, name: string, directory: string) {
  // A role may be called `../x`, so its name is not used as a file name unchanged.
  const base = name.replace(/[^A-Za-z0-9_-]/g, "_");
  const pathOf = (file: string) => join(directory, file);
  const named: CertificatePaths = {
    key: pathOf(`${base}.key`),
    certificate: pathOf(`${base}.crt`),
    ca: pathOf("ca.crt"),
  };
  try {
    await mkdir(directory, { recursive: true });
    const presentKeyPem = await readFile(named.key, "utf8").catch((error: NodeJS.ErrnoException) => {
      if (error.code === "ENOENT") return null;
      throw error;
    });
    const { privateKeyPem, csrPem } = await ports.certificateRequest(name, presentKeyPem);
    if (presentKeyPem === null) await writeAtomically(named.key, privateKeyPem, 0o600);
    return { ...named, named, csrPem };
  } catch (error) {
    throw new CliError(EXIT.usage, `${named.key} cannot be created or used: ${messageOf(error)}`);
  }
}

/** Writes a file atomically. The file has its final mode before it gets its final name. */
async function writeAtomically(path: string, text: string, mode: number): Promise<void> {
  // The temporary name is unpredictable, so that nobody can create a file or link there beforehand.
  const temporaryPath = `${path}.${crypto.randomUUID()}.new`;
  const file = await open(temporaryPath, "wx", mode);
  try {
    await file.chmod(mode);
    await file.writeFile(text);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(temporaryPath, path);
}

function renderIssued({
  role,
  expiresAt,
  files,
  notices,
  serverIssuers,
}: RoleCertificateDocument & { readonly files: CertificatePaths }): string {
  const { key, certificate, ca } = files;
  return renderLines([
    `  certificate  ${certificate}, for the role ${role}, valid until ${expiresAt}`,
    `  key          ${key}`,
    `  authority    ${ca}`,
    `  connect      sslmode=verify-full sslcert=${certificate} sslkey=${key} sslrootcert=${serverIssuers === undefined ? ca : "YOUR-ROOT.crt"}`,
    ...(serverIssuers ?? []).map(
      (issuer) =>
        `  note         PostgreSQL presents a certificate of ${issuer}: set sslrootcert to the root certificate of that CA`,
    ),
    ...notices.map((notice) => `  note         ${notice}`),
  ]);
}

function renderCertificates({ certificates }: RoleCertificatesDocument): string {
  if (certificates.length === 0) return "There are no valid certificates.\n";
  return renderTable(
    ["role", "serial", "issued", "by", "until", "revoked"],
    certificates.map(({ role, serial, issuedAt, by, expiresAt, revoked }) => [
      withoutControls(role),
      serial,
      issuedAt,
      withoutControls(by),
      expiresAt,
      revoked === null ? "-" : withoutControls(renderRevocation(revoked)),
    ]),
  );
}

type Revoked = NonNullable<RoleCertificatesDocument["certificates"][number]["revoked"]>;

function renderRevocation({ at, by, pendingOn }: Revoked): string {
  return `${at} by ${by}${pendingOn.length === 0 ? "" : `; not yet refused on ${pendingOn.join(", ")}`}`;
}
