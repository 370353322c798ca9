/**
 * Tracks where this host's PostgreSQL listens: its address, port and socket directory.
 *
 * The host's configuration file determines where the server will listen after its next start, while a running
 * server stays where it was started. The member's sessions and the address in the cluster state follow the
 * running server, so a changed file only causes a pending restart.
 */
import { resolve } from "node:path";
import type { ServerPlace } from "../../cluster/managed-settings.ts";
import type { PostgresConfig } from "../../config/config.ts";
import { formatHostPort, parseHostPort } from "../../config/host-port.ts";
import { findServer } from "../../supervisor/postmaster.ts";
import type { SupervisorReport } from "../../supervisor/socket/protocol.ts";
import { whyNotWritable } from "../../system/write-access.ts";
import { tryPort } from "../try-port.ts";

type Socket = Pick<ServerPlace, "socketDirectory" | "port">;

export function placeInFile({ listen, socketDir }: PostgresConfig): ServerPlace {
  return { listenAddresses: listen.host, port: listen.port, socketDirectory: socketDir };
}

/**
 * Returns the socket of the running server, or else the configured one, for commands that work without a
 * member.
 */
export function socketNow(postgres: PostgresConfig): Socket {
  const { socketDirectory, port } = findServer(postgres.dataDir)?.place ?? placeInFile(postgres);
  return { socketDirectory, port };
}

/**
 * Returns why a restart with the configured address and socket would leave the server down or unreachable.
 * Null if no such problem is known.
 */
export function whyNotMoved(postgres: PostgresConfig, running: ServerPlace): string | null {
  const { listen, socketDir, advertise, user } = postgres;
  const isOtherPort = listen.port !== running.port;
  if (isOtherPort && parseHostPort(advertise)?.port === running.port)
    return `[postgres] listen has port ${listen.port}, and advertise still ${running.port}`;
  // The running server occupies its current port, so if the port stays the same, the address is tested with
  // any free port.
  const tried = { host: listen.host, port: isOtherPort ? listen.port : 0 };
  const closed = isOtherPort || listen.host !== running.listenAddresses ? tryPort(tried) : null;
  if (closed !== null)
    return `[postgres] listen, ${formatHostPort(listen)}, cannot be opened (${closed.code || closed.why})`;
  const flaw =
    resolve(socketDir) === resolve(running.socketDirectory) ? null : whyNotWritable(socketDir, user);
  return flaw && `[postgres] socket-dir cannot be used: ${flaw}`;
}

export class ServerPlaces {
  /** Where the server will listen after its next start. */
  readonly next: ServerPlace;
  /** The configured settings that have no effect, each with the reason, as in `MemberStatus`. */
  readonly notInForce: readonly string[] = [];
  readonly #postgres: PostgresConfig;
  /**
   * The server that was running when this member started. It is needed because a supervisor before 0.5.0 does
   * not report where the server listens.
   */
  readonly #found: ReturnType<typeof findServer>;
  /**
   * Where the running server listens, or `next` if none is running. Null if that is unknown until the
   * supervisor answers.
   */
  #present: ServerPlace | null;

  /**
   * @param mayBeHidden is true if PostgreSQL may run in another container, where this process cannot see it.
   */
  constructor(postgres: PostgresConfig, mayBeHidden: boolean, found = findServer(postgres.dataDir)) {
    this.#postgres = postgres;
    this.#found = found;
    const why = found && whyNotMoved(postgres, found.place);
    this.next = found !== null && why !== null ? found.place : placeInFile(postgres);
    if (why !== null)
      this.notInForce = [
        `PostgreSQL keeps its current address and socket, because ${why}: correct that, and restart guacamole`,
      ];
    this.#present = found?.place ?? (mayBeHidden ? null : this.next);
  }

  /** Updates the current location from a report of the supervisor. */
  saw({ postmaster }: Pick<SupervisorReport, "postmaster">): void {
    const found = postmaster?.pid === this.#found?.pid ? this.#found?.place : undefined;
    this.#present = postmaster?.place ?? found ?? this.next;
  }

  /**
   * Returns `others` with the getters `socketDirectory` and `port`, which always give the server's current
   * socket.
   */
  withSocket<Others extends object>(others: Others): Others & Socket {
    const present = () => this.#present ?? this.next;
    return {
      ...others,
      get socketDirectory() {
        return present().socketDirectory;
      },
      get port() {
        return present().port;
      },
    };
  }

  /**
   * Returns the address that the cluster state should have for this PostgreSQL. The configured host and port
   * are each used only once the server listens there.
   * @param known is the address that the cluster state has now.
   * @param named is the address from the configuration file.
   */
  address(known: string, named: string): string {
    const [present, { listen }] = [this.#present, this.#postgres];
    const [old, wanted] = [parseHostPort(known), parseHostPort(named)];
    if (present === null || old === null || wanted === null) return known;
    const hasHost = [listen.host, "*", "0.0.0.0"].includes(present.listenAddresses);
    const hasPort = present.port === listen.port;
    return formatHostPort({ host: (hasHost ? wanted : old).host, port: (hasPort ? wanted : old).port });
  }
}
