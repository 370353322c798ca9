import { err, ok, type Result } from "../base/result.ts";

export interface Address {
  readonly host: string;
  readonly port: number;
}

/**
 * Parses `host:port`. An IPv6 address needs brackets, as in `[::1]:8009`. Port 0 means any free port, and is
 * valid only for listening.
 */
export function parseAddress(text: string): Result<Address, string> {
  const match = /^(?:\[([0-9a-fA-F:.]+)\]|([^:[\]\s]+)):(\d{1,5})$/.exec(text);
  const host = match?.[1] ?? match?.[2];
  const port = Number(match?.[3]);
  if (host === undefined || port > 65_535) return err(`'${text}' is not an address like 10.0.0.1:8009`);
  return ok({ host, port });
}
