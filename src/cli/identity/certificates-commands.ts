import { Command } from "@commander-js/extra-typings";
import type { AuthorityDocument } from "../../api/identity/authority-documents.ts";
import { clientCommand, openClient, printResult, requestAndPrint } from "../client/client-command.ts";
import { followOperation } from "../client/follow-operation.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderOperation } from "../client/render-operation.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import { withWaitOptions } from "../client/wait.ts";
import { warnWithCountdown, YES_OPTION } from "../client/warn-first.ts";

/** How many characters of a fingerprint or serial number are printed. People compare only the beginning. */
const FINGERPRINT_CHARACTERS = 16;

const PATH = "/v1/certificates/authority";
const WITHOUT_HOLD_WARNING =
  "Within seconds, HAProxy ends its sessions, and clients that verify certificates are refused, until they have the new CA. With --hold you can give it to them first. ";

/**
 * Builds the command group `guacamole certificates`, which shows and replaces the cluster's certificate
 * authority (CA).
 */
export function certificatesCommand(ports: CliPorts) {
  return new Command("certificates")
    .summary("show the cluster's certificate authority, or rotate it without a restart")
    .description(
      `The cluster has its own certificate authority (CA). It signs the certificates that members use among themselves, for the API and for PostgreSQL. Members renew their certificates automatically. You can replace the CA:

  trusting   a new CA exists, and every member trusts both
  signing    members get certificates of the new CA, within seconds
  succeeded  no certificate of the old CA is in use: it is no longer trusted

Connections, replication and sessions stay open, except behind a load balancer whose checks trust only the old CA. 'guacamole certificates show' says which member a step waits for. A step waits for members that are down until they are back or removed.`,
    )
    .addCommand(showCommand(ports))
    .addCommand(caCommand(ports))
    .addCommand(rotateCommand(ports))
    .addCommand(holdCommand(ports))
    .addCommand(resumeCommand(ports))
    .addCommand(cancelCommand(ports));
}

function showCommand(ports: CliPorts) {
  return clientCommand("show")
    .summary("show the certificate authority, and the progress of its replacement")
    .description("Shows the certificate authority, and the progress of its replacement.")
    .addHelpText("after", "\nExample:\n  guacamole certificates show")
    .action((options) => requestAndPrint(ports, options, (client) => client.get(PATH), renderAuthority));
}

function caCommand(ports: CliPorts) {
  return clientCommand("ca")
    .summary("print the CA certificates (PEM), for --ca and sslrootcert")
    .description(
      "Prints the CA certificates that clients should trust: --ca here, sslrootcert in PostgreSQL's clients (unless [postgres] certificate-file names a certificate of your own). While the CA is being replaced there are two; clients with both keep working.",
    )
    .addHelpText("after", "\nExample:\n  guacamole certificates ca > ca.crt")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const { trusted } = await client.get(PATH);
      const certificatePems = trusted.map(({ certificatePem }) => certificatePem);
      printResult(ports, options.output, certificatePems, (pems) => pems.join(""));
    });
}

function rotateCommand(ports: CliPorts) {
  const command = clientCommand("rotate-authority")
    .summary("replace the certificate authority, without a restart")
    .description(
      `Creates a new certificate authority (CA) and replaces the old one, step by step on every member.

Clients that trust the old CA (--ca, sslrootcert, HAProxy) need the new certificate before members use it:

  guacamole certificates rotate-authority --hold   members trust both CAs
  guacamole certificates ca > ca.crt               copy both to every client
  guacamole haproxy > haproxy.cfg                  install it wherever HAProxy runs
  guacamole role certificate issue app             for each role that has one
  guacamole certificates resume                    members use the new CA

Unused join tokens expire when the new CA starts to sign. If the key of the old CA was stolen, remove members that are down instead of waiting for them: the old CA is trusted until the end.`,
    )
    .option("--hold", "do not use the new CA before 'guacamole certificates resume'")
    .option(...YES_OPTION);
  return withWaitOptions(command, "it has finished (with --hold, see 'guacamole certificates show')")
    .addHelpText("after", "\nExample:\n  guacamole certificates rotate-authority --hold")
    .action(async (options) => {
      const client = await openClient(ports, options);
      if (options.hold !== true)
        await warnWithCountdown(ports, options, WITHOUT_HOLD_WARNING, roleWarningOf(await client.get(PATH)));
      const startedOperation = await client.post(PATH, { body: { hold: options.hold } });
      // The command does not wait for a replacement that is on hold, because that replacement does not finish
      // until somebody resumes it.
      const shouldFollow = options.wait && options.hold !== true;
      const operation = shouldFollow
        ? await followOperation(ports, client, startedOperation)
        : startedOperation;
      printResult(ports, options.output, operation, (result) =>
        shouldFollow ? "The cluster's certificate authority has been replaced.\n" : renderOperation(result),
      );
    });
}

