import { systemUser } from "../../system/system-user.ts";
import { createAs } from "../process/libc.ts";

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
