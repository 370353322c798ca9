import type { HostPort } from "../../config/host-port.ts";
import { listenErrorOf } from "../try-port.ts";

/**
 * Checks that this member can listen on its peer port. It is called before anything is written that makes
 * this host a member.
 *
 * @returns a sentence on why it cannot, or null if it can.
 */
export function peerPortProblem({ host, port }: HostPort): string | null {
  const failure = listenErrorOf({ host, port });
  if (failure === null) return null;
  if (failure.code === "EADDRINUSE")
    return `Port ${port} on ${host}, for the connections between members, is in use.`;
  return `This member cannot listen for the others on ${host}, port ${port}: ${failure.why}.`;
}
