import { Argument, Command, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { adoptCommand } from "./adopt-command.ts";
import { applyCommand } from "./apply-command.ts";
import { auditCommand } from "./audit-command.ts";
import { backupCommand } from "./backup-commands.ts";
import { breakGlassCommand } from "./break-glass-commands.ts";
import { certificatesCommand } from "./certificates-commands.ts";
import { clientCertificateCommand } from "./client-certificate-commands.ts";
import { initCommand, statusCommand } from "./cluster-commands.ts";
import { renderCompletion } from "./completion.ts";
import { completionsOf } from "./completion-tree.ts";
import { completeCommand } from "./completion-values.ts";
import { configCommand } from "./config-commands.ts";
import { databaseCommand } from "./database-commands.ts";
import { doctorCommand } from "./doctor-command.ts";
import { dsnCommand } from "./dsn-command.ts";
import { explainCommand, failoverCommand, historyCommand } from "./failover-commands.ts";
import { hbaCommand } from "./hba-commands.ts";
import { identityProviderCommand } from "./identity-commands.ts";
import { memberCommand } from "./member-commands.ts";
import { eventsCommand, operationCommand } from "./operation-commands.ts";
import { explainWords } from "./other-words.ts";
import { pauseCommand, resumeCommand, topologyCommand } from "./policy-commands.ts";
import type { CliPorts } from "./ports.ts";
import { demoCommand, runCommand, superviseCommand } from "./process-commands.ts";
import { publicationCommand } from "./publication-commands.ts";
import { recoverCommand } from "./recover-commands.ts";
import { releaseCommand } from "./release-command.ts";
import { restartCommand } from "./restart-commands.ts";
import { restoreCommand } from "./restore-commands.ts";
import { roleCommand } from "./role-commands.ts";
import { runCommandLine, settle } from "./run-command-line.ts";
import { formCommand, joinCommand } from "./setup-commands.ts";
import { slotCommand } from "./slot-commands.ts";
import { specCommand } from "./spec-commands.ts";
import { backupStateCommand, consensusCommand } from "./state-commands.ts";
import { maintenanceCommand } from "./stop-commands.ts";
import { subscriptionCommand } from "./subscription-commands.ts";
import { hooksCommand, switchoverCommand } from "./switchover-commands.ts";
import { tokenCommand } from "./token-commands.ts";
import { upgradeCommand } from "./upgrade-commands.ts";
import { versionCommand } from "./version-command.ts";

const FIRST_MINUTES = `
The first five minutes, on three hosts:
  guacamole doctor --config guacamole.toml    on each: check the host, change nothing
  guacamole run --config guacamole.toml       on each: start the member; PostgreSQL is not touched
  guacamole form --name orders --require-tls  on the first: start the cluster; prints the admin token
  guacamole member add                        on the first, for each other host: prints its join command
  guacamole join 10.0.0.1:8008 …              on the others: run the printed command
  guacamole init                              on any: create PostgreSQL on one host, clone it to the others
  guacamole status --watch                    show primary, standbys (replicas) and lag

To try it on this machine: 'guacamole demo'. It removes everything at the end.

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
 * Defines the command line. `finish` gets the exit code of the commands that run a process.
 *
 * Parsing throws (`CommanderError`, `CliError`) and never ends the process. `runProgram` turns errors into an exit
 * code.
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
    .helpOption("-h, --help", "show this, or the help of a command")
    .addHelpText("after", FIRST_MINUTES)
    .showSuggestionAfterError()
    .commandsGroup("Commands:\n\nSee the cluster")
    .addCommand(statusCommand(ports))
    .addCommand(dsnCommand(ports))
    .addCommand(explainCommand(ports))
    .addCommand(historyCommand(ports))
    .addCommand(eventsCommand(ports))
    .addCommand(operationCommand(ports))
    .addCommand(auditCommand(ports))
    .addCommand(consensusCommand(ports))
    .addCommand(hooksCommand(ports))
    .commandsGroup("Change the primary, restart PostgreSQL")
    .addCommand(switchoverCommand(ports))
    .addCommand(failoverCommand(ports))
    .addCommand(restartCommand(ports))
    .addCommand(maintenanceCommand(ports))
    .addCommand(pauseCommand(ports))
    .addCommand(resumeCommand(ports))
    .commandsGroup("Configure PostgreSQL and the cluster")
    .addCommand(configCommand(ports))
    .addCommand(hbaCommand(ports))
    .addCommand(roleCommand(ports))
    .addCommand(databaseCommand(ports))
    .addCommand(topologyCommand(ports))
    .addCommand(memberCommand(ports))
    .addCommand(slotCommand(ports))
    .addCommand(publicationCommand(ports))
    .addCommand(subscriptionCommand(ports))
    .addCommand(specCommand(ports))
    .addCommand(applyCommand(ports, finish))
    .commandsGroup("Set up a cluster, upgrade it")
    .addCommand(doctorCommand(ports))
    .addCommand(runCommand(ports, finish))
    .addCommand(formCommand(ports))
    .addCommand(joinCommand(ports))
    .addCommand(initCommand(ports))
    .addCommand(adoptCommand(ports))
    .addCommand(releaseCommand(ports))
    .addCommand(upgradeCommand(ports))
    .addCommand(demoCommand(ports, finish))
    .commandsGroup("Decide who may use guacamole's API")
    .addCommand(tokenCommand(ports))
    .addCommand(identityProviderCommand(ports))
    .addCommand(clientCertificateCommand(ports))
    .addCommand(certificatesCommand(ports))
    .commandsGroup("Be ready for emergencies")
    .addCommand(breakGlassCommand(ports, finish))
    .addCommand(backupCommand(ports))
    .addCommand(restoreCommand(ports))
    .addCommand(backupStateCommand(ports))
    .addCommand(recoverCommand(ports))
    .commandsGroup("Other commands")
    .helpCommand("help [command]", "show the help of a command")
    .addCommand(superviseCommand(ports, finish))
    .addCommand(versionCommand(ports));
  program.addCommand(
    new Command("completion")
      .summary("print a completion script for a shell")
      .description("Prints a script that lets a shell complete commands, options and values with TAB.")
      .addArgument(new Argument("<shell>").choices(["bash", "zsh", "fish"] as const))
      .addHelpText("after", '\nExample:\n  eval "$(guacamole completion bash)"')
      .action((shell) => ports.terminal.out(renderCompletion(shell, completionsOf(program)))),
  );
  program.addCommand(completeCommand(ports), { hidden: true });
  return settle(program, ports, () => explainWords(program, argv));
}

/** Runs one command line (without the program's name), and returns the exit code. */
export function runProgram(ports: CliPorts, argv: readonly string[]): Promise<number> {
  return runCommandLine(ports, argv, (own, finish) => createProgram(own, finish, argv));
}
