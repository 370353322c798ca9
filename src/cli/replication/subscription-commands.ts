import { Command, Option } from "@commander-js/extra-typings";
import type { SubscriptionDocument, SubscriptionRequest } from "../../api/replication/logical-documents.ts";
import type { RequestValue } from "../../api/server/typed-request.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { awaitDeclarationApplied, declaringCommand } from "../client/await-declared.ts";
import { clientCommand, openClient, printResult, type WaitOptions } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { readPipedLine } from "../client/read-text.ts";
import { withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import {
  awaitDropped,
  isEntryWithKey,
  renderEntries,
  renderOutcome,
  suggestSimilarEntry,
} from "./replicated-entry.ts";

const PATH = "/v1/replication/subscriptions";
const ENTRY_PATH = `${PATH}/:database/:name` as const;

/** Builds the command `guacamole subscription`. */
export function subscriptionCommand(ports: CliPorts) {
  return new Command("subscription")
    .summary("logical replication: manage subscriptions")
    .description(
      "Copies the tables of another server's publications by logical replication, and applies every later change. The tables must already exist here.",
    )
    .addCommand(listCommand(ports), { isDefault: true })
    .addCommand(setCommand(ports))
    .addCommand(passwordCommand(ports))
    .addCommand(resumeCommand(ports))
    .addCommand(dropCommand(ports));
}

function listCommand(ports: CliPorts) {
  return clientCommand("list")
    .summary("list the subscriptions, with their state and lag")
    .description("Lists the subscriptions that guacamole manages: their state, lag, errors and conflicts.")
    .addHelpText("after", "\nExample:\n  guacamole subscription list")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const all = await client.get(PATH);
      const warningText = await fetchWarningsText(client, ["subscriptions-paused", "publisher-keeps-slot"]);
      printResult(ports, options.output, all, (each) => renderSubscriptions(each) + warningText);
    });
}

/**
 * Returns the text of the cluster's warnings with these codes. Subscriptions that were dropped, or created
 * with SQL, have no row in the list, so only their warnings name them.
 */
async function fetchWarningsText(client: Client, codes: readonly string[]): Promise<string> {
  const { warnings } = await client.get("/v1/cluster");
  return warnings
    .filter(({ code }) => codes.includes(code))
    .map(({ text, hint }) => `\n${withoutControls(text)}\n${withoutControls(hint)}\n`)
    .join("");
}

function setCommand(ports: CliPorts) {
  return declaringCommand("set")
    .summary("create or change a subscription")
    .description(
      "Creates or changes a subscription. Only the given options change. Before it is created, the publisher's tables are checked against those here.",
    )
    .argument("<database>", "the subscribing database")
    .argument("<subscription>", "its name: lower-case letters, digits and underscores")
    .option(
      "--from <source>",
      "the publisher: host:port,host:port/database; a database alone: one of this cluster",
    )
    .option("--user <role>", "a role on the publisher with the REPLICATION attribute")
    .option("--publication <names...>", "the publications to subscribe to")
    .addOption(
      new Option("--tls <mode>", "how the connection is encrypted").choices([
        "disable",
        "require",
        "verify-full",
      ] as const),
    )
    .option("--ca-file <path>", "the publisher's CA, at this path on each host; implies --tls verify-full")
    .option("--no-copy", "do not copy existing rows")
    .addOption(
      new Option("--state <state>", "paused: the publisher keeps WAL for it").choices([
        "running",
        "paused",
      ] as const),
    )
    .option("--stdin", "read the role's password from the first line of standard input")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole subscription set reports orders --from 10.1.0.1:5432,10.1.0.2:5432/sales --user reader --publication orders\n  guacamole subscription set reports orders --from sales --publication orders\n  guacamole subscription set reports orders --state paused",
    )
    .action(async (database, name, options) => {
      const client = await openClient(ports, options);
      const params = { database, name };
      const all = await client.get(PATH);
      const before = all.find((each) => isEntryWithKey(params, each))?.wish ?? null;
      const source = options.from === undefined ? before?.source : parseFromOption(options.from);
      const publications = options.publication ?? before?.publications;
      if (source === undefined || publications === undefined)
        throw new CliError(
          EXIT.usage,
          `a new subscription needs --from and --publication.${suggestSimilarEntry(params, all)}`,
        );
      const { user = before?.source.user, copy, state } = options;
      const { tls = options.caFile === undefined ? before?.source.tls : "verify-full" } = options;
      const { caFile = tls === "verify-full" ? before?.source.caFile : undefined } = options;
      const isRemote = source.hosts !== undefined;
      const password = await readPublisherPassword(
        ports,
        options.stdin === true,
        isRemote && before === null,
        user,
      );
      const body: RequestValue<SubscriptionRequest> = {
        ...before,
        source: {
          database: source.database,
          ...(isRemote ? { hosts: source.hosts, user, tls, caFile } : {}),
        },
        publications,
        copiesData: copy ? before?.copiesData : false,
        isEnabled: state === undefined ? before?.isEnabled : state === "running",
        password: password ?? undefined,
      };
      const saved = await client.put(ENTRY_PATH, { params, body });
      const outcome = renderOutcome("subscription", saved, all, password !== null);
      await awaitAndPrintChange(ports, client, saved, options, outcome);
    });
}

