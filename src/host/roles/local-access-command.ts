/**
 * Implements `guacamole break-glass local`, which gives superuser access to this host's PostgreSQL without
 * asking any member. The access is refused unless it can first be recorded on disk.
 */

import { messageOf } from "../../base/message-of.ts";
import { EXIT } from "../../cli/client/exit-code.ts";
import type { LocalAccessOptions } from "../../cli/client/ports.ts";
import type { LocalBreakGlassRecord } from "../../cluster/roles/local-access.ts";
import type { MemberConfig, PostgresConfig } from "../../config/config.ts";
import { loadMemberConfig } from "../../config/config-file.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import { Probe } from "../../postgres/probe.ts";
import { psqlIn } from "../../postgres/psql.ts";
import { installationOf } from "../../postgres/versions.ts";
import { writeLocalAccessRecord } from "../../supervisor/roles/local-access-records.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import { statePaths } from "../../supervisor/state-directory.ts";
import { runAtTerminal } from "../../system/program.ts";
import { systemClock } from "../../system/system-clock.ts";
import { newId } from "../../system/system-random.ts";
import { ownUser } from "../../system/system-user.ts";
import { currentSocketOf } from "../members/listen-locations.ts";
import { connectOrStartSupervisor } from "../reach-supervisor.ts";
import { EXIT_FAILED, EXIT_USAGE, fail } from "../this-process.ts";

const PROBE_DEADLINE_MS = 2_000;
/** How long a PostgreSQL that this command has started may take until it accepts connections. */
const STARTUP_WAIT_MS_MAX = 60_000;
const POLL_MS = 100;

/**
 * Runs `psql` as the superuser, and records the start and the end of the access.
 * @returns the exit code of `psql`, or an exit code for the reason why `psql` was not run.
 */
export async function runLocalBreakGlass(options: LocalAccessOptions): Promise<number> {
  const config = loadMemberConfig(options.configPath, process.env);
  if (!config.ok) return fail(`the configuration is not valid:\n  ${config.error.join("\n  ")}`, EXIT_USAGE);
  const { postgres } = config.value;
  if (postgres === null)
    return fail("this host has no PostgreSQL, because its member is a witness", EXIT.refused);
  const { uid, username } = ownUser();
  if (uid !== 0 && username !== postgres.user) {
    const command = `sudo -u ${postgres.user} guacamole break-glass local …`;
    return fail(`run it as root or as PostgreSQL's system user: ${command}`, EXIT.refused);
  }
  const installation = installationOf(
    postgres.binDir,
    process.env["PATH"] ?? "",
    majorOfData(postgres.dataDir),
  );
  if (!installation.ok) return fail(installation.error, EXIT_USAGE);
  const { binDirectory } = installation.value;
  const directory = statePaths(postgres.dataDir).localAccessDirectory;
  const openingRecord = openingRecordOf(options, username);
  try {
    writeLocalAccessRecord(directory, openingRecord);
  } catch (error) {
    return fail(
      `the access cannot be recorded in ${directory}, so it is refused: ${String(error)}`,
      EXIT_FAILED,
    );
  }
  let exitCode: number = EXIT.refused;
  try {
    const problem = await ensurePostgresReady(config.value, postgres, binDirectory, options.mayStart);
    if (problem !== null) return fail(problem, EXIT.refused);
    exitCode = await runPsql(binDirectory, postgres, openingRecord, options.arguments);
    return exitCode;
  } finally {
    const { session } = openingRecord;
    writeLocalAccessRecord(directory, {
      ...openingRecord,
      id: `${session}-closed`,
      what: "closed",
      atMs: systemClock.wallMs(),
      exitCode,
    });
  }
}

function openingRecordOf({ reason, who }: LocalAccessOptions, username: string): LocalBreakGlassRecord {
  const session = newId();
  const sudoer = process.env["SUDO_USER"];
  const systemUser = sudoer === undefined ? username : `${username} (sudo: ${sudoer})`;
  return {
    id: `${session}-opened`,
    session,
    what: "opened",
    who: who ?? sudoer ?? username,
    systemUser,
    reason,
    atMs: systemClock.wallMs(),
    exitCode: null,
  };
}

/**
 * Checks that PostgreSQL accepts the superuser's connections, and starts it first if that is needed and
 * allowed. Returns null on success, and otherwise a message with the reason and the remedy.
 */
async function ensurePostgresReady(
  config: MemberConfig,
  postgres: PostgresConfig,
  binDirectory: string,
  mayStart: boolean,
): Promise<string | null> {
  const probeOnce = async () => {
    const probe = new Probe({ ...currentSocketOf(postgres), clock: systemClock });
    return probe.readStatus(PROBE_DEADLINE_MS).finally(() => probe.close());
  };
  try {
    const firstResult = await probeOnce();
    if (firstResult.kind === "primary" || firstResult.kind === "standby") return null;
    if (!mayStart)
      return `PostgreSQL accepts no connections (${firstResult.detail}); --start starts it as a read-only standby`;
    await startAsStandby(config, postgres, binDirectory);
    const untilMs = systemClock.nowMs() + STARTUP_WAIT_MS_MAX;
    let lastDetail = firstResult.detail;
    while (systemClock.nowMs() < untilMs) {
      const result = await probeOnce();
      if (result.kind === "primary" || result.kind === "standby") return null;
      lastDetail = result.detail;
      await systemClock.sleep(POLL_MS);
    }
    return `PostgreSQL was started, but accepts no connections (${lastDetail}): see ${statePaths(postgres.dataDir).postgresLogFile}`;
  } catch (error) {
    return messageOf(error);
  }
}

/**
 * Starts PostgreSQL through the supervisor, which is the only process that may start it. It always starts as
 * a standby, because another host may be the primary, and this command cannot know that.
 */
async function startAsStandby(
  config: MemberConfig,
  postgres: PostgresConfig,
  binDirectory: string,
): Promise<void> {
  const client = await connectOrStartSupervisor(config, postgres, binDirectory);
  try {
    const report = await ask(client, { kind: "look", isPatient: true });
    const { newestEpoch } = report.look.promises;
    const started = await client.request({ kind: "start", epoch: newestEpoch });
    if (!started.ok) throw new Error(`PostgreSQL cannot be started: ${started.message}`);
  } finally {
    client.close();
  }
}

/**
 * Runs `psql` at the terminal. PostgreSQL logs the session's statements, with the person's name in
 * `application_name`.
 */
async function runPsql(
  binDirectory: string,
  postgres: PostgresConfig,
  { who }: LocalBreakGlassRecord,
  parameters: readonly string[],
): Promise<number> {
  const { socketDirectory, port } = currentSocketOf(postgres);
  const exited = runAtTerminal([psqlIn(binDirectory), ...parameters], {
    ...process.env,
    PGHOST: socketDirectory,
    PGPORT: String(port),
    PGUSER: "postgres",
    PGDATABASE: process.env["PGDATABASE"] ?? "postgres",
    PGAPPNAME: `break-glass ${who}`.slice(0, 63),
    // A primary that is cut off from the cluster makes new sessions read-only by default, so this session
    // overrides that default.
    PGOPTIONS: "-c log_statement=all -c default_transaction_read_only=off",
  });
  // Ctrl-C and the hangup of the terminal are meant for `psql`. This process must survive them, so that it
  // can record the end of the access.
  process.on("SIGHUP", () => undefined);
  return exited;
}
