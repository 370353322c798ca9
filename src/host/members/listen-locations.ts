/**
 * Tracks where this host's PostgreSQL listens: its address, port and socket directory.
 *
 * The host's configuration file determines where the server will listen after its next start, while a running
 * server stays where it was started. The member's sessions and the address in the cluster state follow the
 * running server, so a changed file only causes a pending restart.
 */
import { resolve } from "node:path";
import type { ListenSettings } from "../../cluster/managed-settings.ts";
import type { PostgresConfig } from "../../config/config.ts";
import { formatHostPort, parseHostPort } from "../../config/host-port.ts";
import { findServer } from "../../supervisor/postmaster.ts";
import type { SupervisorReport } from "../../supervisor/socket/protocol.ts";
import { whyNotWritable } from "../../system/write-access.ts";
import { listenErrorOf } from "../try-port.ts";

type Socket = Pick<ListenSettings, "socketDirectory" | "port">;

export function configuredListenLocation({ listen, socketDir }: PostgresConfig): ListenSettings {
  return { listenAddresses: listen.host, port: listen.port, socketDirectory: socketDir };
}

/**
 * Returns the socket of the running server, or else the configured one, for commands that work without a
 * member.
 */
export function currentSocketOf(postgres: PostgresConfig): Socket {
  const { socketDirectory, port } = findServer(postgres.dataDir)?.place ?? configuredListenLocation(postgres);
  return { socketDirectory, port };
}

/**
 * Returns why a restart with the configured address and socket would leave the server down or unreachable.
 * Null if no such problem is known.
 */
export function whyNewListenLocationFails(postgres: PostgresConfig, running: ListenSettings): string | null {
  const { listen, socketDir, advertise, user } = postgres;
  const isOtherPort = listen.port !== running.port;
  if (isOtherPort && parseHostPort(advertise)?.port === running.port)
    return `[postgres] listen has port ${listen.port}, and advertise still ${running.port}`;
  // The running server occupies its current port, so if the port stays the same, the address is tested with
  // any free port.
  const testEndpoint = { host: listen.host, port: isOtherPort ? listen.port : 0 };
  const bindFailure =
    isOtherPort || listen.host !== running.listenAddresses ? listenErrorOf(testEndpoint) : null;
  if (bindFailure !== null)
    return `[postgres] listen, ${formatHostPort(listen)}, cannot be opened (${bindFailure.code || bindFailure.why})`;
  const socketProblem =
    resolve(socketDir) === resolve(running.socketDirectory) ? null : whyNotWritable(socketDir, user);
  return socketProblem && `[postgres] socket-dir cannot be used: ${socketProblem}`;
}

export class ListenLocations {
  /** Where the server will listen after its next start. */
  readonly afterNextStart: ListenSettings;
  /** The configured settings that have no effect, each with the reason, as in `MemberStatus`. */
  readonly notInForce: readonly string[] = [];
  readonly #postgres: PostgresConfig;
  /**
   * Where the running server listens, or `afterNextStart` if none is running. Null if that is unknown until the
   * supervisor answers.
   */
  #current: ListenSettings | null;

  /**
   * @param mayBeInOtherContainer is true if PostgreSQL may run in another container, where this process
   * cannot see it.
   */
  constructor(
    postgres: PostgresConfig,
    mayBeInOtherContainer: boolean,
    runningServer = findServer(postgres.dataDir),
  ) {
    this.#postgres = postgres;
    const why = runningServer && whyNewListenLocationFails(postgres, runningServer.place);
    this.afterNextStart =
      runningServer !== null && why !== null ? runningServer.place : configuredListenLocation(postgres);
    if (why !== null)
      this.notInForce = [
        `PostgreSQL keeps its current address and socket, because ${why}: correct that, and restart guacamole`,
      ];
    this.#current = runningServer?.place ?? (mayBeInOtherContainer ? null : this.afterNextStart);
  }

  /** Updates the current location from a report of the supervisor. */
  update({ postmaster }: Pick<SupervisorReport, "postmaster">): void {
    this.#current = postmaster?.place ?? this.afterNextStart;
  }

  /**
   * Returns `others` with the getters `socketDirectory` and `port`, which always give the server's current
   * socket.
   */
  withSocket<Others extends object>(others: Others): Others & Socket {
    const current = () => this.#current ?? this.afterNextStart;
    return {
      ...others,
      get socketDirectory() {
        return current().socketDirectory;
      },
      get port() {
        return current().port;
      },
    };
  }

  /**
   * Returns the address that the cluster state should have for this PostgreSQL. The configured host and port
   * are each used only once the server listens there.
   * @param recordedAddress is the address that the cluster state has now.
   * @param configuredAddress is the address from the configuration file.
   */
  address(recordedAddress: string, configuredAddress: string): string {
    const [current, { listen }] = [this.#current, this.#postgres];
    const [recorded, configured] = [parseHostPort(recordedAddress), parseHostPort(configuredAddress)];
    if (current === null || recorded === null || configured === null) return recordedAddress;
    const listensOnHost = [listen.host, "*", "0.0.0.0"].includes(current.listenAddresses);
    const listensOnPort = current.port === listen.port;
    return formatHostPort({
      host: (listensOnHost ? configured : recorded).host,
      port: (listensOnPort ? configured : recorded).port,
    });
  }
}
