/**
 * Writes PostgreSQL's configuration files and TLS files from the settings that the member sends, and reverts
 * manual changes to them.
 *
 * The files must never let the server receive WAL of an epoch that this member has pledged to reject. So they
 * are rendered from the *effective* settings, which lack every WAL source once the settings' epoch is
 * pledged. The WAL receiver's key is removed at a pledge too.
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
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import type { OwnTlsInUse } from "../cluster/identity/own-tls.ts";
import {
  type ManagedSettings,
  receivesWal,
  type Upstream,
  withoutSources,
} from "../cluster/managed-settings.ts";
import type { ConfigDrift } from "../cluster/observation.ts";
import { isOn } from "../cluster/parameters/check-parameters.ts";
import type { Parameters } from "../cluster/parameters/parameters.ts";
import type { LibraryAnswer } from "../cluster/parameters/server-settings.ts";
import { hiddenIn } from "../cluster/spec/secrets.ts";
import { FENCE_MARK, READ_ONLY } from "../cluster/status/read-only.ts";
import { writeDurably, writeThenSync } from "../disk/durable-file.ts";
import { UNCONFIGURED } from "../postgres/adopt/own-settings.ts";
import type { ReplicationConnection } from "../postgres/conninfo.ts";
import { closeToOthers, isOpenToOthers, isToRecover } from "../postgres/data-directory.ts";
import { suitsSyncfs } from "../postgres/file-system-sync.ts";
import { renderHba, renderIdent } from "../postgres/hba/render-hba.ts";
import { tryMajor } from "../postgres/major-upgrade/try-major.ts";
import { askLibraries, LIBRARIES_DEADLINE_MS } from "../postgres/parameters/ask-libraries.ts";
import {
  AutoConfWatch,
  cleanAutoConf,
  valueInAutoConf,
  valueInFile,
} from "../postgres/parameters/auto-conf.ts";
import {
  type ConfigPlaces,
  hashSettings,
  renderCommandLine,
  renderPostgresqlConf,
  settledSettings,
} from "../postgres/parameters/render-config.ts";
import { tryConfiguration, tryUnconfigured } from "../postgres/parameters/try-config.ts";
import { LIBRARY_PATH, placeDecoy } from "../postgres/replication/hold-workers.ts";
import type { Installation } from "../postgres/versions.ts";
import {
  type FencingStore,
  maySyncLater,
  refusePledged,
  refuseStale,
  withSettings,
} from "./failover/fencing-state.ts";
import { GuardKeeper } from "./former-service/guard-keeper.ts";
import type { AccessRules } from "./hba/access-rules.ts";
import { TlsFiles } from "./identity/tls-files.ts";
import { readJson, readJsonOrWarn } from "./json-file.ts";
import { OwnFiles } from "./own-files.ts";
import { BaseFile } from "./parameters/base-file.ts";
import { SourceLogins, withoutPassword } from "./site/source-logins.ts";
import type { SupervisorReport, SupervisorRequest } from "./socket/protocol.ts";
import { RequestRefused, refuseIf, unavailable } from "./socket/refused.ts";
import type { StatePaths } from "./state-directory.ts";

/**
 * The last settings that `configure` received, and the epoch in which the server may replicate from the
 * upstream that they name.
 */
interface KeptSettings {
  readonly settings: ManagedSettings;
  readonly epoch: Epoch;
}

/** The result of a successful test of parameters. */
interface Tried {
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
  readonly guard: GuardKeeper;
  readonly base: BaseFile;
  readonly logins: SourceLogins;
  readonly #options: ConfigurationOptions;
  readonly #paths: StatePaths;
  readonly #fencing: FencingStore;
  readonly #autoConf = new AutoConfWatch();
  #toldTolerated = "";
  readonly #takenOut = new Set<string>();
  readonly #files = new OwnFiles();
  readonly #tls: TlsFiles;
  readonly #rewritten = new Set<string>();
  #kept: KeptSettings | null;
  /** True if the files contain all of the latest settings. A full disk may have prevented that. */
  #isWritten = false;
  /**
   * The parameters of the last successful start, while they replace the desired ones in the files because a
   * start with those has failed.
   */
  #instead: { readonly parameters: Parameters } | null = null;
  #prefersSyncfs = false;
  /** The last test of parameters in the queue. Tests run one at a time. */
  #trying: Promise<unknown> = Promise.resolve();

