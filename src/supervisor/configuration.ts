/**
 * Writes PostgreSQL's configuration files and TLS files from the settings that the member sends, and reverts
 * manual changes to them.
 *
 * The files must never let the server receive WAL of an epoch (one primary's term of office) that this member
 * has pledged, in a record on disk, to reject. So they are rendered from the *effective* settings, which lack
 * every WAL source once the settings' epoch is pledged. The WAL receiver's key is removed at a pledge too.
 */

import {
  existsSync,
  lstatSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { rename, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { EPOCH_ZERO, type Epoch } from "../base/ids.ts";
import { isSameJson } from "../base/json-hash.ts";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import type { CustomTlsInUse } from "../cluster/identity/custom-tls.ts";
import {
  type AccessLines,
  type ManagedSettings,
  type Upstream,
  withoutWalSources,
} from "../cluster/managed-settings.ts";
import type { AccessStatus, ConfigDrift } from "../cluster/observation.ts";
import { isOn } from "../cluster/parameters/check-parameters.ts";
import type { Parameters } from "../cluster/parameters/parameters.ts";
import type { LibraryAnswer } from "../cluster/parameters/server-settings.ts";
import { defaultHidingRule } from "../cluster/spec/secrets.ts";
import { CUT_OFF_PARAMETER, READ_ONLY_PARAMETER } from "../cluster/status/read-only.ts";
import { writeDurably, writeThenSync } from "../disk/durable-file.ts";
import { UNCONFIGURED_SETTINGS } from "../postgres/adopt/planned-settings.ts";
import type { ReplicationConnection } from "../postgres/conninfo.ts";
import {
  clearForbiddenModeBits,
  hasForbiddenModeBits,
  hasRecoverySignal,
} from "../postgres/data-directory.ts";
import { shouldUseSyncfs } from "../postgres/file-system-sync.ts";
import { renderHba, renderIdent } from "../postgres/hba/render-hba.ts";
import { testMajorVersion } from "../postgres/major-upgrade/try-major.ts";
import { LIBRARIES_DEADLINE_MS, lookUpExtensionParameters } from "../postgres/parameters/ask-libraries.ts";
import {
  AutoConfWatch,
  removeFromAutoConf,
  valueInAutoConf,
  valueInFile,
} from "../postgres/parameters/auto-conf.ts";
import { isFipsMode } from "../postgres/parameters/fips-mode.ts";
import {
  type ConfigPaths,
  forbiddenInAutoConf,
  hashSettings,
  renderCommandLine,
  renderPostgresqlConf,
} from "../postgres/parameters/render-config.ts";
import { testConfiguration, testOnUnconfiguredHost } from "../postgres/parameters/validate-config.ts";
import { createDecoyLibrary, LIBRARY_PATH } from "../postgres/replication/hold-workers.ts";
import type { Installation } from "../postgres/versions.ts";
import { StartGuardManager } from "./former-service/start-guard-manager.ts";
import type { AccessRules } from "./hba/access-rules.ts";
import { TlsFiles } from "./identity/tls-files.ts";
import { readJson, readJsonOrWarn } from "./json-file.ts";
import { ManagedFiles } from "./managed-files.ts";
import { BaseFile } from "./parameters/base-file.ts";
import { fallbackParametersOf } from "./parameters/fallback-parameters.ts";
import {
  effectiveSettings,
  hasRuleSinceStart,
  mayUseSettingsBeforeFsync,
  type RuleRecord,
  ruleRecordOf,
} from "./safety/fencing-state.ts";
import type { FencingStore } from "./safety/fencing-store.ts";
import { SourceLogins, withoutPassword } from "./site/source-logins.ts";
import type { SupervisorReport, SupervisorRequest } from "./socket/protocol.ts";
import { RequestRefused, unavailable } from "./socket/refused.ts";
import type { StatePaths } from "./state-directory.ts";

/**
 * The last settings that `configure` received, and the epoch in which the server may replicate from the
 * upstream that they name.
 */
interface StoredSettings extends RuleRecord {
  readonly epoch: Epoch;
}

/** The result of a successful test of parameters. */
interface ParameterTestResult {
  readonly libraries?: LibraryAnswer;
}

export interface ConfigurationOptions {
  readonly paths: StatePaths;
  readonly fencing: FencingStore;
  readonly access: AccessRules;
  /** Returns the `pg_hba.conf` lines for break-glass access, which come before the rules for applications. */
  readonly breakGlassRules: () => readonly string[];
  /** PostgreSQL's major version. */
  readonly major: () => number;
  readonly binDirectory: () => string;
  /** Makes PostgreSQL reload its configuration files, if it is running. */
  readonly reload: () => void;
  readonly isServerRunning: () => boolean;
  /**
   * Returns whether old WAL files are retained as hard links, in which case PostgreSQL must not recycle them.
   */
  readonly keepsOldWal: () => boolean;
  readonly superuserSystemUsers: readonly string[];
  /** Called when somebody has changed a setting or a configuration file by hand. */
  readonly onDrift: (drift: ConfigDrift) => void;
  readonly log: Log;
}

/**
 * PostgreSQL's configuration files and TLS files, which are derived from the member's settings and its
 * pledges.
 */
export class Configuration {
  readonly startGuard: StartGuardManager;
  readonly baseFile: BaseFile;
  readonly logins: SourceLogins;
  readonly #options: ConfigurationOptions;
  readonly #paths: StatePaths;
  readonly #fencing: FencingStore;
  readonly #autoConf = new AutoConfWatch();
  #reportedToleratedNames = "";
  readonly #revertedParameters = new Set<string>();
  readonly #files = new ManagedFiles();
  readonly #tls: TlsFiles;
  readonly #rewrittenFiles = new Set<string>();
  #storedSettings: StoredSettings | null;
  /** True if the files contain all of the latest settings. A full disk may have prevented that. */
  #isWritten = false;
  /**
   * The parameters of the last successful start, while they replace the desired ones in the files because a
   * start with those has failed.
   */
  #fallback: { readonly parameters: Parameters } | null = null;
  /** The rules for applications that were last written to `pg_hba.conf`. Undefined if none were. */
  #writtenRules: AccessLines | null | undefined;
  #isWrittenClosed = false;
  #prefersSyncfs = false;
  readonly #isFipsMode = isFipsMode(process.env);
  /** The last test of parameters in the queue. Tests run one at a time. */
  #testQueue: Promise<unknown> = Promise.resolve();

  constructor(options: ConfigurationOptions) {
    this.#options = options;
    this.#paths = options.paths;
    this.#fencing = options.fencing;
    this.baseFile = new BaseFile({ ...options, onChange: () => this.#onBaseFileChanged() });
    this.startGuard = new StartGuardManager(options.paths, options.log, () => void this.baseFile.check());
    this.logins = new SourceLogins(options.paths.stateDirectory);
    this.#tls = new TlsFiles(options.paths, options.log);
    const consequence = "PostgreSQL has to be configured again";
    // guacamole writes this file atomically. If another release wrote it, the next `configure` replaces it.
    const read = readJsonOrWarn<StoredSettings>(options.paths.settingsFile, options.log, consequence);
    this.#storedSettings =
      read === null ? null : { ...read, settings: this.logins.withPassword(read.settings, read.epoch) };
  }

  /**
   * Installs the certificates, and rewrites the configuration if they require that.
   * @returns whether anything has changed.
   */
  installCertificates(request: SupervisorRequest<"install-certificates">): boolean {
    const changed = this.#tls.install(request);
    if (changed === "configuration" && this.effective === null) this.#tls.applyCustomTls(false);
    if (changed === "configuration") this.apply();
    return changed !== "nothing";
  }

  /**
   * The fields of `SupervisorReport` on TLS: whether there is a revocation list, and which of the user's own
   * certificates are in use.
   */
  get tls(): Pick<SupervisorReport, "refusesRevoked" | "ownTls"> {
    return { refusesRevoked: this.#tls.refusesRevoked, ownTls: this.#tls.inUse };
  }

  /**
   * The user's own certificates that would be in use if the rules in `pg_hba.conf` asked members for their
   * password.
   */
  get offeredTls(): CustomTlsInUse {
    return this.#tls.offered;
  }

  requireCertificates(): void {
    const missing = [this.#paths.caFile, this.#paths.certificateFile, this.#paths.keyFile].filter(
      (file) => !existsSync(file),
    );
    if (missing.length === 0) return;
    throw unavailable(`certificates are not installed yet: ${missing.join(", ")} missing`);
  }

  /**
   * Erases passwords and keys from the stored settings and the files, after the member was removed. The
   * remaining settings start a server that replicates from nobody and archives nothing.
   */
  eraseSecrets(fromFiles: readonly string[]): void {
    for (const path of [this.#paths.startedFile, this.#paths.trialDirectory])
      rmSync(path, { recursive: true, force: true });
    this.#fallback = null;
    if (this.#storedSettings === null) return;
    const { access: _, parameters = {}, ...settings } = withoutWalSources(this.#storedSettings.settings);
    const { inForce } = this.#options.access;
    const nonSecretParameters = Object.entries(parameters).filter(
      ([name]) => !defaultHidingRule({ fromFiles })(name),
    );
    this.store(
      {
        ...settings,
        ...(inForce !== null && { access: inForce }),
        parameters: { ...Object.fromEntries(nonSecretParameters), archive_mode: "off" },
      },
      this.#storedSettings.epoch,
    );
  }

  /** Stores the settings of an epoch, and writes the files. `HostFence` decides whether they are allowed. */
  store(settings: ManagedSettings, epoch: Epoch): void {
    this.#isWritten = false;
    // Once a former primary has started as a standby, only these settings show that it must stay closed.
    const isSyncedLater =
      settings.isClosed !== true &&
      mayUseSettingsBeforeFsync(this.#fencing.current, this.#storedSettings?.epoch, epoch);
    const record = ruleRecordOf(this.#storedSettings, settings, this.#options.isServerRunning());
    this.#storedSettings = { ...record, epoch };
    const stored: StoredSettings = { ...record, settings: withoutPassword(settings), epoch };
    const [file, text] = [this.#paths.settingsFile, `${JSON.stringify(stored)}\n`];
    if (!isSyncedLater) writeDurably(file, text);
    else
      writeThenSync(file, text).catch((error: unknown) =>
        this.#options.log.warn("supervisor.file.not-synced", { file, why: messageOf(error) }),
      );
    this.apply();
  }

  /**
   * The stored settings, without their WAL sources if this member has pledged to accept no more WAL of their
   * epoch. Null if there are no settings yet.
   */
  get effective(): ManagedSettings | null {
    if (this.#storedSettings === null) return null;
    const { settings, epoch } = this.#storedSettings;
    return effectiveSettings(this.#fencing.current, settings, epoch);
  }

  /** Whether the server has had `synchronous_standby_names` ever since its start. */
  get hasRuleSinceStart(): boolean {
    return hasRuleSinceStart(this.#storedSettings);
  }

  /**
   * Removes the keys with which the server could receive WAL of a pledged epoch. This needs no free disk
   * space.
   */
  removePledgedUpstreamKeys(): void {
    const settings = this.effective;
    if (settings !== null) this.#updateUpstreamKeys(settings);
  }

  /** The desired parameters as JSON text, for comparisons. */
  get desiredParametersJson(): string {
    return JSON.stringify(this.effective?.parameters ?? {});
  }

  /**
   * Records that PostgreSQL has started with the desired parameters, so that a later start can fall back to
   * them.
   */
  recordSuccessfulStart(): void {
    const { startedFile } = this.#paths;
    const parametersText = this.desiredParametersJson;
    if (!existsSync(startedFile) || readFileSync(startedFile, "utf8") !== parametersText)
      writeDurably(startedFile, parametersText);
  }

  /**
   * Writes the parameters of the last successful start into the files. Returns false if there was no such
   * start, or if its parameters are the desired ones.
   */
  useLastStartedParameters(): boolean {
    const parameters = this.#readLastStartedParameters();
    if (parameters === null || JSON.stringify(parameters) === this.desiredParametersJson) return false;
    this.#fallback = { parameters: fallbackParametersOf(parameters, this.effective?.parameters ?? {}) };
    this.apply();
    return true;
  }

  /**
   * Returns the parameters of the last successful start. Returns null if PostgreSQL has never started, or if
   * the file was lost, which is treated the same.
   */
  #readLastStartedParameters(): Parameters | null {
    const read = readJson(this.#paths.startedFile);
    return read.ok ? (read.value as Parameters | null) : null;
  }

  restoreDesiredParameters(): void {
    this.#fallback = null;
    this.apply();
  }

  /**
   * The settings that belong in the files at the moment: the effective settings, with the fallback parameters
   * during a fallback.
   */
  get settingsForFiles(): ManagedSettings | null {
    const settings = this.effective;
    return settings === null ? null : { ...settings, ...this.#fallback };
  }

  /**
   * Decides whether PostgreSQL's default sync method for this data is `syncfs`. Call it before a start or a
   * rewind, and call `apply` afterwards.
   * @returns true for `syncfs`.
   */
  async chooseSyncMethod(): Promise<boolean> {
    this.#prefersSyncfs = await shouldUseSyncfs(this.#paths.dataDirectory).catch((error: unknown) => {
      this.#options.log.info("supervisor.sync.by-file", { why: messageOf(error) });
      return false;
    });
    return this.#prefersSyncfs;
  }

  /** Writes the files again, if there are settings. PostgreSQL reads them at the next reload or start. */
  apply(): void {
    const settings = this.settingsForFiles;
    if (settings === null) return;
    this.#isWritten = false;
    // PostgreSQL refuses a key file that others may read, and volumes are mounted with such modes.
    for (const file of this.#tls.secretFiles) clearForbiddenModeBits(file, 0o077);
    this.#updateUpstreamKeys(settings);
    // The user's own CAs may be trusted only while no rule admits a member by its certificate alone. So that
    // trust is removed before the rules are written, and added only after. With passwords `pg_ident.conf`
    // lists no members, so the old rule admits nobody if PostgreSQL fails to load the new rules.
    const asksPassword = settings.asksPassword === true;
    if (!asksPassword) this.#tls.applyCustomTls(false);
    this.#writeAccessFiles(settings);
    if (asksPassword) this.#tls.applyCustomTls(true);
    const configPaths = this.#configPaths();
    // The configuration includes these files, and every PostgreSQL process would log a missing one at each
    // reload.
    for (const file of [
      this.#paths.keptWalFile,
      this.#paths.walBuffersFile,
      this.#paths.reservedConnectionsFile,
    ])
      if (!existsSync(file)) writeFileSync(file, "", { mode: 0o600 });
    if (settings.holdsWorkers === true) createDecoyLibrary(configPaths.configFile);
    this.#writeManagedFile(this.#paths.configFile, renderPostgresqlConf(settings, configPaths));
    this.#isWritten = true;
    // `postgresql.auto.conf` is not cleaned in a restored backup that is yet to be recovered, because it
    // contains the recovery target.
    if (!existsSync(this.#paths.dataDirectory) || hasRecoverySignal(this.#paths.dataDirectory)) return;
    this.startGuard.ensure();
    const overriddenNames = removeFromAutoConf(this.#paths.dataDirectory, this.#enforcedParameters(settings));
    for (const name of overriddenNames) this.#revertedParameters.add(name);
    if (overriddenNames.length === 0) return;
    this.#options.log.warn("supervisor.alter-system.undone", { names: overriddenNames.join(", ") });
    this.#options.onDrift({ place: "alter-system", names: overriddenNames, isLeft: false });
  }

  /**
   * Rewrites `pg_hba.conf` and `pg_ident.conf` and reloads them, after the rules in force have changed. It does
   * not touch the data directory, which a job may be replacing.
   */
  installAccessRules(): void {
    const settings = this.settingsForFiles;
    // Files that are not completely written have no hash, so the member sends its settings again.
    if (settings === null || !this.#isWritten) return;
    this.#isWritten = false;
    this.#writeAccessFiles(settings);
    this.#isWritten = true;
    this.#options.reload();
  }

  #writeAccessFiles({ asksPassword, memberIds, isClosed }: ManagedSettings): void {
    const { superuserSystemUsers, access } = this.#options;
    this.#writeManagedFile(this.#paths.hbaFile, this.#renderHba());
    this.#writeManagedFile(
      this.#paths.identFile,
      renderIdent(superuserSystemUsers, asksPassword === true ? [] : memberIds, access.inForce),
    );
    this.#writtenRules = access.inForce;
    this.#isWrittenClosed = isClosed === true;
  }

  /** Whether the server is to admit no application, or a full disk has kept it from being opened. */
  get isClosed(): boolean {
    return this.effective?.isClosed === true || this.#isWrittenClosed;
  }

  /** The state of the rules for applications. Rules that a full disk has kept out of the file are not in force. */
  get accessStatus(): AccessStatus {
    const { status, inForce } = this.#options.access;
    if (this.#writtenRules === undefined || isSameJson(this.#writtenRules, inForce)) return status;
    const problem = "the new pg_hba.conf rules could not be written yet, so the old ones stay in effect";
    return { ...status, revision: this.#writtenRules?.revision ?? null, problem };
  }

  /**
   * Rewrites guacamole's `postgresql.conf` and reloads it, after the base file has changed. It does not touch
   * the data directory, which a job may be replacing.
   */
  #onBaseFileChanged(): void {
    const settings = this.settingsForFiles;
    if (settings === null) return;
    this.#writeManagedFile(this.#paths.configFile, renderPostgresqlConf(settings, this.#configPaths()));
    this.#options.reload();
  }

  #writeManagedFile(file: string, text: string): void {
    if (!this.#files.write(file, text)) return;
    const name = basename(file);
    this.#rewrittenFiles.add(name);
    this.#options.log.warn("supervisor.file.rewritten", { file, why: "it had been changed manually" });
    this.#options.onDrift({ place: "file", names: [name], isLeft: false });
  }

  /**
   * Reports the managed parameters that ALTER SYSTEM overrides, if the settings tolerate that. It reports
   * again whenever the list changes.
   */
  reportToleratedOverrides(): void {
    const settings = this.effective;
    const names = new Set(
      settings?.toleratesAlterSystem === true ? Object.keys(settings.parameters ?? {}) : [],
    );
    const overriddenNames = names.size === 0 ? [] : this.#autoConf.find(this.#paths.dataDirectory, names);
    if (overriddenNames.join() === this.#reportedToleratedNames) return;
    this.#reportedToleratedNames = overriddenNames.join();
    if (overriddenNames.length === 0) return;
    this.#options.log.warn("supervisor.alter-system.left", { names: overriddenNames.join(", ") });
    this.#options.onDrift({ place: "alter-system", names: overriddenNames, isLeft: true });
  }

  /**
   * Writes only `pg_hba.conf`, and does so asynchronously, because the disk may hang. It does nothing if
   * there are no settings yet.
   */
  async writeHbaFile(): Promise<void> {
    if (this.effective === null) return;
    const { hbaFile } = this.#paths;
    let written: string | null = null;
    // The loop repeats if the rules have changed during the write, because this write may then have replaced
    // a newer one.
    while (written !== this.#renderHba()) {
      written = this.#renderHba();
      this.#files.expectWrite(hbaFile, written);
      await writeFile(`${hbaFile}.rules`, written, { mode: 0o600 });
      await rename(`${hbaFile}.rules`, hbaFile);
      this.#files.recordWritten(hbaFile, written);
    }
  }

  #renderHba(): string {
    return renderHba(
      this.#options.access.inForce,
      this.#options.breakGlassRules(),
      this.effective?.asksPassword,
      this.effective?.admitsPoolers,
      this.effective?.admitsLink,
      this.effective?.isClosed,
    );
  }

  /** The fields of `SupervisorReport` that describe what was changed outside guacamole. */
  get manualChanges(): Pick<
    SupervisorReport,
    "takenOut" | "rewritten" | "configProblem" | "debiansReach" | "altered"
  > {
    const { takenOut, rewritten } = this;
    const { problem } = this.baseFile;
    const { debiansReach } = this.startGuard;
    return {
      altered: this.#autoConf.values,
      ...(debiansReach === undefined ? {} : { debiansReach }),
      ...(problem === null ? {} : { configProblem: problem }),
      ...(takenOut.length === 0 ? {} : { takenOut }),
      ...(rewritten.length === 0 ? {} : { rewritten }),
    };
  }

  /**
   * The parameters that ALTER SYSTEM had set, and that were removed from `postgresql.auto.conf` since this
   * process started.
   */
  get takenOut(): readonly string[] {
    return [...this.#revertedParameters].sort();
  }

  /**
   * The names of guacamole's files that somebody had edited, and that were rewritten since this process
   * started.
   */
  get rewritten(): readonly string[] {
    return [...this.#rewrittenFiles].sort();
  }

  /**
   * The hash of the settings in PostgreSQL's files. Null if there are no settings, if they are not completely
   * written, or if ALTER SYSTEM or a manual edit has changed them.
   */
  get hash(): string | null {
    const settings = this.effective;
    const isUpToDate = this.#isWritten && !this.#files.areEdited;
    if (settings === null || !isUpToDate) return null;
    // The modes of the keys also matter while the server runs, because its WAL receiver reads the key at each
    // connection.
    if (this.#tls.secretFiles.some((file) => hasForbiddenModeBits(file, 0o077))) return null;
    const hasNoOverrides =
      this.#autoConf.find(this.#paths.dataDirectory, this.#enforcedParameters(settings)).length === 0;
    return hasNoOverrides ? hashSettings(settings) : null;
  }

  /**
   * Returns the parameters that ALTER SYSTEM must not override. While an isolated primary makes itself
   * read-only, a user's `default_transaction_read_only = on` from ALTER SYSTEM is exempt, because the user's
   * read-only period must outlast the isolation.
   */
  #enforcedParameters(settings: ManagedSettings): ReadonlySet<string> {
    const enforced = forbiddenInAutoConf(settings, this.#configPaths());
    if (settings.parameters?.[CUT_OFF_PARAMETER] === undefined) return enforced;
    const isReadOnlyByUser = isOn(valueInAutoConf(this.#paths.dataDirectory, READ_ONLY_PARAMETER) ?? "off");
    return isReadOnlyByUser ? enforced.difference(new Set([READ_ONLY_PARAMETER])) : enforced;
  }

  /**
   * The host and the addresses of the upstream in the effective settings, for `SupervisorReport`. Null if
   * there is no upstream.
   */
  get dialled(): Pick<Upstream, "host" | "addresses"> | null {
    const { host, addresses } = this.effective?.upstream ?? {};
    return host === undefined ? null : { host, ...(addresses && { addresses }) };
  }

  /** Returns the arguments for `postgres`. @throws {RequestRefused} if nothing was configured yet. */
  commandLine(): readonly string[] {
    const settings = this.effective;
    if (settings === null) throw unavailable("PostgreSQL is not configured yet: send `configure` first");
    return renderCommandLine(settings, this.#configPaths());
  }

  /**
   * Renders a configuration file for a server that `pg_upgrade` starts on other data, or with another major
   * version. That server has no upstream and no synchronous standbys.
   */
  renderStandalone(major: number, dataDirectory: string): string {
    const settings = this.effective;
    if (settings === null) throw unavailable("PostgreSQL is not configured yet");
    const { logical: _logical, late: _late, holdsWorkers: _holdsWorkers, ...rest } = settings;
    const standalone = { ...rest, upstream: null, synchronousStandbyNames: null };
    return renderPostgresqlConf(standalone, {
      ...this.#configPaths(),
      major,
      dataDirectory,
      baseFallbackFile: null,
    });
  }

  /**
   * Tests whether PostgreSQL would start with these parameters, and returns what its libraries then report
   * about the parameters in `names`. Only one test runs at a time.
   *
   * @throws {RequestRefused} with PostgreSQL's message if it would not start.
   */
  testParameters(
    programs: Installation,
    parameters: Parameters,
    names: readonly string[],
  ): Promise<ParameterTestResult> {
    const signal = AbortSignal.timeout(LIBRARIES_DEADLINE_MS);
    const result = this.#testQueue.then(() => this.#testParameters(programs, parameters, names, signal));
    this.#testQueue = result.catch(() => undefined);
    return result;
  }

  /** Tests parameters like `testParameters`, but for a major version of which this host has no data. */
  testParametersOnMajor({ binDirectory, major }: Installation, parameters: Parameters, signal: AbortSignal) {
    const result = this.#testQueue.then(() => {
      const settings = { ...(this.effective ?? UNCONFIGURED_SETTINGS), parameters };
      const { trialDirectory } = this.#paths;
      return testMajorVersion(
        { binDirectory, places: { ...this.#configPaths(), major }, trialDirectory, settings },
        signal,
      );
    });
    this.#testQueue = result.catch(() => undefined);
    return result;
  }

  async #testParameters(
    { binDirectory, major }: Installation,
    parameters: Parameters,
    names: readonly string[],
    signal: AbortSignal,
  ): Promise<ParameterTestResult> {
    const settings = this.effective;
    if (settings !== null && !existsSync(this.#paths.dataDirectory))
      throw unavailable("this host has no PostgreSQL data directory to test it with");
    this.requireCertificates();
    const { trialDirectory } = this.#paths;
    const configPaths = { ...this.#configPaths(), major };
    const started = this.#readLastStartedParameters();
    const test = {
      binDirectory,
      places: configPaths,
      trialDirectory,
      started,
      settings: { ...(settings ?? UNCONFIGURED_SETTINGS), parameters },
    };
    const result = await (settings === null ? testOnUnconfiguredHost(test) : testConfiguration(test));
    if (!result.ok) throw new RequestRefused("program-failed", result.error);
    if (names.length === 0) return {};
    const answer = await lookUpExtensionParameters(test, names, signal);
    if (!answer.ok) this.#options.log.warn("supervisor.libraries.unasked", { why: answer.error });
    return answer.ok ? { libraries: answer.value } : {};
  }

  /**
   * Returns how a program connects to `source`. For a server outside the cluster, the result is usable only
   * within `logins.during`.
   */
  connection(source: Upstream, applicationName: string, database: string | null): ReplicationConnection {
    const files =
      source.outside === undefined ? this.#tls.memberFiles : this.logins.programFiles(source.outside);
    return { ...source, ...files, applicationName, database };
  }

  /**
   * Creates the link through which the WAL receiver reads its key, and removes all other such links. The
   * link's name contains the epoch, and a pledge removes the link. So a WAL receiver that PostgreSQL starts a
   * moment after the pledge, with the old connection string, cannot log in.
   */
  #updateUpstreamKeys(settings: ManagedSettings): void {
    const outside = settings.upstream?.outside;
    const wantedLink = settings.upstream === null || outside !== undefined ? null : this.#upstreamKeyFile();
    for (const name of readdirSync(this.#paths.stateDirectory)) {
      const file = join(this.#paths.stateDirectory, name);
      if (/^upstream-\d+\.key$/.test(name) && file !== wantedLink) rmSync(file, { force: true });
    }
    this.logins.updateReceiverFiles(outside, this.#storedSettings?.epoch ?? EPOCH_ZERO);
    const key = basename(this.#tls.memberFiles.keyFile);
    if (wantedLink === null || linkTargetOf(wantedLink) === key) return;
    rmSync(wantedLink, { force: true });
    symlinkSync(key, wantedLink);
  }

  #upstreamKeyFile(): string {
    return join(this.#paths.stateDirectory, `upstream-${this.#storedSettings?.epoch ?? 0}.key`);
  }

  #configPaths(): ConfigPaths {
    return {
      ...this.#paths,
      baseFallbackFile: this.baseFile.fallbackFile,
      baseLibraryPath:
        this.#storedSettings?.settings.holdsWorkers === true
          ? valueInFile(this.#paths.acceptedBaseFile, LIBRARY_PATH)
          : null,
      revocationsFile: this.#tls.refusesRevoked ? this.#paths.revocationsFile : null,
      upstreamFiles:
        this.#storedSettings?.settings.upstream?.outside === undefined
          ? { ...this.#tls.memberFiles, keyFile: this.#upstreamKeyFile() }
          : this.logins.receiverFiles(this.#storedSettings.epoch),
      major: this.#options.major(),
      keepsOldWal: this.#options.keepsOldWal(),
      prefersSyncfs: this.#prefersSyncfs,
      isFipsMode: this.#isFipsMode,
      superuserSystemUsers: this.#options.superuserSystemUsers,
    };
  }
}

/** Returns the target of a symbolic link, or null if the path is not a symbolic link. */
function linkTargetOf(path: string): string | null {
  return lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true ? readlinkSync(path) : null;
}
