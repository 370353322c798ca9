import type { PortCertificate } from "../../cluster/status/health-notice.ts";
import { createAs, steerConnections } from "../process/libc.ts";
import { systemUser } from "../process/spawn.ts";

export interface SharedPortOptions {
  readonly hostname: string;
  readonly port: number;
  /** Null: without TLS. */
  readonly certificates: readonly PortCertificate[] | null;
  readonly answer: (request: Request) => Response;
}

export interface SharedPort {
  close(): void;
}

/** Who gets the connections to a port that two processes listen on: whoever came first, or second. One that is alone gets all. */
export type Listener = "first" | "second";

/**
 * Listens on a port beside another process of the same system user (`SO_REUSEPORT`).
 *
 * @throws where another user's process is there, or one that does not share.
 */
export function openSharedPort({ hostname, port, certificates, answer }: SharedPortOptions): SharedPort {
  const server = Bun.serve({
    hostname,
    port,
    reusePort: true,
    development: false,
    ...(certificates === null ? {} : { tls: [...certificates] }),
    fetch: answer,
  });
  return { close: () => void server.stop(false) };
}

/**
 * How a member has to open the ports that it shares with its supervisor: the kernel lets only sockets of one system user share one, and a
 * member may run as root.
 *
 * @param user that the supervisor runs as.
 */
export function openingFor(user: string): <Made>(open: () => Made) => Made {
  if (process.getuid?.() !== 0) return (open) => open();
  try {
    const { uid } = systemUser(user);
    return (open) => createAs(uid, open);
  } catch {
    // Without that user there is no supervisor either, and whoever starts it says so.
    return (open) => open();
  }
}

/** For every port that this process shares. */
export function giveConnectionsTo(listener: Listener): void {
  steerConnections(listener === "first" ? 0 : 1);
}
