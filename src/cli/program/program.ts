import { Argument, Command, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { adoptCommand } from "../adopt/adopt-command.ts";
import { releaseCommand } from "../adopt/release-command.ts";
import { backupCommand } from "../backup/backup-commands.ts";
import { restoreCommand } from "../backup/restore-commands.ts";
import { withSearchAndCopyCommands } from "../backup/search-and-copy-commands.ts";
import { walCommand } from "../backup/wal-commands.ts";
import { formatResult, outputOption } from "../client/client-command.ts";
import { requireNamedCluster } from "../client/connection.ts";
import type { CliPorts } from "../client/ports.ts";
import { consoleCommand } from "../console/console-command.ts";
import { explainCommand, failoverCommand, historyCommand } from "../failover/failover-commands.ts";
import { pauseCommand, resumeCommand, topologyCommand } from "../failover/policy-commands.ts";
import { hooksCommand, switchoverCommand } from "../failover/switchover-commands.ts";
import { hbaCommand } from "../hba/hba-commands.ts";
import { auditCommand } from "../history/audit-command.ts";
import { eventsCommand, operationCommand } from "../history/operation-commands.ts";
import { certificatesCommand } from "../identity/certificates-commands.ts";
import { clientCertificateCommand } from "../identity/client-certificate-commands.ts";
import { identityProviderCommand } from "../identity/identity-commands.ts";
import { tokenCommand } from "../identity/token-commands.ts";
import { postgresCommand } from "../major-upgrade/postgres-commands.ts";
import { doctorCommand } from "../members/doctor-command.ts";
import { memberCommand } from "../members/member-commands.ts";
import { recoverCommand } from "../members/recover-commands.ts";
import { restartCommand } from "../members/restart-commands.ts";
import { formCommand, joinCommand } from "../members/setup-commands.ts";
import { shutdownCommand } from "../members/shutdown-command.ts";
import { backupStateCommand, consensusCommand } from "../members/state-commands.ts";
import { maintenanceCommand } from "../members/stop-commands.ts";
import { upgradeCommand } from "../members/upgrade-commands.ts";
import { confirmCommand } from "../monitoring/confirm-command.ts";
import { monitoringCommand } from "../monitoring/monitoring-commands.ts";
import { notifyCommand } from "../monitoring/notify-commands.ts";
import { supportBundleCommand } from "../monitoring/support-bundle-command.ts";
import { configCommand } from "../parameters/config-commands.ts";
import { poolerCommand } from "../pooler/pooler-commands.ts";
import { publicationCommand } from "../replication/publication-commands.ts";
import { slotCommand } from "../replication/slot-commands.ts";
import { subscriptionCommand } from "../replication/subscription-commands.ts";
import { breakGlassCommand } from "../roles/break-glass-commands.ts";
import { databaseCommand } from "../roles/database-commands.ts";
import { roleCommand } from "../roles/role-commands.ts";
import { siteCommand } from "../site/site-commands.ts";
import { applyCommand } from "../spec/apply-command.ts";
import { specCommand } from "../spec/spec-commands.ts";
import { initCommand, statusCommand } from "../status/cluster-commands.ts";
import { dsnCommand } from "../status/dsn-command.ts";
import { haproxyCommand } from "../status/haproxy-command.ts";
import { psqlCommand } from "../status/psql-command.ts";
import { addVerbAliases } from "./aliases.ts";
import { explainUnknownCommand } from "./command-suggestions.ts";
import { renderCompletion } from "./completion.ts";
import { completionsOf } from "./completion-tree.ts";
import { completeCommand } from "./completion-values.ts";
import { demoCommand, runCommand, superviseCommand } from "./process-commands.ts";
import { configureExitAndOutput, runCommandLine } from "./run-command-line.ts";

const GETTING_STARTED_HELP = `\
The first five minutes, on three hosts:
  guacamole doctor --config guacamole.toml    on each: check the host, change nothing
  guacamole run --config guacamole.toml       on each: start the member; PostgreSQL is not touched
  guacamole form --name orders                on the first: start the cluster; prints the admin token
  guacamole member add                        on the first, for each other host: prints its join command
  guacamole join 10.0.0.1:8008 …              on the others: run the printed command
  guacamole init                              on any: create PostgreSQL on one host, clone it to the others
  guacamole status --watch                    show primary, standbys (replicas) and lag

To try it on this machine: 'guacamole demo'. It removes everything at the end.

Every member serves the REST API, and its Swagger UI at https://HOST:8008/swagger.
`;

const CLOSING_HELP = `
Messages cite the manual as docs/…: the packages install it in /usr/share/doc/guacamole/docs.

On a member's own host no token is needed. From elsewhere:
  export GUACAMOLE_ENDPOINT=10.0.0.1:8008,10.0.0.2:8008 GUACAMOLE_TOKEN=gcm_… GUACAMOLE_CA=ca.crt

Exit codes:
  0  done
  2  wrong command line or configuration
  3  refused; nothing was changed
  4  unreachable: no member answers, or the cluster has no Raft leader; nothing was changed
  5  failed: it started, and did not succeed; a part may be done
  6  unknown: it may have happened; check before you repeat it
  7  a dry run of 'guacamole apply' would change something
`;

/**
 * Defines the whole command line. A command that chooses its own exit code, such as one that runs a process,
 * passes that code to `finish`.
 *
 * Parsing throws a `CommanderError` or a `CliError`, and never exits the process. `runProgram` turns these
 * errors into an exit code.
 */
export function createProgram(
  ports: CliPorts,
  finish: (exitCode: number) => void,
  argv: readonly string[] = [],
): CommandUnknownOpts {
  const program = new Command("guacamole")
    .description(
      "High availability for PostgreSQL: automatic failover, configuration and access through one API.",
    )
    .version(ports.version, "-V, --version", "print the version")
    .helpOption("-h, --help", "show this help, or the help of a command")
    .addHelpText("before", GETTING_STARTED_HELP)
    .addHelpText("after", CLOSING_HELP)
    .showSuggestionAfterError()
    .hook("preAction", (_, command) => requireNamedCluster(ports, command))
    .commandsGroup("Commands:\n\nStatus and monitoring")
    .addCommand(statusCommand(ports, finish))
    .addCommand(consoleCommand(ports))
    .addCommand(dsnCommand(ports))
    .addCommand(psqlCommand(ports, finish, argv))
    .addCommand(haproxyCommand(ports))
    .addCommand(explainCommand(ports))
    .addCommand(historyCommand(ports))
    .addCommand(eventsCommand(ports))
    .addCommand(operationCommand(ports))
    .addCommand(auditCommand(ports))
    .addCommand(consensusCommand(ports))
    .addCommand(hooksCommand(ports))
    .addCommand(monitoringCommand(ports))
    .addCommand(notifyCommand(ports))
    .commandsGroup("Switchover, failover and maintenance")
    .addCommand(switchoverCommand(ports))
    .addCommand(failoverCommand(ports))
    .addCommand(siteCommand(ports))
    .addCommand(restartCommand(ports))
    .addCommand(postgresCommand(ports))
    .addCommand(maintenanceCommand(ports))
    .addCommand(shutdownCommand(ports))
    .addCommand(pauseCommand(ports))
    .addCommand(resumeCommand(ports))
    .commandsGroup("Configuration")
    .addCommand(configCommand(ports))
    .addCommand(hbaCommand(ports))
    .addCommand(roleCommand(ports))
    .addCommand(databaseCommand(ports))
    .addCommand(topologyCommand(ports))
    .addCommand(poolerCommand(ports))
    .addCommand(memberCommand(ports))
    .addCommand(slotCommand(ports))
    .addCommand(publicationCommand(ports))
    .addCommand(subscriptionCommand(ports))
    .addCommand(specCommand(ports))
    .addCommand(applyCommand(ports, finish))
    .addCommand(confirmCommand(ports))
    .commandsGroup("Setup and upgrades")
    .addCommand(doctorCommand(ports))
    .addCommand(runCommand(ports, finish))
    .addCommand(formCommand(ports))
    .addCommand(joinCommand(ports))
    .addCommand(initCommand(ports))
    .addCommand(adoptCommand(ports))
    .addCommand(releaseCommand(ports))
    .addCommand(upgradeCommand(ports))
    .addCommand(demoCommand(ports, finish))
    .commandsGroup("API authentication and certificates")
    .addCommand(tokenCommand(ports))
    .addCommand(identityProviderCommand(ports))
    .addCommand(clientCertificateCommand(ports))
    .addCommand(certificatesCommand(ports))
    .commandsGroup("Backup, recovery and emergency access")
    .addCommand(breakGlassCommand(ports, finish))
    .addCommand(backupCommand(ports))
    .addCommand(withSearchAndCopyCommands(restoreCommand(ports), ports))
    .addCommand(backupStateCommand(ports))
    .addCommand(recoverCommand(ports))
    .addCommand(supportBundleCommand(ports))
    .commandsGroup("Other commands")
    .helpCommand("help [command]", "show the help of a command")
    .addCommand(walCommand())
    .addCommand(superviseCommand(ports, finish))
    .addCommand(versionCommand(ports));
  program.addCommand(
    new Command("completion")
      .summary("print a completion script for a shell")
      .description("Prints a script that lets a shell complete commands, options and values with TAB.")
      .addArgument(new Argument("<shell>", "the shell").choices(["bash", "zsh", "fish"] as const))
      .addHelpText("after", '\nExample:\n  eval "$(guacamole completion bash)"')
      .action((shell) => ports.terminal.out(renderCompletion(shell, completionsOf(program)))),
  );
  program.addCommand(completeCommand(ports), { hidden: true });
  addVerbAliases(program);
  return configureExitAndOutput(program, ports, () => explainUnknownCommand(program, argv));
}

/** Runs one command line (without the program's name), and returns the exit code. */
export function runProgram(ports: CliPorts, argv: readonly string[]): Promise<number> {
  return runCommandLine(ports, argv, (commandPorts, finish) => createProgram(commandPorts, finish, argv));
}

/** Defines `guacamole version`. */
function versionCommand(ports: CliPorts) {
  return new Command("version")
    .summary("print the version")
    .description("Prints the version of this binary.")
    .addOption(outputOption())
    .addHelpText("after", "\nExample:\n  guacamole version --output json")
    .action(({ output }) => {
      const value = { version: ports.version };
      ports.terminal.out(formatResult(output, value, ({ version }) => `guacamole ${version}\n`));
    });
}
