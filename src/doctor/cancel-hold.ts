/** Has this host's PostgreSQL load the module that holds cancel requests, for `guacamole doctor`. */
import { rmdirSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../base/message-of.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import type { PostgresConfig } from "../config/config.ts";
import { createOwnedDirectory } from "../disk/owned-file.ts";
import { majorOfData } from "../postgres/data-directory.ts";
import { HOLD_CANCEL_FILE, holdCancelArguments } from "../postgres/failover/hold-cancel.ts";
import { failureMessagesOf } from "../postgres/parameters/validate-config.ts";
import type { Installation } from "../postgres/versions.ts";
import { nearestExisting } from "../supervisor/parameters/machine.ts";
import { statePaths } from "../supervisor/state-directory.ts";
import { runProgram, SHORT_PROGRAM_MS_MAX } from "../system/program.ts";
import { asSystemUser, runAsUser, systemUser } from "../system/system-user.ts";

export async function examineCancelHold(
  postgres: PostgresConfig,
  installation: Installation,
): Promise<HostFinding> {
  const subject = "query timeouts";
  const what = "the module that holds cancel requests";
  try {
    const problem = await whyNotLoadable(postgres, installation);
    if (problem === null) return { subject, state: "good", detail: `PostgreSQL loads ${what}`, hint: null };
    const hint = `PostgreSQL runs without it. A query timeout can then make a commit report success before a standby has it, and a failover can lose that commit. The module needs a standard build of a tested major version, and neither noexec nor SELinux may forbid code in ${statePaths(postgres.dataDir).stateDirectory}.`;
    return { subject, state: "doubtful", detail: `PostgreSQL cannot load ${what}: ${problem}`, hint };
  } catch (error) {
    const detail = `${what} could not be tried: ${messageOf(error)}`;
    return { subject, state: "doubtful", detail, hint: null };
  }
}

/**
 * Tries the module in a temporary directory on the supervisor's file system. Unlike in `tryHoldCancel`, programs of
 * PostgreSQL's user handle all files, because `doctor` may run as root, and that user could redirect it with links.
 * @throws {Error} if the trial cannot be prepared.
 */
async function whyNotLoadable(
  { dataDir, user }: PostgresConfig,
  { binDirectory, major }: Installation,
): Promise<string | null> {
  const deadlineMs = SHORT_PROGRAM_MS_MAX;
  const run = async (command: readonly string[], input = "") => {
    const result = await runAsUser(user, { command, input, deadlineMs });
    if (!result.ok) throw new Error(result.error);
  };
  const { HOLD_CANCEL_MODULE } = await import("../postgres/failover/hold-cancel-bytes.ts");
  const { stateDirectory, holdCancelFile } = statePaths(dataDir);
  const directory = join(nearestExisting(stateDirectory), `guacamole-doctor-${crypto.randomUUID()}`);
  const [file, data] = [join(directory, HOLD_CANCEL_FILE), join(directory, "data")];
  const trial = asSystemUser(user, [
    join(binDirectory, "postgres"),
    ...["-D", data, "-c", "config_file=/dev/null", "-c", `data_directory=${data}`, "-c", "lc_messages=C"],
    ...[...holdCancelArguments(file, ""), "-C", "shared_memory_size"],
  ]);
  if (!trial.ok) throw new Error(trial.error);
  createOwnedDirectory(directory, process.getuid?.() === 0 ? systemUser(user) : null, 0o700);
  try {
    await run(["sh", "-c", 'base64 -d >"$0"', file], HOLD_CANCEL_MODULE);
    // PostgreSQL loads libraries only after it has read a control file, and only `initdb` makes the first one.
    await run(
      majorOfData(dataDir) === major
        ? ["sh", "-c", COPY_CONTROL_FILE, dataDir, data]
        : [join(binDirectory, "initdb"), "--no-sync", "--no-locale", "--auth=reject", "-D", data],
    );
    const result = await runProgram({ command: trial.value, deadlineMs });
    if (result.ok) return null;
    if (result.error.hasTimedOut) throw new Error(result.error.message);
    return (failureMessagesOf(result.error.stderr) || result.error.message).replaceAll(file, holdCancelFile);
  } finally {
    await run(["rm", "-rf", "--", file, data]);
    rmdirSync(directory);
  }
}

const COPY_CONTROL_FILE =
  'mkdir -m 700 "$1" "$1/global" && cp "$0/PG_VERSION" "$1" && cp "$0/global/pg_control" "$1/global"';
