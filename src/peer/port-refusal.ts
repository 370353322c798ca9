import { connect } from "node:net";
import { type Address, parseAddress } from "./address.ts";
import { hostsToDial } from "./known-addresses.ts";

/** A refusal comes within a round trip. A new attempt is sooner than TCP's next one. */
const ANSWER_MS = 500;

/** Whether the host itself says that nothing listens at `host:port`. False: something does, or there is no answer. Never rejects. */
export async function isPortRefusing(address: string): Promise<boolean> {
  const parsed = parseAddress(address);
  if (!parsed.ok) return false;
  const { host, port } = parsed.value;
  return (await Promise.all(hostsToDial(host).map((each) => isRefusing({ host: each, port })))).every(
    Boolean,
  );
}

function isRefusing(place: Address): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(place);
    const end = (isRefused: boolean): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(isRefused);
    };
    const timer = setTimeout(() => end(false), ANSWER_MS);
    socket.on("connect", () => end(false));
    socket.on("error", (error: NodeJS.ErrnoException) => end(error.code === "ECONNREFUSED"));
  });
}
