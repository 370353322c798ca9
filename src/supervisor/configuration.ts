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

/** The last settings from `configure`, and the epoch in which their primary may be followed. */
interface KeptSettings {
  readonly settings: ManagedSettings;
  readonly epoch: Epoch;
}

interface Tried {
  readonly libraries?: LibraryAnswer;
}

export interface ConfigurationOptions {
  readonly paths: StatePaths;
  readonly fencing: FencingStore;
  readonly access: AccessRules;
  /** Lines for break-glass access, before the rules for applications. */
  readonly breakGlassRules: () => readonly string[];
  /** PostgreSQL's major version. */
  readonly major: () => number;
  readonly binDirectory: () => string;
  /** Has PostgreSQL read its files, if it runs. */
  readonly reload: () => void;
  /** As in `ConfigPlaces`. */
  readonly keepsOldWal: () => boolean;
  readonly superuserSystemUsers: readonly string[];
  /** Somebody has changed a setting by hand. */
  readonly onDrift: (drift: ConfigDrift) => void;
  readonly log: Log;
}

/** PostgreSQL's configuration files and TLS files, made from the member's settings and the pledges. */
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
  /** The files contain all of the latest settings. A full disk may have prevented that. */
  #isWritten = false;
  /** The parameters in the files during a start that fails with the desired ones. */
  #instead: { readonly parameters: Parameters } | null = null;
  #prefersSyncfs = false;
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
    // Written atomically by guacamole. The next `configure` replaces a file of another version.
    const read = readJsonOrWarn<KeptSettings>(options.paths.settingsFile, options.log, taken);
    this.#kept =
      read === null ? null : { ...read, settings: this.logins.withPassword(read.settings, read.epoch) };
  }

  /** @returns whether anything has changed. */
  installCertificates(request: SupervisorRequest<"install-certificates">): boolean {
    const changed = this.#tls.install(request);
    if (changed === "configuration" && this.effective === null) this.#tls.arrange(false);
    if (changed === "configuration") this.apply();
    return changed !== "nothing";
  }

  /** As in `SupervisorReport`. */
  get tls(): Pick<SupervisorReport, "refusesRevoked" | "ownTls"> {
    return { refusesRevoked: this.#tls.refusesRevoked, ownTls: this.#tls.inUse };
  }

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

  /** The settings that stay start a server that follows nobody, and archives nothing. */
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

  /** The settings without WAL that was pledged away. Null: there are none yet. */
  get effective(): ManagedSettings | null {
    if (this.#kept === null) return null;
    const { settings, epoch } = this.#kept;
    return epoch > this.#fencing.current.pledgedEpoch ? settings : withoutSources(settings);
  }

  /** Removes the keys for receiving WAL that was pledged away. It needs no disk space. */
  closeUpstreams(): void {
    const settings = this.effective;
    if (settings !== null) this.#arrangeUpstreamKeys(settings);
  }

  /** Identifies the desired parameters. */
  get wantedParameters(): string {
    return JSON.stringify(this.effective?.parameters ?? {});
  }

  /** PostgreSQL has started with the desired parameters, so it would again. */
  noteStarted(): void {
    const { startedFile } = this.#paths;
    const started = this.wantedParameters;
    if (!existsSync(startedFile) || readFileSync(startedFile, "utf8") !== started)
      writeDurably(startedFile, started);
  }

  /** Writes the parameters of the last successful start into the files. False: there was none, or they are the same. */
  fallBack(): boolean {
    const parameters = this.#readStarted();
    if (parameters === null || JSON.stringify(parameters) === this.wantedParameters) return false;
    // No start fails for want of archiving, and a drill must not get back what this host ran with before.
    const isOff = this.effective?.parameters?.["archive_mode"] === "off";
    this.#instead = { parameters: isOff ? { ...parameters, archive_mode: "off" } : parameters };
    this.apply();
    return true;
  }

  /** Null: PostgreSQL never started, or the file was lost, which has the same effect. */
  #readStarted(): Parameters | null {
    const kept = readJson(this.#paths.startedFile);
    return kept.ok ? (kept.value as Parameters | null) : null;
  }

  endFallBack(): void {
    this.#instead = null;
    this.apply();
  }

  /** The settings in the present files. */
  get written(): ManagedSettings | null {
    const settings = this.effective;
    return settings === null ? null : { ...settings, ...this.#instead };
  }

  /** Call it before a start or a rewind, and then `apply`. @returns whether the default is `syncfs`. */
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
    // PostgreSQL refuses a key that others may read, and volumes come with such modes.
    for (const file of this.#tls.secrets) closeToOthers(file, 0o077);
    this.#arrangeUpstreamKeys(settings);
    const { superuserSystemUsers, access } = this.#options;
    // The owner's CAs are trusted only while no rule lets a member in by its certificate alone. Without names in the map the old rule
    // lets nobody in, should PostgreSQL not read the new ones.
    const asksPassword = settings.asksPassword === true;
    const memberIds = asksPassword ? [] : settings.memberIds;
    if (!asksPassword) this.#tls.arrange(false);
    this.#write(this.#paths.hbaFile, this.#hba());
    this.#write(this.#paths.identFile, renderIdent(superuserSystemUsers, memberIds, access.inForce));
    if (asksPassword) this.#tls.arrange(true);
    const places = this.#places();
    // Each process of PostgreSQL would log a missing file at each reload.
    for (const file of [this.#paths.keptWalFile, this.#paths.walBuffersFile])
      if (!existsSync(file)) writeFileSync(file, "", { mode: 0o600 });
    if (settings.holdsWorkers === true) placeDecoy(places.configFile);
    this.#write(this.#paths.configFile, renderPostgresqlConf(settings, places));
    this.#isWritten = true;
    // A restore that is still to be recovered has its target there.
    if (!existsSync(this.#paths.dataDirectory) || isToRecover(this.#paths.dataDirectory)) return;
    this.guard.keep();
    const found = cleanAutoConf(this.#paths.dataDirectory, this.#settled(settings));
    for (const name of found) this.#takenOut.add(name);
    if (found.length === 0) return;
    this.#options.log.warn("supervisor.alter-system.undone", { names: found.join(", ") });
    this.#options.onDrift({ place: "alter-system", names: found, isLeft: false });
  }

  /** It leaves the data directory alone, which a job may just be replacing. */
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

  /** Reports tolerated ALTER SYSTEM changes, each time that they change. */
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

  /** Writes only the rules, and never synchronously, because the disk may hang. Without settings it does nothing. */
  async applyRules(): Promise<void> {
    if (this.effective === null) return;
    const { hbaFile } = this.#paths;
    let written: string | null = null;
    // Another write of the file may have been overtaken meanwhile.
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

  /** What people have changed behind guacamole, as in `SupervisorReport`. */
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

  /** Parameters that ALTER SYSTEM had changed, and that were removed since this process started. */
  get takenOut(): readonly string[] {
    return [...this.#takenOut].sort();
  }

  /** guacamole's files that somebody had edited, and that were written again since this process started. */
  get rewritten(): readonly string[] {
    return [...this.#rewritten].sort();
  }

  /** The hash of the settings in PostgreSQL's files. Null: there are none, or ALTER SYSTEM or an edit changes them. */
  get hash(): string | null {
    const settings = this.effective;
    const isAsWanted = this.#isWritten && !this.#options.access.isOwed && !this.#files.areEdited;
    if (settings === null || !isAsWanted) return null;
    // Also beside a running server: its WAL receiver reads the key at each connection.
    if (this.#tls.secrets.some((file) => isOpenToOthers(file, 0o077))) return null;
    const isClean = this.#autoConf.find(this.#paths.dataDirectory, this.#settled(settings)).length === 0;
    return isClean ? hashSettings(settings) : null;
  }

  /** A fence leaves a read-only default of ALTER SYSTEM in place, since the user's window must outlast the fence. */
  #settled(settings: ManagedSettings): ReadonlySet<string> {
    const settled = settledSettings(settings, this.#places());
    if (settings.parameters?.[FENCE_MARK] === undefined) return settled;
    const isUsers = isOn(valueInAutoConf(this.#paths.dataDirectory, READ_ONLY) ?? "off");
    return isUsers ? settled.difference(new Set([READ_ONLY])) : settled;
  }

  /** As in `SupervisorReport`. */
  get dialled(): Pick<Upstream, "host" | "addresses"> | null {
    const { host, addresses } = this.effective?.upstream ?? {};
    return host === undefined ? null : { host, ...(addresses && { addresses }) };
  }

  /** The arguments of `postgres`. @throws {RequestRefused} if nothing was configured yet. */
  commandLine(): readonly string[] {
    const settings = this.effective;
    if (settings === null) throw unavailable("PostgreSQL is not configured yet: send `configure` first");
    return renderCommandLine(settings, this.#places());
  }

  /** A configuration file for a server that `pg_upgrade` starts on other data, or with another major: it follows and awaits nobody. */
  renderAlone(major: number, dataDirectory: string): string {
    const settings = this.effective;
    if (settings === null) throw unavailable("PostgreSQL is not configured yet");
    const { logical: _logical, late: _late, holdsWorkers: _holdsWorkers, ...rest } = settings;
    const alone = { ...rest, upstream: null, synchronousStandbyNames: null };
    return renderPostgresqlConf(alone, { ...this.#places(), major, dataDirectory, baseStandIn: null });
  }

  /**
   * Whether PostgreSQL would start with these parameters, and what its libraries then say of `names`. One check at a time.
   *
   * @throws {RequestRefused} with PostgreSQL's message.
   */
  try(programs: Installation, parameters: Parameters, names: readonly string[]): Promise<Tried> {
    const signal = AbortSignal.timeout(LIBRARIES_DEADLINE_MS);
    const tried = this.#trying.then(() => this.#try(programs, parameters, names, signal));
    this.#trying = tried.catch(() => undefined);
    return tried;
  }

  /** The same for a major of which this host has no data. */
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

  /** To a server that is no member it works only within `logins.during`. */
  connection(source: Upstream, applicationName: string, database: string | null): ReplicationConnection {
    const files = source.outside === undefined ? this.#tls.ofMember : this.logins.ofProgram(source.outside);
    return { ...source, ...files, applicationName, database };
  }

  /**
   * The WAL receiver reads its key by a name that contains the epoch. A pledge removes that name. So a WAL receiver that PostgreSQL
   * starts a moment later with the old connection string cannot log in.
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

/** Null: there is no link. */
function targetOf(path: string): string | null {
  return lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true ? readlinkSync(path) : null;
}
