import { messageOf } from "../base/message-of.ts";
import type { HostPort } from "../config/host-port.ts";

/** Why the port cannot be opened now: the system's code (`EADDRINUSE`, …) and its message. Null: the port is free. */
export function tryPort({ host, port }: HostPort): { readonly code: string; readonly why: string } | null {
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
