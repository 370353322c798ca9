import { systemUser } from "../../system/system-user.ts";
import { createAs } from "../process/libc.ts";

/**
 * Returns the wrapper in which a member must open the ports that it shares with its supervisor. The kernel
 * lets only sockets of the same system user share a port. So a member that runs as root creates its sockets
 * as the supervisor's user.
 *
 * @param user the system user that the supervisor runs as.
 */
export function portOpenerFor(user: string): <Opened>(open: () => Opened) => Opened {
  if (process.getuid?.() !== 0) return (open) => open();
  try {
    const { uid } = systemUser(user);
    return (open) => createAs(uid, open);
  } catch {
    // If that user does not exist, there is no supervisor either, and the code that starts the supervisor
    // reports the error.
    return (open) => open();
  }
}
