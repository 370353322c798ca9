/** Completes names that only the cluster knows. */
import { Argument, Command } from "@commander-js/extra-typings";
import { ApiClient } from "../client/client.ts";
import { resolveConnection } from "../client/connection.ts";
import type { CliPorts } from "../client/ports.ts";

interface Named {
  readonly name: string;
}

/** By the placeholder of an option or argument. */
const KINDS = {
  member: { path: "/v1/members", names: (answer: unknown) => (answer as readonly Named[]).map(nameOf) },
  parameter: {
    path: "/v1/parameters?all=true",
    names: (answer: unknown) => (answer as { readonly parameters: readonly Named[] }).parameters.map(nameOf),
  },
  role: {
    path: "/v1/access/roles",
    names: (answer: unknown) => (answer as { readonly roles: readonly Named[] }).roles.map(nameOf),
  },
  database: {
    path: "/v1/access/databases",
    names: (answer: unknown) => (answer as { readonly databases: readonly Named[] }).databases.map(nameOf),
  },
} as const;

const nameOf = ({ name }: Named) => name;

type Kind = keyof typeof KINDS;

/** TAB must not wait for a member that hangs. */
const DEADLINE_MS = 1_500;

/** The kind of a placeholder such as `member` or `members`. Null: it cannot be completed. */
export function kindOf(placeholder: string): Kind | null {
  const name = placeholder.replace(/s$/, "");
  return name in KINDS ? (name as Kind) : null;
}

/** `guacamole complete`, for the scripts of `guacamole completion`. Prints nothing if no member answers. */
export function completeCommand(ports: CliPorts) {
  return new Command("complete")
    .summary("print names, for the script of 'guacamole completion'")
    .description("Prints names for a completion script.")
    .addArgument(new Argument("<kind>").choices(Object.keys(KINDS) as Kind[]))
    .action(async (kind) => {
      const { path, names } = KINDS[kind];
      const client = new ApiClient(await resolveConnection(ports, {}));
      const answer = await client.get<unknown>(path, DEADLINE_MS);
      ports.terminal.out(names(answer).join("\n").concat("\n"));
    });
}
