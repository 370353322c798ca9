/**
 * Caches the addresses to which host names last resolved, for a member that starts while DNS is down. The
 * file is not fsynced: if it is lost, the names are simply looked up again.
 */
import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { record, texts } from "../../cluster/messages/fields.ts";
import { writeAtomically } from "../../disk/durable-file.ts";
import type { KnownAddresses } from "../../peer/known-addresses.ts";
import { readJson } from "../../supervisor/json-file.ts";

const FILE = "addresses.json";

export function readAddresses(dataDirectory: string, log: Log): KnownAddresses {
  try {
    const read = readJson(join(dataDirectory, FILE));
    if (!read.ok) throw new Error(read.error);
    const entries = Object.entries(record(read.value ?? {}, FILE));
    return new Map(entries.map(([host, addresses]) => [host, texts(addresses, host)]));
  } catch (error) {
    log.warn("member.addresses-not-read", { why: messageOf(error) });
    return new Map();
  }
}

export function writeAddresses(dataDirectory: string, addresses: KnownAddresses): void {
  writeAtomically(join(dataDirectory, FILE), `${JSON.stringify(Object.fromEntries(addresses))}\n`, 0o600);
}
