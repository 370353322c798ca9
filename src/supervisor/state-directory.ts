/**
 * The layout of the supervisor's state directory, `<data-dir>.guacamole`, and the lock that allows only one
 * supervisor for each data directory.
 */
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
import { nullOnError } from "../base/on-error.ts";
import { WAL_KEEP_SIZE_FILE } from "../postgres/parameters/wal-keep-size-query.ts";
import { JOBS } from "./job-kinds.ts";
import { tryLock } from "./process/libc.ts";

/** Linux follows this many symbolic links before it reports a loop. */
const LINKS_MAX = 40;

/**
 * The paths of the supervisor's files. They are beside the data directory and not inside it, so that base
 * backups and rewinds never copy them.
 */
export interface StatePaths {
  /** The data directory as it is configured, which may be a symbolic link. */
  readonly configuredDirectory: string;
  /**
   * The data directory itself. It is never a symbolic link, because a directory cannot be renamed onto a
   * link.
   */
  readonly dataDirectory: string;
  readonly stateDirectory: string;
  readonly configFile: string;
  readonly hbaFile: string;
  readonly identFile: string;
  readonly caFile: string;
  readonly certificateFile: string;
  readonly keyFile: string;
  /**
   * This file and the next three exist only on a host that uses the user's own certificates (`tls-files.ts`).
   */
  readonly ownTlsFile: string;
  readonly memberCaFile: string;
  readonly memberCertificateFile: string;
  readonly memberKeyFile: string;
  /** The password file with the replication role's password, for libpq. */
  readonly passwordFile: string;
  /**
   * The certificate revocation list. It exists only while a certificate is revoked, and PostgreSQL's
   * configuration then names it.
   */
  readonly revocationsFile: string;
  readonly settingsFile: string;
  /** The file with the parameters of PostgreSQL's last successful start. */
  readonly startedFile: string;
  /** A copy of the data directory's `postgresql.conf`, as PostgreSQL last accepted it. */
  readonly acceptedBaseFile: string;
  /** The included configuration file that raises `wal_keep_size` for other members, or is empty. */
  readonly keptWalFile: string;
  /**
   * The included configuration file that has the default of `wal_buffers` for the current start, or is empty.
   */
  readonly walBuffersFile: string;
  /** The default of `reserved_connections` for the current start. `configFile` includes it. */
  readonly reservedConnectionsFile: string;
  /** The module that holds cancel requests back. */
  readonly holdCancelFile: string;
  /** The file with the access rules that are in effect, and the lines that PostgreSQL has accepted. */
  readonly accessFile: string;
  /**
   * The file with the fencing state. It includes this member's pledges, each of which is a promise to accept
   * no more WAL of an epoch (one primary's term of office).
   */
  readonly promisesFile: string;
  /** The file that records until when PostgreSQL may be primary, if it needs a lease. */
  readonly leaseFile: string;
  /** The file with the break-glass grants and their expiry times. */
  readonly breakGlassFile: string;
  /** The directory with the records of local access on this host. */
  readonly localAccessDirectory: string;
  /** The file that records up to where the archive has all WAL. */
  readonly archiveFile: string;
  /** The file with the system identifier of the data to which `archiveFile` applies. */
  readonly archiveSystemFile: string;
  /** The spool of the pgBackRest that PostgreSQL runs. pgBackRest creates it if it has `archive-async`. */
  readonly spoolDirectory: string;
  /** The file that records the state of the data at its last check, so that replaced data can be detected. */
  readonly notedDataFile: string;
  /** The file that records when a server was seen running on this data. */
  readonly presenceFile: string;
  /**
   * The file that records how far a standby had confirmed WAL when some of that WAL was found to be damaged.
   */
  readonly confirmedWalFile: string;
  /** The file that identifies the postmaster that was asked to promote. */
  readonly promotionFile: string;
  /** The file with the path at which the separate WAL directory was last seen. */
  readonly walDiskFile: string;
  /** The file with the lowest feature level that the cluster can have (`await-member.ts`). */
  readonly levelFile: string;
  readonly socketFile: string;
  readonly lockFile: string;
  readonly postgresLogFile: string;
  /** The directory with PgBouncer's files and socket. It exists only on a host with a pooler. */
  readonly poolerDirectory: string;
  readonly poolerLogFile: string;
  readonly supervisorLogFile: string;
  /** The directory in which diverged WAL is saved before a rewind or a clone. */
  readonly forkedDirectory: string;
  /** The working directory for tests of a configuration. */
  readonly trialDirectory: string;
  /** The directory that holds the WAL from before the point of divergence, during a rewind. */
  readonly commonWalDirectory: string;
  /** The directory that holds the logging collector's files during a rewind. */
  readonly keptLogsDirectory: string;
  /** The directory with the WAL that this member had not archived when it was last the primary. */
  readonly unarchivedDirectory: string;
  /**
   * The marker file of data that only a clone can repair. It exists during a rewind, and after an interrupted
   * one.
   */
  readonly rewindMarkFile: string;
  /** A hard link to the control file of data that only a clone can repair. */
  readonly distrustedFile: string;
  /** The marker file that exists from when a clone is complete until it has replaced the data directory. */
  readonly cloneMarkFile: string;
  /** The file that lists the directories to which an incomplete clone copies tablespaces. */
  readonly clonePlacesFile: string;
  /**
   * The file that identifies the current task's program, so that a program that has outlived its supervisor
   * is found and terminated.
   */
  readonly programFile: string;
  /** Like `programFile`, for the program that takes a backup. */
  readonly backupProgramFile: string;
  /** Like `programFile`, for the program that fetches a backup for a restore. */
  readonly restoreProgramFile: string;
  /** The file with the path of the last backup that was started on this host. */
  readonly begunBackupFile: string;
  /** The file that records the mount point on which the last backup was started. */
  readonly backupMountFile: string;
  /** The file that lists the directories to which a restore copies tablespaces. */
  readonly restorePlacesFile: string;
  /**
   * The file that an operator creates to confirm that the directories of tablespaces that are newer than a
   * backup are empty, so that a recovery may write into them.
   */
  readonly tablespacesEmptiedFile: string;
  /** The directory to which a clone moves the data that it replaces. */
  readonly asideDirectory: string;
  readonly cloneWorkDirectory: string;
  /** The record file of the restore job. */
  readonly restoreFile: string;
  /** The directory with the data that is being recovered from a backup. */
  readonly restoreDirectory: string;
  /** The directory with the data that a restore has replaced. */
  readonly beforeRestoreDirectory: string;
  /** The file that identifies the process that works on the copy of a restore test. */
  readonly rehearsalProgramFile: string;
  /** The directory for the socket and the logs of a restore test. */
  readonly rehearsalWorkDirectory: string;
  /**
   * The directory for the copy of a restore test, unless the host's configuration file names another disk.
   */
  readonly rehearsalDirectory: string;
}

