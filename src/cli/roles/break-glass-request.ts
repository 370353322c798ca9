/**
 * The command `guacamole break-glass request`. It waits until the role exists, and prints the `psql` command
 * for it.
 */
import type { BreakGlassDocument, NewBreakGlassDocument } from "../../api/roles/break-glass-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";
import { parseSeconds } from "../client/typed-values.ts";
import { withWaitOptions } from "../client/wait.ts";
import { connectionString, quoteForShell } from "../status/connection-string.ts";
import { awaitLogin, type LoginProgress, onPrimary, PATH } from "./break-glass-login.ts";

export function requestCommand(ports: CliPorts) {
  const command = clientCommand("request")
    .summary("request access; the password is shown once")
    .description(
      "Requests a superuser, waits until the primary has created it, and prints its password and the psql command, which asks for it. The password is shown once and never stored. If the policy requires approvals, the role is created as soon as they are given. If the role is not created within 15 s, the command prints the password and fails, and the access stays. The command does not try to log in.",
    )
    .requiredOption("--reason <text>", "the reason, for the audit trail")
    .requiredOption("--from <address>", "the IP address of the client, as PostgreSQL sees it")
    .option("--for <duration>", "how long: 90s, 30m, 2h (default: set by the policy)", parseSeconds);
  return withWaitOptions(command, "the primary has created the role", "the request is accepted")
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
      const progress = await awaitLogin(ports, client, created, options.wait);
      printResult(ports, options.output, { ...created, ...progress.grant }, () =>
        renderNewGrant(created, progress),
      );
      // The password is stored nowhere, so it is printed even if the command fails.
      if (progress.failure !== undefined) throw progress.failure;
    });
}

function renderNewGrant(created: NewBreakGlassDocument, { grant, cluster, isOpen }: LoginProgress): string {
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
    ...(cluster === null ? [] : ["", `  ${psqlLine(grant, cluster)}`]),
    "",
  ].join("\n");
}

/**
 * Returns the `psql` command, because in an emergency nobody should have to put it together. psql asks for the
 * password, which so stays out of the shell's history.
 */
function psqlLine(grant: BreakGlassDocument, cluster: ClusterDocument): string {
  const dsn = connectionString(cluster, {
    user: grant.role,
    database: onPrimary(grant, cluster)?.database ?? "postgres",
    // Without a primary, the user can still read from a standby.
    role: cluster.reign === null ? "any" : "primary",
    format: "libpq",
    more: { sslmode: "require" },
  });
  return `psql ${quoteForShell(dsn)}`;
}
