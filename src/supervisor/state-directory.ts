import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  readlinkSync,
  realpathSync,
  statSync,
} from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { messageOf } from "../base/message-of.ts";
import { KEPT_WAL_FILE } from "../postgres/parameters/keep-query.ts";
import { JOBS } from "./job-kinds.ts";
import { tryLock } from "./process/libc.ts";

/** The supervisor's files. They lie beside the data directory, so that base backups and rewinds never copy them. */
export interface StatePaths {
  /** Where the data lies: never a symbolic link, onto which nothing can be renamed. */
  readonly dataDirectory: string;
  readonly stateDirectory: string;
  readonly configFile: string;
  readonly hbaFile: string;
  readonly identFile: string;
  readonly caFile: string;
  readonly certificateFile: string;
  readonly keyFile: string;
  /** These four exist only on a host with certificates of the owner's (`tls-files.ts`). */
  readonly ownTlsFile: string;
  readonly memberCaFile: string;
  readonly memberCertificateFile: string;
  readonly memberKeyFile: string;
  /** The members' password, for libpq. */
  readonly passwordFile: string;
  /** Exists only while a certificate is revoked. Then PostgreSQL's configuration names it. */
  readonly revocationsFile: string;
  readonly settingsFile: string;
  /** The parameters of PostgreSQL's last successful start. */
  readonly startedFile: string;
  /** The last text of the data directory's `postgresql.conf` that PostgreSQL accepted. */
  readonly acceptedBaseFile: string;
  /** As in `ConfigPlaces`. */
  readonly keptWalFile: string;
  /** As in `ConfigPlaces`. */
  readonly walBuffersFile: string;
  /** The rules for connections in force, and the lines that PostgreSQL has accepted. */
  readonly accessFile: string;
  readonly promisesFile: string;
  /** Until when PostgreSQL may be primary, if it needs a lease. */
  readonly leaseFile: string;
  /** Break-glass grants, with their ends. */
  readonly breakGlassFile: string;
  /** Records of local access on this host. */
  readonly localAccessDirectory: string;
  /** How far the archive has all WAL. */
  readonly archiveFile: string;
  /** The system identifier of the data that this is known of. */
  readonly archiveSystemFile: string;
  /** What the data was when it was looked at last. */
  readonly notedDataFile: string;
  /** When a server was seen to run here. */
  readonly presenceFile: string;
  /** How far a standby had confirmed WAL when some of it was found to be damaged. */
  readonly confirmedWalFile: string;
  /** The postmaster that was told to promote. */
  readonly promotionFile: string;
  readonly socketFile: string;
  readonly lockFile: string;
  readonly postgresLogFile: string;
  /** PgBouncer's files and socket. It exists only on a host with a pooler. */
  readonly poolerDirectory: string;
  readonly poolerLogFile: string;
  readonly supervisorLogFile: string;
  readonly forkedDirectory: string;
  /** For checks of a configuration. */
  readonly trialDirectory: string;
  /** WAL from before the fork, during a rewind. */
  readonly commonWalDirectory: string;
  /** The files of the logging collector, during a rewind. */
  readonly keptLogsDirectory: string;
  /** WAL that this member had not archived when it was primary last. */
  readonly unarchivedDirectory: string;
  /** Exists during a rewind, and after one that was interrupted. */
  readonly rewindMarkFile: string;
  /** A second name of the control file of data that only a clone can repair. */
  readonly distrustedFile: string;
  /** Exists from when a clone is complete until it is in its place. */
  readonly cloneMarkFile: string;
  /** Where a clone that is not complete copies tablespaces to. */
  readonly clonePlacesFile: string;
  /** The present program, so that one that survived its supervisor is found and ended. */
  readonly programFile: string;
  /** The same for the program that makes a backup. */
  readonly backupProgramFile: string;
  /** The same for the program that brings a backup for a restore. */
  readonly restoreProgramFile: string;
  /** The last backup that was begun here. */
  readonly begunBackupFile: string;
  /** The mount on which the last backup was begun. */
  readonly backupMountFile: string;
  /** Where a restore copies tablespaces to. */
  readonly restorePlacesFile: string;
  /** An operator makes it: the directories of tablespaces that are newer than a backup are empty. */
  readonly tablespacesEmptiedFile: string;
  readonly asideDirectory: string;
  readonly cloneWorkDirectory: string;
  /** What is known of a restore. */
  readonly restoreFile: string;
  /** Data that is recovered from a backup. */
  readonly restoreDirectory: string;
  /** The data that a restore replaced. */
  readonly beforeRestoreDirectory: string;
  /** Names the process that works on a rehearsal's copy. */
  readonly rehearsalProgramFile: string;
  /** Its socket and its logs. */
  readonly rehearsalWorkDirectory: string;
  /** Its copy, unless the host's file names another disk. */
  readonly rehearsalDirectory: string;
}