  constructor(options: ConfigurationOptions) {
    this.#options = options;
    this.#paths = options.paths;
    this.#fencing = options.fencing;
    this.base = new BaseFile({ ...options, onChange: () => this.#changeBase() });
    this.guard = new GuardKeeper(options.paths, options.log, () => void this.base.check());
    this.logins = new SourceLogins(options.paths.stateDirectory);
    this.#tls = new TlsFiles(options.paths, options.log);
    const taken = "PostgreSQL has to be configured again";
    // guacamole writes this file atomically. If another release wrote it, the next `configure` replaces it.
    const read = readJsonOrWarn<KeptSettings>(options.paths.settingsFile, options.log, taken);
    this.#kept =
      read === null ? null : { ...read, settings: this.logins.withPassword(read.settings, read.epoch) };
  }

  /**
   * Installs the certificates, and rewrites the configuration if they require that.
   * @returns whether anything has changed.
   */
  installCertificates(request: SupervisorRequest<"install-certificates">): boolean {
    const changed = this.#tls.install(request);
    if (changed === "configuration" && this.effective === null) this.#tls.arrange(false);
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

  /** The user's own certificates that would be in use if the rules asked members for their password. */
  get offeredTls(): OwnTlsInUse {
    return this.#tls.offered;
  }

  requireCertificates(): void {
    const missing = [this.#paths.caFile, this.#paths.certificateFile, this.#paths.keyFile].filter(
      (file) => !existsSync(file),
    );
    if (missing.length === 0) return;
    throw unavailable(`certificates are not installed yet: ${missing.join(", ")} missing`);
  }

  configure(request: SupervisorRequest<"configure">): void {
    const { epoch, settings } = request;
    const state = this.#fencing.current;
    refuseIf(receivesWal(settings) ? refusePledged(state, epoch) : refuseStale(state, epoch));
    this.#fencing.keep(withSettings(state, request));
    this.#keep(settings, epoch);
  }

  /**
   * Erases passwords and keys from the stored settings and the files, after the member was removed. The
   * remaining settings start a server that replicates from nobody and archives nothing.
   */
  eraseSecrets(fromFiles: readonly string[]): void {
    for (const path of [this.#paths.startedFile, this.#paths.trialDirectory])
      rmSync(path, { recursive: true, force: true });
    this.#instead = null;
    if (this.#kept === null) return;
    const { access: _, parameters = {}, ...settings } = withoutSources(this.#kept.settings);
    const plain = Object.entries(parameters).filter(([name]) => !hiddenIn({ fromFiles })(name));
    this.#keep(
      { ...settings, parameters: { ...Object.fromEntries(plain), archive_mode: "off" } },
      this.#kept.epoch,
    );
  }

  #keep(settings: ManagedSettings, epoch: Epoch): void {
    this.#isWritten = false;
    const isSyncedLater = maySyncLater(this.#fencing.current, this.#kept?.epoch, epoch);
    this.#kept = { settings, epoch };
    const stored: KeptSettings = { settings: withoutPassword(settings), epoch };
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
    if (this.#kept === null) return null;
    const { settings, epoch } = this.#kept;
    return epoch > this.#fencing.current.pledgedEpoch ? settings : withoutSources(settings);
  }

  /**
   * Removes the keys with which the server could receive WAL of a pledged epoch. This needs no free disk
   * space.
   */
  closeUpstreams(): void {
    const settings = this.effective;
    if (settings !== null) this.#arrangeUpstreamKeys(settings);
  }

  /** The desired parameters as JSON text, for comparisons. */
  get wantedParameters(): string {
    return JSON.stringify(this.effective?.parameters ?? {});
  }

  /**
   * Records that PostgreSQL has started with the desired parameters, so that a later start can fall back to
   * them.
   */
  noteStarted(): void {
    const { startedFile } = this.#paths;
    const started = this.wantedParameters;
    if (!existsSync(startedFile) || readFileSync(startedFile, "utf8") !== started)
      writeDurably(startedFile, started);
  }

  /**
   * Writes the parameters of the last successful start into the files. Returns false if there was no such
   * start, or if its parameters are the desired ones.
   */
  fallBack(): boolean {
    const parameters = this.#readStarted();
    if (parameters === null || JSON.stringify(parameters) === this.wantedParameters) return false;
    // If archiving is to be off, it stays off. No start fails because archiving is off, and a disaster
    // recovery drill must not get back the archiving with which this host ran before.
    const isOff = this.effective?.parameters?.["archive_mode"] === "off";
    this.#instead = { parameters: isOff ? { ...parameters, archive_mode: "off" } : parameters };
    this.apply();
    return true;
  }

  /**
   * Returns the parameters of the last successful start. Returns null if PostgreSQL has never started, or if
   * the file was lost, which is treated the same.
   */
  #readStarted(): Parameters | null {
    const kept = readJson(this.#paths.startedFile);
    return kept.ok ? (kept.value as Parameters | null) : null;
  }

  endFallBack(): void {
    this.#instead = null;
    this.apply();
  }

  /**
   * The settings that belong in the files at the moment: the effective settings, with the fallback parameters
   * during a fallback.
   */
  get written(): ManagedSettings | null {
    const settings = this.effective;
    return settings === null ? null : { ...settings, ...this.#instead };
  }

  /**
   * Decides whether PostgreSQL's default sync method for this data is `syncfs`. Call it before a start or a
   * rewind, and call `apply` afterwards.
   * @returns true for `syncfs`.
   */
  async chooseSyncMethod(): Promise<boolean> {
    this.#prefersSyncfs = await suitsSyncfs(this.#paths.dataDirectory).catch((error: unknown) => {
      this.#options.log.info("supervisor.sync.by-file", { why: messageOf(error) });
      return false;
    });
    return this.#prefersSyncfs;
  }

  /** Writes the files again, if there are settings. PostgreSQL reads them at the next reload or start. */
  apply(): void {
    const settings = this.written;
    if (settings === null) return;
    this.#isWritten = false;
    // PostgreSQL refuses a key file that others may read, and volumes are mounted with such modes.
    for (const file of this.#tls.secrets) closeToOthers(file, 0o077);
    this.#arrangeUpstreamKeys(settings);
    const { superuserSystemUsers, access } = this.#options;
    // The user's own CAs may be trusted only while no rule admits a member by its certificate alone. So that
    // trust is removed before the rules are written, and added only after. With passwords `pg_ident.conf`
    // lists no members, so the old rule admits nobody if PostgreSQL fails to load the new rules.
    const asksPassword = settings.asksPassword === true;
    const memberIds = asksPassword ? [] : settings.memberIds;
    if (!asksPassword) this.#tls.arrange(false);
    this.#write(this.#paths.hbaFile, this.#hba());
    this.#write(this.#paths.identFile, renderIdent(superuserSystemUsers, memberIds, access.inForce));
    if (asksPassword) this.#tls.arrange(true);
    const places = this.#places();
    // The configuration includes these files, and every PostgreSQL process would log a missing one at each
    // reload.
    for (const file of [this.#paths.keptWalFile, this.#paths.walBuffersFile])
      if (!existsSync(file)) writeFileSync(file, "", { mode: 0o600 });
    if (settings.holdsWorkers === true) placeDecoy(places.configFile);
    this.#write(this.#paths.configFile, renderPostgresqlConf(settings, places));
    this.#isWritten = true;
    // `postgresql.auto.conf` is not cleaned in a restored backup that is yet to be recovered, because it
    // contains the recovery target.
    if (!existsSync(this.#paths.dataDirectory) || isToRecover(this.#paths.dataDirectory)) return;
    this.guard.keep();
    const found = cleanAutoConf(this.#paths.dataDirectory, this.#settled(settings));
    for (const name of found) this.#takenOut.add(name);
    if (found.length === 0) return;
    this.#options.log.warn("supervisor.alter-system.undone", { names: found.join(", ") });
    this.#options.onDrift({ place: "alter-system", names: found, isLeft: false });
  }

  /**
   * Rewrites guacamole's `postgresql.conf` and reloads it, after the base file has changed. It does not touch
   * the data directory, which a job may be replacing.
   */
  #changeBase(): void {
    const settings = this.written;
    if (settings === null) return;
    this.#write(this.#paths.configFile, renderPostgresqlConf(settings, this.#places()));
    this.#options.reload();
  }

  #write(file: string, text: string): void {
    if (!this.#files.write(file, text)) return;
    const name = basename(file);
    this.#rewritten.add(name);
    this.#options.log.warn("supervisor.file.rewritten", { file, why: "it had been changed manually" });
    this.#options.onDrift({ place: "file", names: [name], isLeft: false });
  }

  /**
   * Reports the managed parameters that ALTER SYSTEM overrides, if the settings tolerate that. It reports
   * again whenever the list changes.
   */
  tellTolerated(): void {
    const settings = this.effective;
    const names = new Set(
      settings?.toleratesAlterSystem === true ? Object.keys(settings.parameters ?? {}) : [],
    );
    const found = names.size === 0 ? [] : this.#autoConf.find(this.#paths.dataDirectory, names);
    if (found.join() === this.#toldTolerated) return;
    this.#toldTolerated = found.join();
    if (found.length === 0) return;
    this.#options.log.warn("supervisor.alter-system.left", { names: found.join(", ") });
    this.#options.onDrift({ place: "alter-system", names: found, isLeft: true });
  }

  /**
   * Writes only `pg_hba.conf`, and does so asynchronously, because the disk may hang. It does nothing if
   * there are no settings yet.
   */
  async applyRules(): Promise<void> {
    if (this.effective === null) return;
    const { hbaFile } = this.#paths;
    let written: string | null = null;
    // The loop repeats if the rules have changed during the write, because this write may then have replaced
    // a newer one.
    while (written !== this.#hba()) {
      written = this.#hba();
      this.#files.expect(hbaFile, written);
      await writeFile(`${hbaFile}.rules`, written, { mode: 0o600 });
      await rename(`${hbaFile}.rules`, hbaFile);
      this.#files.noteWritten(hbaFile, written);
    }
  }

  #hba(): string {
    return renderHba(
      this.#options.access.inForce,
      this.#options.breakGlassRules(),
      this.effective?.asksPassword,
      this.effective?.admitsPoolers,
      this.effective?.admitsLink,
    );
  }

  /** The fields of `SupervisorReport` that describe what was changed outside guacamole. */
  get byHand(): Pick<
    SupervisorReport,
    "takenOut" | "rewritten" | "configProblem" | "debiansReach" | "altered"
  > {
    const { takenOut, rewritten } = this;
    const { problem } = this.base;
    const { debiansReach } = this.guard;
    return {
      altered: this.#autoConf.told,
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
    return [...this.#takenOut].sort();
  }

  /**
   * The names of guacamole's files that somebody had edited, and that were rewritten since this process
   * started.
   */
  get rewritten(): readonly string[] {
    return [...this.#rewritten].sort();
  }

  /**
   * The hash of the settings in PostgreSQL's files. Null if there are no settings, if they are not completely
   * written, or if ALTER SYSTEM or a manual edit has changed them.
   */
  get hash(): string | null {
    const settings = this.effective;
    const isAsWanted = this.#isWritten && !this.#options.access.isOwed && !this.#files.areEdited;
    if (settings === null || !isAsWanted) return null;
    // The modes of the keys also matter while the server runs, because its WAL receiver reads the key at each
    // connection.
    if (this.#tls.secrets.some((file) => isOpenToOthers(file, 0o077))) return null;
    const isClean = this.#autoConf.find(this.#paths.dataDirectory, this.#settled(settings)).length === 0;
    return isClean ? hashSettings(settings) : null;
  }

  /**
   * Returns the parameters that ALTER SYSTEM must not override. While an isolated primary makes itself
   * read-only, a user's `default_transaction_read_only = on` from ALTER SYSTEM is exempt, because the user's
   * read-only period must outlast the isolation.
   */
  #settled(settings: ManagedSettings): ReadonlySet<string> {
    const settled = settledSettings(settings, this.#places());
    if (settings.parameters?.[FENCE_MARK] === undefined) return settled;
    const isUsers = isOn(valueInAutoConf(this.#paths.dataDirectory, READ_ONLY) ?? "off");
    return isUsers ? settled.difference(new Set([READ_ONLY])) : settled;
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
    return renderCommandLine(settings, this.#places());
  }

  /**
   * Renders a configuration file for a server that `pg_upgrade` starts on other data, or with another major
   * version. That server has no upstream and no synchronous standbys.
   */
  renderAlone(major: number, dataDirectory: string): string {
    const settings = this.effective;
    if (settings === null) throw unavailable("PostgreSQL is not configured yet");
    const { logical: _logical, late: _late, holdsWorkers: _holdsWorkers, ...rest } = settings;
    const alone = { ...rest, upstream: null, synchronousStandbyNames: null };
    return renderPostgresqlConf(alone, { ...this.#places(), major, dataDirectory, baseStandIn: null });
  }

  /**
   * Tests whether PostgreSQL would start with these parameters, and returns what its libraries then report
   * about the parameters in `names`. Only one test runs at a time.
   *
   * @throws {RequestRefused} with PostgreSQL's message if it would not start.
   */
  try(programs: Installation, parameters: Parameters, names: readonly string[]): Promise<Tried> {
    const signal = AbortSignal.timeout(LIBRARIES_DEADLINE_MS);
    const tried = this.#trying.then(() => this.#try(programs, parameters, names, signal));
    this.#trying = tried.catch(() => undefined);
    return tried;
  }

  /** Tests parameters like `try`, but for a major version of which this host has no data. */
  tryMajor({ binDirectory, major }: Installation, parameters: Parameters, signal: AbortSignal) {
    const tried = this.#trying.then(() => {
      const settings = { ...(this.effective ?? UNCONFIGURED), parameters };
      const { trialDirectory } = this.#paths;
      return tryMajor(
        { binDirectory, places: { ...this.#places(), major }, trialDirectory, settings },
        signal,
      );
    });
    this.#trying = tried.catch(() => undefined);
    return tried;
  }

  async #try(
    { binDirectory, major }: Installation,
    parameters: Parameters,
    names: readonly string[],
    signal: AbortSignal,
  ): Promise<Tried> {
    const settings = this.effective;
    if (settings !== null && !existsSync(this.#paths.dataDirectory))
      throw unavailable("this host has no PostgreSQL data directory to test it with");
    this.requireCertificates();
    const { trialDirectory } = this.#paths;
    const places = { ...this.#places(), major };
    const started = this.#readStarted();
    const trial = {
      binDirectory,
      places,
      trialDirectory,
      started,
      settings: { ...(settings ?? UNCONFIGURED), parameters },
    };
    const tried = await (settings === null ? tryUnconfigured(trial) : tryConfiguration(trial));
    if (!tried.ok) throw new RequestRefused("program-failed", tried.error);
    if (names.length === 0) return {};
    const asked = await askLibraries(trial, names, signal);
    if (!asked.ok) this.#options.log.warn("supervisor.libraries.unasked", { why: asked.error });
    return asked.ok ? { libraries: asked.value } : {};
  }

  /**
   * Returns how a program connects to `source`. For a server outside the cluster, the result is usable only
   * within `logins.during`.
   */
  connection(source: Upstream, applicationName: string, database: string | null): ReplicationConnection {
    const files = source.outside === undefined ? this.#tls.ofMember : this.logins.ofProgram(source.outside);
    return { ...source, ...files, applicationName, database };
  }

  /**
   * Creates the link through which the WAL receiver reads its key, and removes all other such links. The
   * link's name contains the epoch, and a pledge removes the link. So a WAL receiver that PostgreSQL starts a
   * moment after the pledge, with the old connection string, cannot log in.
   */
  #arrangeUpstreamKeys(settings: ManagedSettings): void {
    const outside = settings.upstream?.outside;
    const wanted = settings.upstream === null || outside !== undefined ? null : this.#upstreamKeyFile();
    for (const name of readdirSync(this.#paths.stateDirectory)) {
      const file = join(this.#paths.stateDirectory, name);
      if (/^upstream-\d+\.key$/.test(name) && file !== wanted) rmSync(file, { force: true });
    }
    this.logins.arrangeReceiver(outside, this.#kept?.epoch ?? EPOCH_ZERO);
    const key = basename(this.#tls.ofMember.keyFile);
    if (wanted === null || targetOf(wanted) === key) return;
    rmSync(wanted, { force: true });
    symlinkSync(key, wanted);
  }

  #upstreamKeyFile(): string {
    return join(this.#paths.stateDirectory, `upstream-${this.#kept?.epoch ?? 0}.key`);
  }

  #places(): ConfigPlaces {
    return {
      ...this.#paths,
      baseStandIn: this.base.standIn,
      baseLibraryPath:
        this.#kept?.settings.holdsWorkers === true
          ? valueInFile(this.#paths.acceptedBaseFile, LIBRARY_PATH)
          : null,
      revocationsFile: this.#tls.refusesRevoked ? this.#paths.revocationsFile : null,
      upstreamFiles:
        this.#kept?.settings.upstream?.outside === undefined
          ? { ...this.#tls.ofMember, keyFile: this.#upstreamKeyFile() }
          : this.logins.ofReceiver(this.#kept.epoch),
      major: this.#options.major(),
      keepsOldWal: this.#options.keepsOldWal(),
      prefersSyncfs: this.#prefersSyncfs,
      superuserSystemUsers: this.#options.superuserSystemUsers,
    };
  }
}

/** Returns the target of a symbolic link, or null if the path is not a symbolic link. */
function targetOf(path: string): string | null {
  return lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true ? readlinkSync(path) : null;
}
