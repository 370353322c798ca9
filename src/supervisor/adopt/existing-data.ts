import { err, ok, type Result } from "../../base/result.ts";
import type { ExistingServer } from "../../cluster/adopt/existing-server.ts";
import type { FormerStartMethods } from "../../cluster/adopt/former-starts.ts";
import { primaryAdoptionObstacles } from "../../cluster/adopt/servers.ts";
import type { MachineRequest } from "../../cluster/machine-request.ts";
import {
  installStagedConfigFiles,
  renderAdoptedConfigFiles,
  stageAdoptedConfigFiles,
} from "../../postgres/adopt/base-file.ts";
import {
  type ReadingOptions,
  readExistingServer,
  writeCheckpoint,
} from "../../postgres/adopt/existing-server.ts";
import { managedDirectoryId, markDataDirectory } from "../../postgres/data-directory.ts";
import { directoryId, postgresIn } from "../../system/own-processes.ts";
import type { SupervisorComponents } from "../components.ts";
import {
  disableFormerStartMethods,
  ensureFormerStartMethodsDisabled,
  findFormerStartMethods,
  recordFormerStartMethods,
} from "../former-service/disable-start-methods.ts";
import { readPidFile } from "../postmaster.ts";
import { RequestRefused, unavailable } from "../socket/refused.ts";
import { adoptStandby } from "./existing-standby.ts";
import { findOtherHaManager, systemdServiceOf } from "./other-manager.ts";
import { hasPatroniFile } from "./patroni-files.ts";
import { ServerReading } from "./server-reading.ts";

const PATRONI_HBA_HINT =
  ". Patroni writes that file: put the line first into postgresql.pg_hba of patroni.yml on each host, and run 'patronictl reload CLUSTER'; or, where patroni.yml has no such list, into that of 'patronictl edit-config'. Where neither has one, edit the file, and reload";

/** The fast shutdown terminates the sessions, and its checkpoint may take as long as it makes progress. */
const POSTGRES_STOP_TIMEOUT = { deadlineMs: 60_000, whileAdvancing: true } as const;

/** Inspects and adopts a PostgreSQL that was running in the data directory before guacamole was installed. */
export class ExistingDataAdopter {
  readonly #parts: SupervisorComponents;
  /** The reading of the whole server, with all its databases. */
  readonly reading: ServerReading;

  constructor(parts: SupervisorComponents) {
    this.#parts = parts;
    this.reading = new ServerReading(parts.clock, (options) => this.tryDescribe(options));
  }

  /**
   * Reads the running server.
   * @throws {RequestRefused} `not-running` if no server runs, or `unavailable` if it cannot be read or has
   * another major version. If PostgreSQL refuses the login, the message has its reason.
   */
  async describe(options: ReadingOptions = {}): Promise<ExistingServer> {
    const { paths, installation } = this.#parts;
    const directory = directoryId(paths.dataDirectory);
    const pidFile = readPidFile(paths.dataDirectory);
    if (directory === null || pidFile === null || postgresIn(directory, pidFile.pid) === null)
      throw new RequestRefused(
        "not-running",
        `no PostgreSQL runs in ${paths.dataDirectory}. Start it as before: its settings and rules are read from the running server`,
      );
    if (pidFile.socket === null)
      throw unavailable("the running PostgreSQL has no Unix socket (unix_socket_directories)");
    const result = await readExistingServer(installation.binDirectory, pidFile.socket, options);
    if (
      !result.ok &&
      /database "postgres" (does not exist|is not currently accepting)/.test(result.error.why)
    )
      throw unavailable(
        "members need the database postgres, which is missing or does not allow connections. Run in another database: CREATE DATABASE postgres, or ALTER DATABASE postgres ALLOW_CONNECTIONS true",
      );
    if (!result.ok && !/pg_hba\.conf|authentication failed|no password supplied/.test(result.error.why))
      throw unavailable(`the running PostgreSQL cannot be read: ${result.error.why}`);
    if (!result.ok)
      throw unavailable(
        `the running PostgreSQL does not let guacamole in as 'postgres' over its Unix socket: ${result.error.why}. Its pg_hba.conf needs this line first: local all postgres peer${hasPatroniFile(paths.dataDirectory) ? PATRONI_HBA_HINT : ""}`,
      );
    const server = result.value;
    if (Number.parseInt(server.version, 10) !== installation.major)
      throw unavailable(
        `PostgreSQL ${server.version} runs there, but the programs are PostgreSQL ${installation.major}'s; set postgres.bin-dir`,
      );
    return {
      ...server,
      service: systemdServiceOf(pidFile.pid),
      manager: findOtherHaManager(paths.dataDirectory),
    };
  }