/**
 * The paths for a data directory. It creates nothing.
 *
 * @param namedDirectory as configured. It may be a symbolic link: guacamole's files are beside the link, copies of the data beside its
 *   target.
 */
export function statePaths(namedDirectory: string): StatePaths {
  const dataDirectory = withoutLink(namedDirectory);
  const stateDirectory = `${namedDirectory}.guacamole`;
  const inside = (name: string): string => join(stateDirectory, name);
  return {
    dataDirectory,
    stateDirectory,
    configFile: inside("postgresql.conf"),
    hbaFile: inside("pg_hba.conf"),
    identFile: inside("pg_ident.conf"),
    caFile: inside("ca.crt"),
    certificateFile: inside("server.crt"),
    keyFile: inside("server.key"),
    ownTlsFile: inside("own-tls.json"),
    memberCaFile: inside("member-ca.crt"),
    memberCertificateFile: inside("member.crt"),
    memberKeyFile: inside("member.key"),
    passwordFile: inside("member.pgpass"),
    revocationsFile: inside("revoked.crl"),
    settingsFile: inside("settings.json"),
    startedFile: inside("started.json"),
    acceptedBaseFile: inside("accepted.conf"),
    keptWalFile: inside(KEPT_WAL_FILE),
    walBuffersFile: inside("wal-buffers.conf"),
    accessFile: inside("access.json"),
    promisesFile: inside("promises.json"),
    leaseFile: inside("lease.json"),
    breakGlassFile: inside("break-glass.json"),
    localAccessDirectory: inside("local-access"),
    archiveFile: inside("archive.json"),
    archiveSystemFile: inside("archive-system.json"),
    notedDataFile: inside("noted-data.json"),
    presenceFile: inside("presence.json"),
    confirmedWalFile: inside("confirmed-wal.json"),
    promotionFile: inside("promotion.json"),
    socketFile: inside("supervisor.sock"),
    keptLogsDirectory: inside("kept-logs"),
    lockFile: inside("supervisor.lock"),
    postgresLogFile: inside("postgresql.log"),
    supervisorLogFile: inside("supervisor.log"),
    forkedDirectory: inside("forked"),
    // Hard links do not reach another disk.
    commonWalDirectory:
      dataDirectory === namedDirectory ? inside("common-wal") : `${dataDirectory}.common-wal`,
    unarchivedDirectory:
      dataDirectory === namedDirectory ? inside("unarchived") : `${dataDirectory}.unarchived`,
    distrustedFile:
      dataDirectory === namedDirectory ? inside("distrusted-control") : `${dataDirectory}.distrusted-control`,
    poolerDirectory: inside("pooler"),
    poolerLogFile: inside("pooler.log"),
    trialDirectory: inside("trial"),
    rewindMarkFile: inside("rewind-in-progress.json"),
    cloneMarkFile: inside(JOBS.clone.record.file),
    clonePlacesFile: inside("clone-places.json"),
    programFile: inside(JOBS.clone.programFile),
    backupProgramFile: inside(JOBS.backup.programFile),
    restoreProgramFile: inside(JOBS.restore.programFile),
    begunBackupFile: inside("begun-backup.json"),
    backupMountFile: inside("backup-mount.json"),
    restorePlacesFile: inside("restore-places.json"),
    asideDirectory: `${dataDirectory}.aside`,
    cloneWorkDirectory: `${dataDirectory}.clone-tmp`,
    restoreFile: inside(JOBS.restore.record.file),
    tablespacesEmptiedFile: inside("tablespaces-emptied"),
    restoreDirectory: `${dataDirectory}.restored`,
    beforeRestoreDirectory: `${dataDirectory}.before-restore`,
    rehearsalProgramFile: inside(JOBS.rehearsal.programFile),
    rehearsalWorkDirectory: inside("rehearsal"),
    rehearsalDirectory: `${dataDirectory}.guacamole-rehearsal`,
  };
}

