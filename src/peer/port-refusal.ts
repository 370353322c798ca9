import { connect } from "node:net";
import { parseAddress } from "./address.ts";

/** A refusal comes within a round trip. A new attempt is sooner than TCP's next one. */
const ANSWER_MS = 500;

/** Whether the host itself says that nothing listens at `host:port`. False: something does, or there is no answer. Never rejects. */
export function isPortRefusing(address: string): Promise<boolean> {
  const parsed = parseAddress(address);
  if (!parsed.ok) return Promise.resolve(false);
  return new Promise((resolve) => {
    const socket = connect(parsed.value);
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
