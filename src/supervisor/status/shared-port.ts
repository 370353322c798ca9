import type { PortCertificate } from "../../cluster/status/health-notice.ts";
import { steerConnections } from "../process/libc.ts";

export interface SharedPortOptions {
  readonly hostname: string;
  readonly port: number;
  /** Null: without TLS. */
  readonly certificates: readonly PortCertificate[] | null;
  readonly answer: (request: Request) => Response | Promise<Response>;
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

/** For every port that this process shares. */
export function giveConnectionsTo(listener: Listener): void {
  steerConnections(listener === "first" ? 0 : 1);
}
