/**
 * The command `guacamole break-glass request`. It waits until the login works, and prints the `psql` command
 * for it.
 */
import type { BreakGlassDocument, NewBreakGlassDocument } from "../../api/roles/break-glass-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import type { Client } from "../client/typed-client.ts";
import { parseSeconds } from "../client/typed-values.ts";
import { waitUntil, withWaitOptions } from "../client/wait.ts";
import { connectionString, quoteForShell } from "../status/connection-string.ts";

const PATH = "/v1/access/break-glass";

/** How long the command waits for the login. The members usually enable it within a second or two. */
const LOGIN_WAIT_MS_MAX = 15_000;

export function requestCommand(ports: CliPorts) {
  const command = clientCommand("request")
    .summary("request access; the password is shown once")
    .description(
      "Requests a superuser, waits until it can log in, and prints its password and the psql command, which asks for it. The password is shown once and never stored. If the policy requires approvals, the login works as soon as they are given.",
    )
    .requiredOption("--reason <text>", "the reason, for the audit trail")
    .requiredOption("--from <address>", "the IP address of the client, as PostgreSQL sees it")
    .option("--for <duration>", "how long: 90s, 30m, 2h (default: set by the policy)", parseSeconds);
  return withWaitOptions(command, "the login works", "the request is accepted")
    .addHelpText(
      "after",
      '\nExamples:\n  guacamole break-glass request --reason "INC-4711: orders are stuck" --from 10.0.0.7 --for 30m\n  guacamole break-glass request --reason INC-4711 --from 10.0.0.7 --output json | jq -r .password',
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      const created = await client.post(PATH, {
        body: { reason: options.reason, address: options.from, durationSeconds: options.for },
        takesKey: false,
      });
      // The password is stored nowhere, so it is printed even if the wait fails.
      const progress = await awaitLogin(ports, client, created, options.wait);
      printResult(ports, options.output, { ...created, ...progress.grant }, () =>
        renderNewGrant(created, progress),
      );
    });
}

interface LoginProgress {
  readonly grant: Partial<BreakGlassDocument>;
  /** The cluster's status, with the addresses for the `psql` command. Null if it could not be read. */
  readonly cluster: ClusterDocument | null;
  /** Whether the login works on the primary. */
  readonly isOpen: boolean;
}

async function awaitLogin(
  ports: CliPorts,
  client: Client,
  created: NewBreakGlassDocument,
  shouldWait: boolean,
): Promise<LoginProgress> {
  let progress: LoginProgress = { grant: {}, cluster: null, isOpen: false };
  const read = async () => {
    const grants = await client.get(PATH);
    const cluster = await client.get("/v1/cluster");
    const grant = grants.find(({ id }) => id === created.id);
    const isOpen = grant?.members.some(
      ({ name, state }) => state === "open" && name === cluster.reign?.primary,
    );
    progress = { grant: grant ?? {}, cluster, isOpen: isOpen === true };
  };
  try {
    await waitUntil(
      ports,
      LOGIN_WAIT_MS_MAX,
      read,
      () => !shouldWait || created.state !== "open" || progress.isOpen,
    );
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    ports.terminal.err(`The login may not work yet: ${error.message}\n`);
  }
  return progress;
}

function renderNewGrant(created: NewBreakGlassDocument, { cluster, isOpen }: LoginProgress): string {
  const expiry = `until ${created.expiresAt ?? "-"}, by each member's own clock`;
  const openText =
    created.state === "waiting"
      ? `after ${created.approvalsNeeded === 1 ? "an approval" : `${created.approvalsNeeded} approvals`}: guacamole break-glass approve ${created.id}`
      : isOpen
        ? expiry
        : `not yet on the primary: 'guacamole break-glass list' shows when; ${expiry}`;
  return [
    `  role      ${created.role}`,
    `  password  ${created.password}`,
    "            keep it: it is shown only now",
    `  from      ${created.address}, over TLS (sslmode=require)`,
    `  open      ${openText}`,
    `  id        ${created.id}`,
    ...(cluster === null ? [] : ["", `  ${psqlLine(created, cluster)}`]),
    "",
  ].join("\n");
}

/**
 * Returns the `psql` command, because in an emergency nobody should have to put it together. psql asks for the
 * password, which so stays out of the shell's history.
 */
function psqlLine({ role }: NewBreakGlassDocument, cluster: ClusterDocument): string {
  const dsn = connectionString(cluster, {
    user: role,
    database: "postgres",
    // Without a primary, the user can still read from a standby.
    role: cluster.reign === null ? "any" : "primary",
    format: "libpq",
    more: { sslmode: "require" },
  });
  return `psql ${quoteForShell(dsn)}`;
}
