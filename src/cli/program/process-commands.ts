/** Defines the commands that run a long-lived process: `run`, `supervise` and `demo`. */
import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import { MEMBER_CONFIG_OPTION } from "../client/member-config.ts";
import type { CliPorts } from "../client/ports.ts";

/** A callback that receives the exit code of the process. */
type SetExitCode = (exitCode: number) => void;

/** Defines `guacamole run`. */
export function runCommand(ports: CliPorts, finish: SetExitCode) {
  return new Command("run")
    .summary("run guacamole on this host, beside its PostgreSQL")
    .description(
      "Runs guacamole on this host until SIGTERM or SIGINT. PostgreSQL keeps running afterwards. On a new host it waits for 'guacamole form' or 'guacamole join', and does not touch PostgreSQL.",
    )
    .option(...MEMBER_CONFIG_OPTION)
    .addHelpText(
      "after",
      "\nEvery key of the file is also an environment variable: data-dir of [postgres] is GUACAMOLE_POSTGRES_DATA_DIR.\n\nExamples:\n  guacamole run --config guacamole.toml\n  GUACAMOLE_NAME=m1 GUACAMOLE_POSTGRES_DATA_DIR=/data guacamole run",
    )
    .action(async (options) => finish(await ports.run({ configPath: options.config ?? null })));
}

/** Defines `guacamole supervise`. */
export function superviseCommand(ports: CliPorts, finish: SetExitCode) {
  return new Command("supervise")
    .summary("run the supervisor, which controls PostgreSQL ('run' starts it automatically)")
    .description(
      "Runs PostgreSQL for a member, which controls it over a Unix socket. 'guacamole run' starts the supervisor automatically. It is started separately only in containers, where it runs in PostgreSQL's container.",
    )
    .requiredOption("--socket <path>", "the Unix socket to listen on")
    .requiredOption("--data-dir <dir>", "PostgreSQL's data directory")
    .option("--bin-dir <dir>", "directory of PostgreSQL's programs (default: detected automatically)")
    .option("--container", "stop PostgreSQL when this process stops (default for process 1)")
    .option(
      "--stop-seconds <number>",
      "the time limit for that stop, as in 'guacamole shutdown --seconds'",
      parseStopSeconds,
      20,
    )
    .option("--watchdog <mode>", "watchdog for a primary with a lease: off, automatic, required", "off")
    .option("--watchdog-device <path>", "the watchdog device", "/dev/watchdog")
    .option(
      "--replace",
      "replace a running supervisor of another release or settings; PostgreSQL keeps running",
    )
    .addHelpText(
      "after",
      "\nExample:\n  guacamole supervise --socket /run/guacamole/supervisor.sock --data-dir /data --container",
    )
    .action(async ({ socket, dataDir, binDir, container, stopSeconds, watchdog, watchdogDevice, replace }) =>
      finish(
        await ports.supervise({
          socketPath: socket,
          dataDir,
          binDir: binDir ?? null,
          isContainer: container === true,
          stopSeconds,
          watchdog: { mode: watchdog, device: watchdogDevice },
          isReplacement: replace === true,
        }),
      ),
    );
}

const STOP_SECONDS_MAX = 3_600;

function parseStopSeconds(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= STOP_SECONDS_MAX) return Number(text);
  throw new InvalidArgumentError(`Must be a whole number from 1 to ${STOP_SECONDS_MAX}.`);
}

/** Defines `guacamole demo`. */
export function demoCommand(ports: CliPorts, finish: SetExitCode) {
  return new Command("demo")
    .summary("try a cluster on this machine: two failures, no data loss")
    .description(
      "Starts three members in a temporary directory, writes to them, kills the primary and then a whole member, and checks every acknowledged row. It needs only PostgreSQL's programs, and removes everything at the end. With PgBouncer it first shows a switchover that no client notices.",
    )
    .option("--keep", "keep the cluster running, and print how to connect")
    .option("--plain", "plain lines instead of a live table")
    .option("--seconds <number>", "how long to write around each failure", parseSeconds, 5)
    .option("--bin-dir <dir>", "directory of PostgreSQL's programs (default: detected automatically)")
    .option(
      "--pgbouncer <program>",
      "PgBouncer 1.24 or later (default: detected automatically, if installed)",
    )
    .addHelpText("after", "\nExamples:\n  guacamole demo\n  guacamole demo --keep")
    .action(async ({ keep, plain, seconds, binDir, pgbouncer }) =>
      finish(
        await ports.demo({
          isKept: keep === true,
          isPlain: plain === true,
          seconds,
          binDir: binDir ?? null,
          pgbouncer: pgbouncer ?? null,
        }),
      ),
    );
}

function parseSeconds(text: string): number {
  const seconds = /^[0-9]{1,5}$/.test(text) ? Number(text) : 0;
  if (seconds < 1) throw new InvalidArgumentError("Must be a whole number of seconds, from 1 to 99999.");
  return seconds;
}
