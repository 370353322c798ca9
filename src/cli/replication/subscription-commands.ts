import { Command, Option } from "@commander-js/extra-typings";
import type { SubscriptionDocument, SubscriptionRequest } from "../../api/replication/logical-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { renderBytes } from "../../base/byte-size.ts";
import type { ApiClient } from "../client/client.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { readPipedLine } from "../client/read-text.ts";
import { withoutControls } from "../client/render-table.ts";
import { awaitDeclared } from "../roles/await-declared.ts";
import { changing } from "../roles/declared-commands.ts";
import { dropEntry, type Place, pathOf, renderEntries, saveEntry } from "./replicated-entry.ts";

const PATH = "/v1/replication/subscriptions";

/** `guacamole subscription` */
export function subscriptionCommand(ports: CliPorts) {
  return new Command("subscription")
    .summary("receive tables from another database or server")
    .description(
      "Receives the tables of another server's publications by logical replication, and every later change. The tables must exist here.",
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
    .description(
      "Lists the subscriptions that were set with guacamole: their state, lag, errors and conflicts.",
    )
    .addHelpText("after", "\nExample:\n  guacamole subscription list")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const all = await client.get<SubscriptionDocument[]>(PATH);
      // Those that were made by SQL are in no row.
      const { warnings } = await client.get<ClusterDocument>("/v1/cluster");
      const paused = warnings
        .filter(({ code }) => code === "subscriptions-paused")
        .map(({ text, hint }) => `\n${withoutControls(text)}\n${withoutControls(hint)}\n`);
      printResult(ports, options.output, all, (each) => render(each) + paused.join(""));
    });
}

function setCommand(ports: CliPorts) {
  return changing("set")
    .summary("create or change a subscription")
    .description(
      "Creates a subscription, or changes it. The options that are given replace what was set, the rest stays. Before it is created, the publisher is asked whether its tables fit here.",
    )
    .argument("<database>", "the database that receives")
    .argument("<subscription>", "its name: small letters, digits and underscores")
    .option(
      "--from <source>",
      "the publisher: host:port,host:port/database; a database alone: one of this cluster",
    )
    .option("--user <role>", "a role there with the attribute REPLICATION")
    .option("--publication <names...>", "the publications there")
    .addOption(
      new Option("--tls <mode>", "how the connection is encrypted").choices([
        "disable",
        "require",
        "verify-full",
      ] as const),
    )
    .option("--ca-file <path>", "the publisher's CA, at this path on each host; implies --tls verify-full")
    .option("--no-copy", "do not copy the rows that exist now")
    .addOption(
      new Option("--state <state>", "paused: the publisher keeps WAL for it").choices([
        "running",
        "paused",
      ] as const),
    )
    .option("--stdin", "read the role's password from standard input, its first line")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole subscription set reports orders --from 10.1.0.1:5432,10.1.0.2:5432/sales --user reader --publication orders\n  guacamole subscription set reports orders --from sales --publication orders\n  guacamole subscription set reports orders --state paused",
    )
    .action(async (database, name, options) => {
      const client = await openClient(ports, options);
      const place = { path: PATH, database, name };
      const before = await presentRequest(client, place);
      const source = options.from === undefined ? before?.source : sourceOf(options.from);
      const publications = options.publication ?? before?.publications;
      if (source === undefined || publications === undefined)
        throw new CliError(EXIT.usage, "a new subscription needs --from and --publication");
      const { user = before?.source.user, copy, state } = options;
      const { tls = options.caFile === undefined ? before?.source.tls : "verify-full" } = options;
      const { caFile = tls === "verify-full" ? before?.source.caFile : undefined } = options;
      const isElsewhere = source.hosts !== undefined;
      const password = await passwordOf(ports, options.stdin === true, isElsewhere && before === null, user);
      const { password: _, ...kept } = before ?? {};
      const wish: SubscriptionRequest = {
        ...kept,
        source: {
          database: source.database,
          ...(source.hosts === undefined ? {} : { hosts: source.hosts }),
          ...(isElsewhere && user !== undefined ? { user } : {}),
          ...(isElsewhere && tls !== undefined ? { tls } : {}),
          ...(isElsewhere && caFile !== undefined ? { caFile } : {}),
        },
        publications,
        ...(copy ? {} : { copiesData: false }),
        ...(state === undefined ? {} : { isEnabled: state === "running" }),
        ...(password === null ? {} : { password }),
      };
      await saveEntry<SubscriptionDocument>(ports, options, "subscription", place, wish, (one) =>
        render([one]),
      );
    });
}