function resumeCommand(ports: CliPorts) {
  return clientCommand("resume")
    .summary("resume the replacement after 'hold'")
    .description("Resumes the replacement of the certificate authority after 'guacamole certificates hold'.")
    .option(...YES_OPTION)
    .addHelpText("after", "\nExample:\n  guacamole certificates resume")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const authority = await client.get(PATH);
      const warning = authority.change === null ? "" : roleWarningOf(authority);
      if (warning !== "") await warnWithCountdown(ports, options, "", warning);
      printResult(ports, options.output, await client.post(`${PATH}/resume`), renderAuthority);
    });
}

/** Returns the warning for a step that makes the client certificates of roles stop working, or an empty text. */
function roleWarningOf({ rolesToRenew = [] }: AuthorityDocument): string {
  if (rolesToRenew.length === 0) return "";
  const roles = withoutControls(rolesToRenew.join(", "));
  return `The client certificates of these roles STOP WORKING when the old CA is removed: ${roles}. They keep working if you issue them again while the replacement is paused (--hold).`;
}

function holdCommand(ports: CliPorts) {
  return clientCommand("hold")
    .summary("pause the replacement: no further step starts")
    .description(
      "Pauses the replacement of the certificate authority: no further step starts. Both CAs stay trusted in the meantime.",
    )
    .addHelpText("after", "\nExample:\n  guacamole certificates hold")
    .action((options) =>
      requestAndPrint(ports, options, (client) => client.post(`${PATH}/hold`), renderAuthority),
    );
}

function cancelCommand(ports: CliPorts) {
  return clientCommand("cancel")
    .summary("cancel the replacement and keep the old CA")
    .description(
      "Cancels the replacement of the certificate authority. Members get certificates of the old CA again, and the new CA is removed once it is unused. Role certificates that it has signed then stop working.",
    )
    .option(...YES_OPTION)
    .addHelpText("after", "\nExample:\n  guacamole certificates cancel")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const { rolesToRenewIfCancelled: roles = [] } = await client.get(PATH);
      const warning = `The newest certificates of these roles STOP WORKING when the new CA is removed: ${withoutControls(roles.join(", "))}. Issue them again afterwards, or switch the clients back to their previous certificates first.`;
      if (roles.length > 0) await warnWithCountdown(ports, options, "", warning);
      printResult(ports, options.output, await client.post(`${PATH}/cancel`), renderAuthority);
    });
}

/** Renders the trusted CAs as a table, followed by the progress of a running replacement. */
function renderAuthority({ trusted, change }: AuthorityDocument): string {
  const table = renderTable(
    ["ca", "", "until"],
    trusted.map(({ fingerprint, isSigning, endsAt }) => [
      fingerprint.slice(0, FINGERPRINT_CHARACTERS),
      isSigning ? "signs" : "trusted",
      endsAt ?? "-",
    ]),
  );
  return change === null ? table : `${table}\n${renderChange(change)}`;
}

function renderChange(change: NonNullable<AuthorityDocument["change"]>): string {
  const { operation, step, isHeld, isGoingBack, members, endingRoleCertificates } = change;
  const stepText =
    step === "trust"
      ? "every member must trust both CAs"
      : "every member must get a certificate of the signing CA";
  const heldText = isHeld ? "; HELD until 'guacamole certificates resume'" : "";
  const heading = `${isGoingBack ? "Returning to the old CA after a cancellation" : "Replacing the CA"}: ${stepText}${heldText} (operation ${operation})`;
  const rows = members.map(({ member, trusted, issuer, waitsFor }) => [
    member,
    trusted.map((each) => each.slice(0, FINGERPRINT_CHARACTERS)).join(" "),
    issuer?.slice(0, FINGERPRINT_CHARACTERS) ?? "-",
    waitsFor ?? "ready",
  ]);
  const roleCertificatesText =
    endingRoleCertificates.length === 0
      ? ""
      : `\nThese role certificates stop working when the old CA is removed. Issue them again when every member is ready
('guacamole role certificate issue ROLE'). 'guacamole certificates hold' keeps both CAs until then:\n\n${renderTable(
          ["role", "serial", "until"],
          endingRoleCertificates.map(({ role, serial, expiresAt }) => [
            withoutControls(role),
            serial.slice(0, FINGERPRINT_CHARACTERS),
            expiresAt,
          ]),
        )}`;
  return `${withoutControls(heading)}\n\n${renderTable(["member", "trusts", "uses", "next step"], rows)}${roleCertificatesText}`;
}
