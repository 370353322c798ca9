/**
 * Implements `guacamole release`, which ends guacamole's management of this host's PostgreSQL. It leaves a
 * plain server, with its configuration in the usual files.
 */

import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import type { ReleaseResult } from "../../cli/adopt/released.ts";
import { shellQuotePath } from "../../cluster/adopt/former-starts.ts";
import { directoryInCommand, quoteForWalCommand } from "../../cluster/backup/archive-setting.ts";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import { isRetentionSlot } from "../../cluster/replication/retention-slots.ts";
import type { MemberConfig, PostgresConfig } from "../../config/config.ts";
import { loadMemberConfig } from "../../config/config-file.ts";
import { wasRemoved } from "../../consensus/removal-record.ts";
import { renameDurably, writeDurably } from "../../disk/durable-file.ts";
import {
  renderReleasedConf,
  upstreamLoginFilesToCopy,
  usualConfigPaths,
} from "../../postgres/adopt/released-config.ts";
import { guardPointerFileOf, withoutGuard } from "../../postgres/adopt/start-guard.ts";
import { shellArchiveCommands } from "../../postgres/backup/shell-archive.ts";
import { inspectDataDirectory, majorOfData, unmarkDataDirectory } from "../../postgres/data-directory.ts";
import { writeDataFile } from "../../postgres/data-files.ts";
import { isFipsMode } from "../../postgres/parameters/fips-mode.ts";
import { installationOf } from "../../postgres/versions.ts";
import { storePaths } from "../../store/marker.ts";
import { inspectStore } from "../../store/recover.ts";
import { memberFilesOf } from "../../supervisor/identity/tls-files.ts";
import { readJson } from "../../supervisor/json-file.ts";
import { findLockHolder } from "../../supervisor/process/lock-holder.ts";
import { StateLock, type StatePaths, statePaths } from "../../supervisor/state-directory.ts";
import { signalProcess } from "../../system/own-processes.ts";
import { systemClock } from "../../system/system-clock.ts";
import { withDataLock } from "../data-lock.ts";
import { stopPoolerUnderLock } from "../pooler/stop-pooler.ts";
import { connectOrStartSupervisor } from "../reach-supervisor.ts";
import { whatEnds } from "./release-endings.ts";
import {
  debianPathsOf,
  formerConfigurationsOf,
  giveToDebian,
  removeStartGuards,
  saveOriginal,
  unusedPath,
  whyNotGiveToDebian,
} from "./release-former.ts";

/**
 * The limit for stopping PostgreSQL. A clean shutdown writes a checkpoint, so the limit counts from the last
 * progress.
 */
const POSTGRES_STOP_TIMEOUT = { deadlineMs: 300_000, whileAdvancing: true } as const;
const SUPERVISOR_EXIT_MS_MAX = 20_000;
const POLL_MS = 50;

type ReleasedFiles = Omit<ReleaseResult, "ends">;

/**
 * Stops PostgreSQL and releases it. It is refused while the member runs, and while another member could fail
 * over from this server. `beforeChange` is called before anything is stopped, and may throw to prevent that.
 */
export async function release(
  configPath: string | null,
  beforeChange: (ends: readonly string[]) => Promise<void>,
): Promise<Result<ReleaseResult, string>> {
  const config = loadMemberConfig(configPath, process.env);
  if (!config.ok) return err(`the configuration is not valid: ${config.error.join("; ")}`);
  const { postgres, dataDir } = config.value;
  if (postgres === null) return err("this host has no PostgreSQL, because its member is a witness");
  return withDataLock(dataDir, async () => {
    const objection = whyNotRelease(dataDir, postgres);
    if (objection !== null) return err(objection);
    const major = majorOfData(postgres.dataDir);
    const installation = installationOf(postgres.binDir, process.env["PATH"] ?? "", major);
    if (!installation.ok) return installation;
    const { binDirectory } = installation.value;
    const paths = statePaths(postgres.dataDir);
    const storedSettings = readJson(paths.settingsFile);
    if (!storedSettings.ok) return err(storedSettings.error);
    if (storedSettings.value === null)
      return err("PostgreSQL was never configured here: there is nothing to keep");
    const { settings } = storedSettings.value as { readonly settings: ManagedSettings };
    const { database } = storePaths(dataDir);
    const state = wasRemoved(database) ? null : inspectStore(database).state;
    const ends = whatEnds(config.value, state, settings, paths);
    const lock = new StateLock(paths);
    await beforeChange(ends);
    const poolerStopped = await stopPoolerUnderLock(config.value);
    if (!poolerStopped.ok) return poolerStopped;
    const stopped = await stopPostgresAndSupervisor(config.value, postgres, { binDirectory, paths, lock });
    if (!stopped.ok) return stopped;
    try {
      return ok({ ...releaseFiles(settings, paths, binDirectory), ends });
    } finally {
      lock.release();
    }
  });
}