/**
 * The paths with which `copyBackup`, `recoverCopy` and `removeCopy` work on a copy that is not the restore's.
 *
 * @param directory becomes the copy. A backup tool also fills `<directory>.tablespaces`.
 * @param workDirectory exists, and is the caller's alone: for the notes about the copy, and for its server's socket and log.
 */
export function pathsForCopy(paths: StatePaths, directory: string, workDirectory: string): StatePaths {
  const inside = (file: string): string => join(workDirectory, basename(file));
  return {
    ...paths,
    restoreDirectory: directory,
    stateDirectory: workDirectory,
    restoreProgramFile: inside(paths.restoreProgramFile),
    restorePlacesFile: inside(paths.restorePlacesFile),
    tablespacesEmptiedFile: inside(paths.tablespacesEmptiedFile),
  };
}

/** The target of a symbolic link, even if it does not exist yet; any other path as it is. */
function withoutLink(path: string): string {
  const stat = lstatSync(path, { throwIfNoEntry: false });
  if (stat?.isSymbolicLink() !== true) return path;
  return existsSync(path) ? realpathSync(path) : withoutLink(resolve(dirname(path), readlinkSync(path)));
}

/** Creates the directory. @throws {Error} with the directory that must be writable, and for whom. */
export function createStateDirectory(paths: StatePaths, user: string): void {
  try {
    mkdirSync(paths.forkedDirectory, { recursive: true, mode: 0o700 });
    // A clone, a rewind and initdb rename the directory into its place.
    accessSync(dirname(paths.dataDirectory), constants.W_OK | constants.X_OK);
  } catch (error) {
    throw new Error(
      `${paths.stateDirectory} cannot be used (${messageOf(error)}); ` +
        `${[...new Set([paths.stateDirectory, paths.dataDirectory].map(dirname))].join(" and ")} must be writable by the ` +
        `system user ${user}, since guacamole keeps its files beside the data directory (where the data directory is a mount ` +
        "point, use a directory inside it)",
    );
  }
}

/** The process with this lock is the supervisor of the data directory. The lock ends with the process at the latest. */
export class StateLock {
  readonly #path: string;
  #file: number | null = null;

  constructor({ lockFile }: StatePaths) {
    this.#path = lockFile;
  }

  /** True: this process has the lock now. False: another supervisor has it. */
  take(): boolean {
    if (this.#file !== null) return true;
    const file = openSync(this.#path, "a", 0o600);
    if (tryLock(file)) this.#file = file;
    else closeSync(file);
    return this.#file !== null;
  }

  /** Another state directory, with a lock of its own, has taken the place of this one: a volume was mounted over it. */
  isCovered(): boolean {
    const there = statSync(this.#path, { throwIfNoEntry: false });
    if (this.#file === null || there === undefined) return false;
    const held = fstatSync(this.#file);
    return there.dev !== held.dev || there.ino !== held.ino;
  }

  release(): void {
    if (this.#file !== null) closeSync(this.#file);
    this.#file = null;
  }
}

/** The default socket of a data directory's supervisor. */
export function defaultSocketPath(dataDirectory: string): string {
  return statePaths(dataDirectory).socketFile;
}