  /**
   * Does the same as `describe`, but returns a refusal as an error result. A standby does not have to be
   * running, or to accept guacamole's login.
   */
  tryDescribe(options: ReadingOptions): Promise<Result<ExistingServer, string>> {
    return this.describe(options).then(ok, (error: unknown) => {
      if (error instanceof RequestRefused) return err(error.message);
      throw error;
    });
  }

  /**
   * Finds the methods by which PostgreSQL could be started on this host without guacamole.
   * @param configFile the running server's `config_file`, if it is known.
   */
  findFormerStarts(configFile?: string): Promise<FormerStartMethods> {
    return findFormerStartMethods(this.#parts.paths, configFile);
  }

  /**
   * Disables the former start methods, on a host whose data belongs to the cluster.
   * @throws {RequestRefused} naming the methods that still work.
   */
  async disableFormerStarts(): Promise<void> {
    try {
      await disableFormerStartMethods(this.#parts);
    } finally {
      this.#parts.configuration.apply();
    }
  }

  /**
   * Completes the file changes of an adoption before PostgreSQL starts.
   * @throws {RequestRefused} while a former start method still works after an adoption.
   */
  completeAdoptionBeforeStart(): Promise<void> {
    const { paths } = this.#parts;
    if (managedDirectoryId(paths.dataDirectory) !== null) installStagedConfigFiles(paths);
    return ensureFormerStartMethodsDisabled(this.#parts);
  }

  /**
   * Makes the data the cluster's, and stops the server that runs on it. PostgreSQL is later started as on any
   * other member.
   *
   * An interrupted adoption leaves one of two states. Either the server can still be started as before, or
   * the data has the cluster's marker file. In that case the new configuration files are installed and the
   * former start methods are disabled before the next start.
   *
   * @throws {RequestRefused} if the server cannot be adopted as it is. Nothing was changed then. It is also
   * thrown after the data has become the cluster's, if a former start method still works or the server does
   * not shut down.
   */
  async adopt({
    clusterId,
    asStandby,
    inSpec = [],
  }: Extract<MachineRequest, { kind: "take-over" }>): Promise<void> {
    const { paths, installation, data, postmaster, log } = this.#parts;
    const contents = data.contents();
    if (contents.kind === "absent") throw unavailable(`there is no data in ${paths.dataDirectory}`);
    if (contents.kind === "ours" && contents.clusterId !== clusterId)
      throw new RequestRefused("foreign", `it is the data of another cluster, ${contents.clusterId}`);
    if (asStandby !== undefined) {
      if (contents.kind !== "foreign") return;
      const server = await this.tryDescribe({ skipsDatabases: true });
      await adoptStandby(this.#parts, clusterId, asStandby, server.ok ? server.value.configFile : undefined);
      return;
    }
    if (contents.kind !== "ours") {
      const server = await this.describe({ skipsDatabases: true });
      const obstacles = primaryAdoptionObstacles(server);
      if (obstacles.length > 0) throw unavailable(obstacles.join(" "));
      await recordFormerStartMethods(paths, server.configFile);
      // The shutdown checkpoint runs while no client can write, so checkpoints beforehand shorten the
      // downtime.
      const socket = readPidFile(paths.dataDirectory)?.socket ?? null;
      if (socket !== null) await writeCheckpoint(installation.binDirectory, socket);
      stageAdoptedConfigFiles(paths, renderAdoptedConfigFiles(server.settings, inSpec));
      markDataDirectory(paths.dataDirectory, clusterId);
      log.info("supervisor.data.taken-over", { version: server.version, service: server.service });
    }
    installStagedConfigFiles(paths);
    await disableFormerStartMethods(this.#parts);
    if (!(await postmaster.stop("fast", POSTGRES_STOP_TIMEOUT)))
      throw unavailable("the PostgreSQL that was running there does not shut down");
  }
}
