import { Command } from "@commander-js/extra-typings";
import { outputOption, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { MEMBER_CONFIG_OPTION } from "../client/member-config.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines } from "../client/render-table.ts";
import type { ReleaseResult } from "./released.ts";

/** Defines `guacamole release`. */
export function releaseCommand(ports: CliPorts) {
  return new Command("release")
    .summary("stop managing this host's PostgreSQL, and leave it as a plain server")
    .description(
      "Stops the PostgreSQL and the pooler on this host, and writes PostgreSQL's configuration to the usual files in its data directory, so that it starts without guacamole. An adopted Debian cluster gets its configuration in /etc/postgresql, and starts at boot again. Pause automatic failover, and stop guacamole on this host first. Data and replication stay as they are.",
    )
    .addOption(outputOption())
    .option(...MEMBER_CONFIG_OPTION)
    .option("--yes", "do not ask for confirmation")
    .addHelpText(
      "after",
      "\nExample:\n  guacamole pause --reason 'back to plain PostgreSQL'\n  systemctl disable --now guacamole\n  guacamole release",
    )
    .action(async ({ config, output, yes }) => {
      const released = await ports.release(config ?? null, async (ends) => {
        if (yes !== true) await confirm(ports, ends);
        ports.onChange?.();
      });
      if (!released.ok) throw new CliError(EXIT.refused, released.error);
      printResult(ports, output, released.value, renderReleased);
    });
}

async function confirm(ports: CliPorts, ends: readonly string[]): Promise<void> {
  const consequence = "A release stops PostgreSQL on this host, and guacamole then no longer manages it";
  if (!ports.terminal.isInteractive)
    throw new CliError(EXIT.usage, `${consequence}; nothing was changed`, "In a script, confirm with --yes.");
  ports.terminal.err(renderLines(["Without guacamole:", ...ends.map((each) => `  - ${each}`)]));
  const reply = await ports.readLine(`${consequence}. Release it? [y/N] `);
  if (reply?.trim().toLowerCase() !== "y") throw new CliError(EXIT.refused, "nothing was changed");
}

function renderReleased({
  isStandby,
  follows,
  startCommand,
  debianCluster,
  notes,
  ends,
  keptIn,
}: ReleaseResult): string {
  const role = isStandby
    ? `It starts as a standby${follows === null ? "; 'pg_ctl promote' makes it a primary" : ` of ${follows}`}.`
    : "It starts as a primary.";
  return renderLines([
    debianCluster === undefined
      ? `PostgreSQL is released. ${role} Start it as its system user:`
      : `PostgreSQL is Debian's cluster ${debianCluster} again. ${role} Start it as root:`,
    `  ${startCommand}`,
    ...notes,
    ...(debianCluster === undefined
      ? [
          "It needs a unit to start at boot, and its package may be removed with guacamole's: see 'Uninstall' in docs/guide/migrating.md.",
        ]
      : []),
    "Without guacamole:",
    ...ends.map((each) => `  - ${each}`),
    `guacamole's files for it are in ${keptIn}. Remove them when you do not need them.`,
  ]);
}
