/**
 * Where this host's PostgreSQL listens. The host's file says where the next server does; the one that runs stays where it was started.
 * Sessions and the cluster's address follow the running one, so a changed file is only a pending restart.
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

/** For commands that work without a member. */
export function socketNow(postgres: PostgresConfig): Socket {
  const { socketDirectory, port } = findServer(postgres.dataDir)?.place ?? placeInFile(postgres);
  return { socketDirectory, port };
}

/** Why a restart would leave the server down, or out of reach. Null: nothing is known against the file's values. */
export function whyNotMoved(postgres: PostgresConfig, running: ServerPlace): string | null {
  const { listen, socketDir, advertise, user } = postgres;
  const isOtherPort = listen.port !== running.port;
  if (isOtherPort && parseHostPort(advertise)?.port === running.port)
    return `[postgres] listen has port ${listen.port}, and advertise still ${running.port}`;
  // On its present port the server itself is in the way.
  const tried = { host: listen.host, port: isOtherPort ? listen.port : 0 };
  const closed = isOtherPort || listen.host !== running.listenAddresses ? tryPort(tried) : null;
  if (closed !== null)
    return `[postgres] listen, ${formatHostPort(listen)}, cannot be opened (${closed.code || closed.why})`;
  const flaw =
    resolve(socketDir) === resolve(running.socketDirectory) ? null : whyNotWritable(socketDir, user);
  return flaw && `[postgres] socket-dir cannot be used: ${flaw}`;
}

export class ServerPlaces {
  /** Of the next server. */
  readonly next: ServerPlace;
  /** As in `MemberStatus`. */
  readonly notInForce: readonly string[] = [];
  readonly #postgres: PostgresConfig;
  /** The server that ran at this member's start: a supervisor before 0.5.0 does not say where it listens. */
  readonly #found: ReturnType<typeof findServer>;
  /** Of the running server, or else of the next. Null: unknown until the supervisor answers. */
  #present: ServerPlace | null;

  /** @param mayBeHidden PostgreSQL may be in another container. */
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

  saw({ postmaster }: Pick<SupervisorReport, "postmaster">): void {
    const found = postmaster?.pid === this.#found?.pid ? this.#found?.place : undefined;
    this.#present = postmaster?.place ?? found ?? this.next;
  }

  /** `others`, with a socket that is the present one whenever it is read. */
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

  /** @param known the cluster's address of this PostgreSQL. @returns the file's, as far as the server is reached there. */
  address(known: string, named: string): string {
    const [present, { listen }] = [this.#present, this.#postgres];
    const [old, wanted] = [parseHostPort(known), parseHostPort(named)];
    if (present === null || old === null || wanted === null) return known;
    const hasHost = [listen.host, "*", "0.0.0.0"].includes(present.listenAddresses);
    const hasPort = present.port === listen.port;
    return formatHostPort({ host: (hasHost ? wanted : old).host, port: (hasPort ? wanted : old).port });
  }
}
