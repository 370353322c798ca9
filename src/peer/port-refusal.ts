import { connect } from "node:net";
import { type Address, parseAddress } from "./address.ts";
import { hostsToDial } from "./known-addresses.ts";

/**
 * A host refuses a connection within one round trip. After this timeout, a new attempt is faster than waiting
 * for TCP's retransmission.
 */
const CONNECT_TIMEOUT_MS = 500;

/**
 * Checks whether the host actively refuses connections to `host:port` at all its known IP addresses, which
 * shows that nothing listens there. Returns false if something listens or nothing answers. Never rejects.
 */
export async function isPortRefusing(address: string): Promise<boolean> {
  const parsed = parseAddress(address);
  if (!parsed.ok) return false;
  const { host, port } = parsed.value;
  return (await Promise.all(hostsToDial(host).map((each) => isRefusing({ host: each, port })))).every(
    Boolean,
  );
}

function isRefusing(target: Address): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(target);
    const finish = (isRefused: boolean): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(isRefused);
    };
    const timer = setTimeout(() => finish(false), CONNECT_TIMEOUT_MS);
    socket.on("connect", () => finish(false));
    socket.on("error", (error: NodeJS.ErrnoException) => finish(error.code === "ECONNREFUSED"));
  });
}
