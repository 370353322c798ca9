/** Asks the kernel about another process's Unix socket, of whose queues `/proc` shows nothing. */
import { closeSync, readSync, writeSync } from "node:fs";
import { AF_UNIX, openSocketDiagnostics } from "./libc.ts";

const SOCK_DIAG_BY_FAMILY = 20;
const NLM_F_REQUEST = 1;
const UDIAG_SHOW_RQLEN = 0x10;

/** The memory of what the socket has sent and its peer has not read. Null: there is no such socket, or the kernel does not tell. */
export function unreadByPeer(inode: number): number | null {
  const file = openSocketDiagnostics();
  if (file === null) return null;
  try {
    // These are `nlmsghdr` and `unix_diag_req`, in which all ones mean any state and any cookie.
    const header = [40, SOCK_DIAG_BY_FAMILY | (NLM_F_REQUEST << 16), 0, 0];
    writeSync(file, Uint32Array.of(...header, AF_UNIX, ~0, inode, UDIAG_SHOW_RQLEN, ~0, ~0));
    const answer = Buffer.alloc(256);
    readSync(file, answer);
    // `unix_diag_rqlen` is the first attribute behind `unix_diag_msg`.
    return answer.readUInt16LE(4) === SOCK_DIAG_BY_FAMILY ? answer.readUInt32LE(40) : null;
  } finally {
    closeSync(file);
  }
}