function passwordCommand(ports: CliPorts) {
  return changing("password")
    .summary("set the password of the publisher's role")
    .description("Asks for the password with which a subscription connects to its publisher.")
    .argument("<database>", "the database that receives")
    .argument("<subscription>", "its name")
    .option("--stdin", "read the password from standard input, its first line")
    .addHelpText("after", "\nExample:\n  guacamole subscription password reports orders")
    .action(async (database, name, options) => {
      const place = { path: PATH, database, name };
      const before = await presentRequest(await openClient(ports, options), place);
      if (before === null)
        throw new CliError(EXIT.refused, `There is no subscription ${name} in ${database}.`);
      const password = await passwordOf(ports, options.stdin === true, true, before.source.user);
      if (password === null) throw new CliError(EXIT.usage, "the password is empty");
      await saveEntry<SubscriptionDocument>(
        ports,
        options,
        "subscription",
        place,
        { ...before, password },
        (one) => render([one]),
      );
    });
}

function resumeCommand(ports: CliPorts) {
  return changing("resume")
    .summary("go on after a restore, without the changes in between")
    .description(
      "Resumes a subscription that a restore has paused. What its publisher sent between the restored moment and the restore stays missing. For a new copy, drop it, empty its tables, and set it again.",
    )
    .argument("<database>", "the database that receives")
    .argument("<subscription>", "its name")
    .addHelpText("after", "\nExample:\n  guacamole subscription resume reports orders")
    .action(async (database, name, options) => {
      const client = await openClient(ports, options);
      const path = pathOf({ path: PATH, database, name });
      const saved = await client.post<SubscriptionDocument>(`${path}/resume`, undefined, {
        idempotencyKey: ports.newId(),
      });
      const shown = options.wait
        ? await awaitDeclared<SubscriptionDocument>(ports, client, path, "subscription")
        : saved;
      printResult(ports, options.output, shown, (one) => render([one]));
    });
}

function dropCommand(ports: CliPorts) {
  return clientCommand("drop")
    .summary("drop a subscription, and keep it dropped")
    .description(
      "Drops a subscription. Its tables and rows stay. If the publisher does not answer, its replication slot stays there, and keeps WAL until somebody drops it.",
    )
    .argument("<database>", "the database that receives")
    .argument("<subscription>", "its name")
    .addHelpText("after", "\nExample:\n  guacamole subscription drop reports orders")
    .action((database, name, options) =>
      dropEntry<SubscriptionDocument>(ports, options, { path: PATH, database, name }, render),
    );
}

/** Null: it is new. */
async function presentRequest(client: ApiClient, place: Place): Promise<SubscriptionRequest | null> {
  const all = await client.get<SubscriptionDocument[]>(PATH);
  const found = all.find((each) => pathOf({ ...place, ...each, path: PATH }) === pathOf(place));
  return found?.wish ?? null;
}

/** `host:port,host:port/database`, or a database of this cluster. */
function sourceOf(text: string): Pick<SubscriptionRequest["source"], "hosts" | "database"> {
  const at = text.lastIndexOf("/");
  if (at === -1) return { database: text };
  return { hosts: text.slice(0, at).split(","), database: text.slice(at + 1) };
}

/** Null: none was given. */
async function passwordOf(
  ports: CliPorts,
  isStdin: boolean,
  isAsked: boolean,
  user = "",
): Promise<string | null> {
  if (isStdin) return readPipedLine();
  if (!isAsked || !ports.terminal.isInteractive) return null;
  const typed = await ports.readSecret(`Password of ${user} there (empty: none): `);
  return typed === "" ? null : typed;
}

function stateOf({ wish, now, isPausedByRestore }: SubscriptionDocument): string {
  if (wish === null) return "is dropped";
  if (isPausedByRestore === true) return "paused by a restore";
  if (wish.isEnabled === false) return "paused";
  if (now === null) return "-";
  if (now.stall !== undefined) return "stalled";
  if (now.copying > 0) return `copies ${now.copying} of ${now.tables} tables`;
  return now.isRunning ? "streams" : "not connected";
}

function render(subscriptions: readonly SubscriptionDocument[]): string {
  return renderEntries(
    "subscription",
    ["now", "behind", "errors", "conflicts", "slot"],
    subscriptions,
    (one) => [
      stateOf(one),
      one.now?.behindBytes == null ? "-" : renderBytes(one.now.behindBytes),
      one.now === null ? "-" : String(one.now.errors),
      one.now?.conflicts == null ? "-" : String(one.now.conflicts),
      one.now?.slot ?? "-",
    ],
  );
}
