/**
 * Provides shell completion for names that must be fetched from the cluster, such as those of members and
 * roles.
 */
import { Argument, Command } from "@commander-js/extra-typings";
import { openClient } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";
import type { Client } from "../client/typed-client.ts";

/** The deadline is short, because pressing TAB must not block on a member that hangs. */
const deadlineMs = 1_500;

/** The functions that fetch each kind of name, keyed by the placeholder of an option or argument. */
const NAME_FETCHERS = {
  member: (client) => client.get("/v1/members", { deadlineMs }),
  parameter: async (client) =>
    (await client.get("/v1/parameters", { query: { all: true }, deadlineMs })).parameters,
  role: async (client) => (await client.get("/v1/access/roles", { deadlineMs })).roles,
  database: async (client) => (await client.get("/v1/access/databases", { deadlineMs })).databases,
} satisfies Record<string, (client: Client) => Promise<readonly { readonly name: string }[]>>;

type NameKind = keyof typeof NAME_FETCHERS;

/**
 * Returns the kind of name for a placeholder such as `member` or `members`, or null if the placeholder cannot
 * be completed.
 */
export function nameKindOf(placeholder: string): NameKind | null {
  const name = placeholder.replace(/s$/, "");
  return name in NAME_FETCHERS ? (name as NameKind) : null;
}

/**
 * Defines `guacamole complete`, which the scripts from `guacamole completion` call. It prints no names if no
 * member answers.
 */
export function completeCommand(ports: CliPorts) {
  return new Command("complete")
    .summary("print names, for the script of 'guacamole completion'")
    .description("Prints names for a completion script.")
    .addArgument(new Argument("<kind>").choices(Object.keys(NAME_FETCHERS) as NameKind[]))
    .action(async (kind) => {
      const objects = await NAME_FETCHERS[kind](await openClient(ports, {}));
      ports.terminal.out(`${objects.map(({ name }) => name).join("\n")}\n`);
    });
}
