import { clientCommand, openClient } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { splitHostPort } from "./connection-string.ts";

/**
 * Defines `guacamole psql`, which passes psql's exit code to `finish`.
 * @param argv the whole command line.
 */
export function psqlCommand(ports: CliPorts, finish: (exitCode: number) => void, argv: readonly string[]) {
  // In psql, `-h` names a host. So it asks for help only if no host follows.
  const helpFlags = argv.slice(0, -1).includes("-h") ? "--help" : "-h, --help";
  return clientCommand("psql")
    .helpOption(helpFlags, "display help for command")
    .summary("open psql on the primary, with your own credentials")
    .description(
      "Runs psql on the primary's network address, and exits with its code. You log in as any client does: with -U, a password, ~/.pgpass or the PG… variables, except PGSERVICE. Other options go to psql; put those that guacamole has too, such as -o, after --. psql does not get GUACAMOLE_TOKEN.",
    )
    .argument("[arguments...]", "the options and arguments of psql")
    .allowUnknownOption()
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole psql orders\n  guacamole psql -- -U app -d orders -c 'SELECT now()'",
    )
    .action(async (typed, options) => {
      const { reign, members } = await (await openClient(ports, options)).get("/v1/cluster");
      const primary = members.find(({ name }) => name === reign?.primary);
      if (primary === undefined)
        throw new CliError(EXIT.refused, "The cluster has no primary.", "'guacamole status' says why.");
      const { host, port } = splitHostPort(primary.postgresAddress);
      // The address is passed in variables, because a database's name among the arguments would replace a
      // connection string. The two variables that are left out would lead to another server.
      const { PGHOSTADDR: _address, PGSERVICE: _service, ...variables } = ports.env;
      // psql passes its variables on to editors, pagers and the shell commands of scripts.
      const env = Object.fromEntries(
        Object.entries(variables).filter(([name]) => !/^GUACAMOLE_.*TOKEN$/.test(name)),
      );
      const target = { PGHOST: host, PGPORT: port, PGTARGETSESSIONATTRS: "primary" };
      // Only the first `--` is guacamole's. Commander keeps it if it follows an option that it does not know.
      const countSeparators = (list: readonly string[]) => list.filter((each) => each === "--").length;
      const keptSeparatorAt = countSeparators(typed) === countSeparators(argv) ? typed.indexOf("--") : -1;
      const psqlArguments = typed.filter((_, at) => at !== keptSeparatorAt);
      const exitCode = await ports.psql(psqlArguments, { PGCONNECT_TIMEOUT: "10", ...env, ...target });
      if (exitCode === null)
        throw new CliError(EXIT.usage, "psql is not in the PATH.", "Install PostgreSQL's client programs.");
      finish(exitCode);
    });
}