/** Returns why the server cannot be released, or null if it can. It is checked before anything is stopped. */
function whyNotRelease(dataDir: string, { dataDir: dataDirectory }: PostgresConfig): string | null {
  const contents = inspectDataDirectory(dataDirectory, majorOfData(dataDirectory) ?? 0);
  if (contents.kind === "absent") return `there is no data in ${dataDirectory}`;
  if (contents.kind === "foreign")
    return `it is released already, or was never managed by guacamole: ${contents.detail}`;
  const paths = statePaths(dataDirectory);
  if (existsSync(paths.rewindMarkFile) || existsSync(paths.cloneMarkFile))
    return "its data is incomplete, because a rewind or a clone was interrupted: start guacamole, which completes it";
  const debianObjection = whyNotGiveToDebian(formerConfigurationsOf(paths));
  if (debianObjection !== null) return debianObjection;
  const { database } = storePaths(dataDir);
  // No cluster relies on a removed member, and its database of the cluster state is erased.
  if (wasRemoved(database)) return null;
  const { state } = inspectStore(database);
  if (state === null || state.members.length === 1 || (state.pauses ?? []).length > 0) return null;
  return "the other members would fail over from this PostgreSQL when it stops. Start guacamole, run 'guacamole pause --reason …', and stop it again";
}

/**
 * Stops PostgreSQL, and then the supervisor, which would otherwise start it again. Taking the supervisor's
 * lock proves that no supervisor remains. On success the caller holds that lock.
 */
async function stopPostgresAndSupervisor(
  config: MemberConfig,
  postgres: PostgresConfig,
  { binDirectory, paths, lock }: { binDirectory: string; paths: StatePaths; lock: StateLock },
): Promise<Result<null, string>> {
  const supervisor = await connectOrStartSupervisor(config, postgres, binDirectory);
  const stopped = await supervisor.request({ kind: "stop", mode: "fast", ...POSTGRES_STOP_TIMEOUT });
  supervisor.close();
  if (!stopped.ok) return err(`PostgreSQL does not stop: ${stopped.message}`);
  const lockHolder = findLockHolder(paths);
  if (lockHolder !== null) signalProcess(lockHolder, "SIGTERM");
  const untilMs = systemClock.nowMs() + SUPERVISOR_EXIT_MS_MAX;
  while (!lock.take()) {
    if (systemClock.nowMs() > untilMs)
      return err("the supervisor is still running in another container or service: stop it, and try again");
    await systemClock.sleep(POLL_MS);
  }
  return ok(null);
}

/**
 * Writes the plain configuration, and moves guacamole's state directory aside. The data directory's marker
 * file is removed only after the configuration is complete, so that an interrupted command can be repeated.
 */