function passwordCommand(ports: CliPorts) {
  return declaringCommand("password")
    .summary("set the password of the publisher's role")
    .description("Asks for the password with which a subscription connects to its publisher.")
    .argument("<database>", "the subscribing database")
    .argument("<subscription>", "its name")
    .option("--stdin", "read the password from the first line of standard input")
    .addHelpText("after", "\nExample:\n  guacamole subscription password reports orders")
    .action(async (database, name, options) => {
      const client = await openClient(ports, options);
      const params = { database, name };
      const all = await client.get(PATH);
      const before = all.find((each) => isEntryWithKey(params, each))?.wish ?? null;
      if (before === null)
        throw new CliError(
          EXIT.refused,
          `There is no subscription ${name} in ${database}.${suggestSimilarEntry(params, all)}`,
        );
      const password = await readPublisherPassword(ports, options.stdin === true, true, before.source.user);
      if (password === null) throw new CliError(EXIT.usage, "the password is empty");
      const saved = await client.put(ENTRY_PATH, { params, body: { ...before, password } });
      await awaitAndPrintChange(ports, client, saved, options);
    });
}

function resumeCommand(ports: CliPorts) {
  return declaringCommand("resume")
    .summary("resume a subscription after a restore, skipping the changes in between")
    .description(
      "Resumes a subscription that a restore has paused. Changes that the publisher sent between the recovery target and the restore remain missing. To resynchronize instead, drop the subscription, truncate its tables, and set it again.",
    )
    .argument("<database>", "the subscribing database")
    .argument("<subscription>", "its name")
    .addHelpText("after", "\nExample:\n  guacamole subscription resume reports orders")
    .action(async (database, name, options) => {
      const client = await openClient(ports, options);
      const resumed = await client.post(`${ENTRY_PATH}/resume`, { params: { database, name } });
      await awaitAndPrintChange(ports, client, resumed, options);
    });
}

function dropCommand(ports: CliPorts) {
  return clientCommand("drop")
    .summary("drop a subscription, and keep it dropped")
    .description(
      "Drops a subscription. Its tables and rows stay. If the publisher does not answer, its replication slot is dropped later, and 'guacamole status' warns until then.",
    )
    .argument("<database>", "the subscribing database")
    .argument("<subscription>", "its name")
    .addHelpText("after", "\nExample:\n  guacamole subscription drop reports orders")
    .action(async (database, name, options) => {
      const client = await openClient(ports, options);
      const params = { database, name };
      const remainingSubscriptions = await client.delete(ENTRY_PATH, { params });
      const shown = await awaitDropped(ports, params, remainingSubscriptions, () => client.get(PATH));
      printResult(ports, options.output, shown, renderSubscriptions);
      ports.terminal.err(await fetchWarningsText(client, ["publisher-keeps-slot"]));
    });
}

/** Waits for a change unless `--no-wait` was given, and prints the result. */
async function awaitAndPrintChange(
  ports: CliPorts,
  client: Client,
  saved: SubscriptionDocument,
  options: WaitOptions,
  outcome = "",
): Promise<void> {
  const read = () => client.get(ENTRY_PATH, { params: saved });
  const shown = options.wait ? await awaitDeclarationApplied(ports, "subscription", read) : saved;
  printResult(ports, options.output, shown, (subscription) => outcome + renderSubscriptions([subscription]));
}

/**
 * Parses the value of `--from`, which is `host:port,host:port/database`, or only the name of a database of
 * this cluster.
 */
function parseFromOption(text: string): Pick<SubscriptionRequest["source"], "hosts" | "database"> {
  const at = text.lastIndexOf("/");
  if (at === -1) return { database: text };
  return { hosts: text.slice(0, at).split(","), database: text.slice(at + 1) };
}

/**
 * Reads the publisher's password from standard input, or prompts for it. Returns null if no password was
 * given.
 */
async function readPublisherPassword(
  ports: CliPorts,
  isStdin: boolean,
  shouldPrompt: boolean,
  user = "",
): Promise<string | null> {
  if (isStdin) return readPipedLine();
  if (!shouldPrompt || !ports.terminal.isInteractive) return null;
  const typedPassword = await ports.readSecret(`Password of ${user} on the publisher (empty for none): `);
  return typedPassword === "" ? null : typedPassword;
}

function formatSubscriptionState({ wish, now, isPausedByRestore }: SubscriptionDocument): string {
  if (wish === null) return "to be dropped";
  if (isPausedByRestore === true) return "paused by a restore";
  if (wish.isEnabled === false) return "paused";
  if (now === null) return "-";
  if (now.stall !== undefined) return "stalled";
  if (now.copying > 0) return `syncing ${now.copying} of ${now.tables} tables`;
  return now.isRunning ? "streams" : "not connected";
}

function renderSubscriptions(subscriptions: readonly SubscriptionDocument[]): string {
  return renderEntries(
    "subscription",
    ["now", "behind", "errors", "conflicts", "slot"],
    subscriptions,
    (subscription) => [
      formatSubscriptionState(subscription),
      subscription.now?.behindBytes == null ? "-" : renderBytes(subscription.now.behindBytes),
      subscription.now === null ? "-" : String(subscription.now.errors),
      subscription.now?.conflicts == null ? "-" : String(subscription.now.conflicts),
      subscription.now?.slot ?? "-",
    ],
  );
}
