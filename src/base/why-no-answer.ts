import { messageOf } from "./message-of.ts";

/** Why a `fetch` failed. The error's code, because the runtime's messages talk about URLs and typos. */
export function whyNoAnswer(error: unknown): string {
  if (error instanceof Error && error.name === "TimeoutError") return "no answer in time";
  return error instanceof Error && "code" in error ? String(error.code) : messageOf(error);
}
