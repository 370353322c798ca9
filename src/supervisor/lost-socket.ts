/**
 * Detects that PostgreSQL's Unix socket is gone. Programs that clean up temporary files remove sockets.
 * PostgreSQL does not notice that, and creates its socket only when it starts.
 */
import { accessSync, constants, existsSync } from "node:fs";
import { join } from "node:path";
import type { ListenSettings } from "../cluster/managed-settings.ts";
import type { Refusal } from "../cluster/status/refusal.ts";

/** Returns the refusal that describes the missing socket, or null if the server's socket exists. */
export function detectLostSocket({
  socketDirectory: directory,
  port,
}: Pick<ListenSettings, "socketDirectory" | "port">): Refusal | null {
  const path = join(directory, `.s.PGSQL.${port}`);
  // A socket in the abstract namespace has no file.
  if (directory.startsWith("@") || existsSync(path)) return null;
  try {
    accessSync(directory, constants.W_OK | constants.X_OK);
    return { cause: "socket", why: `its Unix socket ${path} was removed` };
  } catch {
    return {
      cause: "socket-directory",
      why: `the directory ${directory} of its Unix socket is gone, or not writable`,
    };
  }
}
