import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import type { LinkDocument } from "../../api/console/session-documents.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";

/** Defines `guacamole console`. */
export function consoleCommand(ports: CliPorts) {
  return clientCommand("console")
    .summary("print a sign-in link for the web console")
    .description(
      "Prints a link to the web console of the member that answers. The link works once, within five minutes, even without a quorum. The session has your permissions, up to the operator scope, and lasts at most 12 hours.",
    )
    .option("--read-only", "make the session read-only")
    .option(
      "--address <host:port>",
      "the address for the link, such as that of an SSH tunnel",
      parseHostAndPort,
    )
    .addOption(
      new Option(
        "--sign-out-all",
        "end all sessions and links on all members (needs the admin scope)",
      ).conflicts(["readOnly", "address"]),
    )
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole console\n  guacamole console --read-only --address localhost:8008\n  guacamole console --sign-out-all",
    )
    .action(async (options) => {
      const client = await openClient(ports, options);
      if (options.signOutAll === true) {
        const ended = await client.delete("/v1/console/sessions");
        printResult(
          ports,
          options.output,
          ended,
          () => "All sessions and links of the console have ended.\n",
        );
        return;
      }
      const createdLink = await client.post("/v1/console/links", {
        body: { isReadOnly: options.readOnly },
        takesKey: false,
      });
      const link = options.address === undefined ? createdLink : withAddress(options.address, createdLink);
      printResult(ports, options.output, link, ({ url }) => `${url}\n`);
      if (options.output === "table") ports.terminal.err(renderNote(link));
    });
}

function parseHostAndPort(text: string): string {
  const isAddress =
    /^(?:[\w.-]{1,253}|\[[0-9a-f:.]+\]):[1-9]\d*$/i.test(text) && URL.canParse(`https://${text}`);
  if (!isAddress) throw new InvalidArgumentError("Must be a host and a port, like localhost:8008.");
  return text;
}

function withAddress(address: string, link: LinkDocument): LinkDocument {
  return { ...link, url: link.url.replace(/^https:\/\/[^/]+/, `https://${address}`) };
}

function renderNote({ member, scope }: LinkDocument): string {
  const rights = scope === "operator" ? "may read, switch over, pause, restart and back up" : "may only read";
  return [
    `The link works once, for 5 minutes, on ${member}. The session ${rights} (scope ${scope}).`,
    "A browser warns about the certificate, unless [api] certificate-file names one of your own.",
    "",
  ].join("\n");
}
