import { messageOf } from "../base/message-of.ts";
import type { HostPort } from "../config/host-port.ts";

/**
 * Tests whether the address can be listened on now. Returns the system's error code (`EADDRINUSE`, …) and
 * message, or null if the port is free.
 */
export function listenErrorOf({
  host,
  port,
}: HostPort): { readonly code: string; readonly why: string } | null {
  try {
    Bun.listen({ hostname: host === "*" ? "0.0.0.0" : host, port, socket: { data: () => undefined } }).stop(
      true,
    );
    return null;
  } catch (error) {
    const code = error instanceof Error && "code" in error ? String(error.code) : "";
    return { code, why: messageOf(error) };
  }
}
