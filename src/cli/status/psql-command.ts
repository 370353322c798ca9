import { clientCommand, openClient } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { splitHostPort } from "./connection-string.ts";

/** Defines `guacamole psql`, which passes psql's exit code to `finish`. */
export function psqlCommand(ports: CliPorts, finish: (exitCode: number) => void) {
  return clientCommand("psql")
    .summary("open psql on the primary, with your own credentials")
    .description(
      "Runs psql on the primary's network address, and exits with its code. You log in as any client does: with -U, a password, ~/.pgpass or the PG… variables, except PGSERVICE. Other options go to psql; put those that guacamole has too, such as -o, after --.",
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
      const { PGHOSTADDR: _address, PGSERVICE: _service, ...env } = ports.env;
      const target = { PGHOST: host, PGPORT: port, PGTARGETSESSIONATTRS: "primary" };
      // Commander keeps the `--` that follows an option which it does not know.
      const psqlArguments = typed.filter((each) => each !== "--");
      const exitCode = await ports.psql(psqlArguments, { PGCONNECT_TIMEOUT: "10", ...env, ...target });
      if (exitCode === null)
        throw new CliError(EXIT.usage, "psql is not in the PATH.", "Install PostgreSQL's client programs.");
      finish(exitCode);
    });
}