/**
 * Returns the paths for a data directory, and creates nothing.
 *
 * @param configuredDirectory the data directory as it is configured. If it is a symbolic link, guacamole's
 * files are beside the link, and copies of the data are beside the link's target.
 */
export function statePaths(configuredDirectory: string): StatePaths {
  const dataDirectory = resolveLink(configuredDirectory) ?? configuredDirectory;
  const stateDirectory = `${configuredDirectory}.guacamole`;
  const inside = (name: string): string => join(stateDirectory, name);
  return {
    configuredDirectory,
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
    keptWalFile: inside(WAL_KEEP_SIZE_FILE),
    walBuffersFile: inside("wal-buffers.conf"),
    reservedConnectionsFile: inside("reserved-connections.conf"),
    holdCancelFile: inside("hold-cancel.so"),
    accessFile: inside("access.json"),
    promisesFile: inside("promises.json"),
    leaseFile: inside("lease.json"),
    breakGlassFile: inside("break-glass.json"),
    localAccessDirectory: inside("local-access"),
    archiveFile: inside("archive.json"),
    archiveSystemFile: inside("archive-system.json"),
    spoolDirectory: inside("spool"),
    notedDataFile: inside("noted-data.json"),
    presenceFile: inside("presence.json"),
    confirmedWalFile: inside("confirmed-wal.json"),
    promotionFile: inside("promotion.json"),
    walDiskFile: inside("wal-disk.json"),
    levelFile: inside("least-level.json"),
    socketFile: inside("supervisor.sock"),
    keptLogsDirectory: inside("kept-logs"),
    lockFile: inside("supervisor.lock"),
    postgresLogFile: inside("postgresql.log"),
    supervisorLogFile: inside("supervisor.log"),
    forkedDirectory: inside("forked"),
    // The next three paths hold hard links to files of the data, so they must be on the data's file system.
    commonWalDirectory:
      dataDirectory === configuredDirectory ? inside("common-wal") : `${dataDirectory}.common-wal`,
    unarchivedDirectory:
      dataDirectory === configuredDirectory ? inside("unarchived") : `${dataDirectory}.unarchived`,
    distrustedFile:
      dataDirectory === configuredDirectory
        ? inside("distrusted-control")
        : `${dataDirectory}.distrusted-control`,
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
 * Returns the paths with which `copyBackup`, `recoverCopy` and `removeCopy` work on a copy other than that of
 * a restore.
 *
 * @param directory the directory that becomes the copy. A backup tool also fills `<directory>.tablespaces`.
 * @param workDirectory an existing directory that only the caller uses, for the records about the copy and
 * for its server's socket and log.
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

/**
 * Returns the target of a symbolic link, even if the target does not exist yet. Any other path is returned
 * unchanged. Returns null if the links form a loop.
 */
function resolveLink(path: string, remainingLinks = LINKS_MAX): string | null {
  const stat = lstatSync(path, { throwIfNoEntry: false });
  if (stat?.isSymbolicLink() !== true) return path;
  if (existsSync(path)) return realpathSync(path);
  return remainingLinks === 0
    ? null
    : resolveLink(resolve(dirname(path), readlinkSync(path)), remainingLinks - 1);
}

/** The directory to which the data directory's link has been pointed since a supervisor started. */
export interface LinkChange {
  readonly target: string;
  /** Whether a new supervisor could start there, for which it must be able to write beside the target. */
  readonly isUsable: boolean;
}

/** Returns where the configured data directory leads now, or null if that is still `paths.dataDirectory`. */
export function linkChangeOf({ configuredDirectory, dataDirectory }: StatePaths): LinkChange | null {
  const target = nullOnError(() => resolveLink(configuredDirectory));
  if (target === null || target === dataDirectory) return null;
  const isUsable = nullOnError(() => {
    accessSync(dirname(target), constants.W_OK | constants.X_OK);
    return true;
  });
  return { target, isUsable: isUsable === true };
}

/**
 * Creates the state directory.
 * @throws {Error} that says which directories must be writable, and for which user.
 */
export function createStateDirectory(paths: StatePaths, user: string): void {
  try {
    mkdirSync(paths.forkedDirectory, { recursive: true, mode: 0o700 });
    // The parent must be writable, because a clone, a rewind and initdb rename a directory to the data
    // directory's path.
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

/**
 * The lock whose holder is the supervisor of the data directory. It is released at the latest when the
 * process exits.
 */
export class StateLock {
  readonly #path: string;
  #descriptor: number | null = null;

  constructor({ lockFile }: StatePaths) {
    this.#path = lockFile;
  }

  /**
   * Tries to take the lock. Returns true if this process holds it now, and false if another supervisor does.
   */
  take(): boolean {
    if (this.#descriptor !== null) return true;
    const file = openSync(this.#path, "a", 0o600);
    if (tryLock(file)) this.#descriptor = file;
    else closeSync(file);
    return this.#descriptor !== null;
  }

  /**
   * Checks whether a volume was mounted over the state directory, so that the lock file at the path is no
   * longer the one that this process has locked.
   */
  isMountedOver(): boolean {
    const statAtPath = statSync(this.#path, { throwIfNoEntry: false });
    if (this.#descriptor === null || statAtPath === undefined) return false;
    const lockedStat = fstatSync(this.#descriptor);
    return statAtPath.dev !== lockedStat.dev || statAtPath.ino !== lockedStat.ino;
  }

  release(): void {
    if (this.#descriptor !== null) closeSync(this.#descriptor);
    this.#descriptor = null;
  }
}

/** The default socket of a data directory's supervisor. */
export function defaultSocketPath(dataDirectory: string): string {
  return statePaths(dataDirectory).socketFile;
}