function releaseFiles(settings: ManagedSettings, paths: StatePaths, binDirectory: string): ReleasedFiles {
  const { dataDirectory, stateDirectory } = paths;
  const refusesRevoked = existsSync(paths.revocationsFile);
  const former = formerConfigurationsOf(paths);
  const hasOwnTls = existsSync(paths.ownTlsFile);
  const defaultPaths = usualConfigPaths(
    dataDirectory,
    majorOfData(dataDirectory) ?? 0,
    refusesRevoked,
    hasOwnTls,
  );
  const configPaths = former.debian === null ? defaultPaths : debianPathsOf(defaultPaths, former.debian);
  const copies = (["hbaFile", "identFile", "caFile", "certificateFile", "keyFile"] as const).map(
    (file) => [paths[file], configPaths[file]] as const,
  );
  if (configPaths.revocationsFile !== null) copies.push([paths.revocationsFile, configPaths.revocationsFile]);
  copies.push(...upstreamLoginFilesToCopy(settings, memberFilesOf(paths, hasOwnTls), configPaths));
  for (const [from, to] of copies) {
    saveOriginal(to);
    const contents = readFileSync(from, "utf8").replace(/^# Written by guacamole\..*\n/, "");
    // PostgreSQL refuses a key or a password file that the group may read.
    if (/\.(key|pgpass)$/.test(to)) writeDurably(to, contents);
    else writeDataFile(to, contents, to);
  }
  const text = renderReleasedConf(
    withoutGuacamoleProgram(settings),
    baseSettingsOf(paths, defaultPaths.configFile),
    { ...configPaths, isFipsMode: isFipsMode(process.env) },
  );
  saveOriginal(defaultPaths.configFile);
  if (former.debian === null) writeDataFile(defaultPaths.configFile, text, defaultPaths.configFile);
  const debian = former.debian === null ? null : giveToDebian(paths, former.debian, text);
  const notes = [...(debian?.notes ?? []), ...removeStartGuards(paths, former)];
  rmSync(guardPointerFileOf(dataDirectory), { force: true });
  dropRetentionSlots(dataDirectory);
  unmarkDataDirectory(dataDirectory);
  const keptIn = unusedPath(`${stateDirectory}.released`);
  renameDurably(stateDirectory, keptIn);
  const { upstream } = settings;
  const isStandby = existsSync(join(dataDirectory, "standby.signal"));
  const pgCtlCommand = [join(binDirectory, "pg_ctl"), "-D", dataDirectory, "-l", `${dataDirectory}.log`];
  return {
    dataDirectory,
    follows: isStandby && upstream !== null ? `${upstream.host}:${upstream.port}` : null,
    isStandby,
    startCommand: debian?.startCommand ?? [...pgCtlCommand, "start"].map(shellQuotePath).join(" "),
    ...(debian === null ? {} : { debianCluster: debian.cluster }),
    notes,
    keptIn,
  };
}

/**
 * Replaces guacamole's own program in `archive_command` and `restore_command` with shell commands, because
 * the executable may be uninstalled after the release.
 */
function withoutGuacamoleProgram(settings: ManagedSettings): ManagedSettings {
  const parameters = { ...settings.parameters };
  for (const name of ["archive_command", "restore_command"] as const) {
    const directory = directoryInCommand(parameters[name] ?? "");
    if (directory !== null) parameters[name] = shellArchiveCommands(quoteForWalCommand(directory))[name];
  }
  return { ...settings, parameters };
}

/**
 * Drops the slots that retain WAL for other members, because nothing would advance them after the release.
 * PostgreSQL is stopped, and at its next start it removes the slots whose directories end in `.tmp`.
 */
function dropRetentionSlots(dataDirectory: string): void {
  const slots = join(dataDirectory, "pg_replslot");
  for (const name of readdirSync(slots))
    if (isRetentionSlot(name) && !name.endsWith(".tmp"))
      renameDurably(join(slots, name), join(slots, `${name}.tmp`));
}

/**
 * Returns the settings of the data directory's own `postgresql.conf`. They are saved in the state directory
 * first, because an interrupted release may already have replaced that file.
 */
function baseSettingsOf({ stateDirectory }: StatePaths, baseFile: string): string {
  const savedFile = join(stateDirectory, "base-at-release.conf");
  if (!existsSync(savedFile))
    writeDurably(savedFile, existsSync(baseFile) ? withoutGuard(readFileSync(baseFile, "utf8")) : "");
  return readFileSync(savedFile, "utf8");
}
