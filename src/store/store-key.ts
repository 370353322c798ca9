/**
 * The key that encrypts secrets in the database: the CA's private key, and passwords in rules for connections. Each member has its own,
 * in a file beside its database. The file can be a symbolic link to where the host keeps secrets.
 */

import { randomBytes } from "node:crypto";
import { chmodSync, lstatSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { LENT_KEY_VARIABLE } from "../base/lent-key.ts";
import { messageOf } from "../base/message-of.ts";
import { writeDurably } from "../disk/durable-file.ts";
import { REJOIN, StoreError } from "./store-error.ts";

export const KEY_BYTES = 32;

/** The key, if its file is a link to where somebody else keeps it. Null: it is the member's own, and stays. */
export function keyKeptElsewhere(path: string): string | null {
  const link = lstatSync(path, { throwIfNoEntry: false });
  if (link?.isSymbolicLink() !== true) return null;
  const key = readStoreKey(path);
  return key === null ? null : Buffer.from(key).toString("hex");
}

/** The key file of a database, unless another one is configured. */
export function storeKeyPathOf(databasePath: string): string {
  return join(dirname(databasePath), "store.key");
}

/**
 * Null if there is none.
 *
 * @throws {StoreError} if it is invalid, cannot be read, or can be read by others.
 */
export function readStoreKey(path: string): Uint8Array | null {
  const lent = process.env[LENT_KEY_VARIABLE];
  // The place of a credential may not even be looked at once its unit has stopped.
  const file = lent === undefined ? readPrivately(path) : null;
  const text = lent ?? file?.text;
  if (text === undefined) return null;
  if (file !== null && !isPrivate(file) && !isOnlyOpenToGroup(path, file))
    throw new StoreError(`${path} can be read by other users of this host: chmod 600 ${path}`);
  if (!/^[0-9a-f]{64}\n?$/.test(text))
    throw new StoreError(`${path} is not a key of guacamole: restore the right one, or ${REJOIN}`);
  return Buffer.from(text.trim(), "hex");
}

/** Takes away the access that a volume has given the key's group. @returns whether there was any. */
export function closeKeyToGroup(path: string): boolean {
  const file = process.env[LENT_KEY_VARIABLE] === undefined ? readPrivately(path) : null;
  if (file === null || isPrivate(file) || !isOnlyOpenToGroup(path, file)) return false;
  chmodSync(path, file.mode & 0o700);
  return true;
}

/** Creates a key, durably, before anything is encrypted with it. @throws errors of the disk. */
export function makeStoreKey(path: string): Uint8Array {
  const key = randomBytes(KEY_BYTES);
  writeDurably(path, `${key.toString("hex")}\n`);
  return key;
}

interface KeyFile {
  readonly text: string;
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
}

/**
 * systemd gives a service its credentials as files of root's, with an access list that names the service's user alone. That shows as rights
 * of the group.
 */
function isPrivate({ mode, uid, gid }: KeyFile): boolean {
  const isCredential = uid === 0 && gid === 0 && (mode & 0o777) === 0o440;
  return isCredential || (mode & 0o077) === 0;
}

/**
 * A volume gives its group access to every file (`fsGroup` in Kubernetes). The member's next start takes it away if the key is the member's
 * own, so no reader refuses such a key. Root also reads for the member that owns the directory.
 */
function isOnlyOpenToGroup(path: string, { mode, uid }: KeyFile): boolean {
  const reader = process.getuid?.();
  const isOwn = uid === reader || (reader === 0 && uid === statSync(dirname(path)).uid);
  return isOwn && (mode & 0o007) === 0;
}

/** Null: there is no such file. One that may not be looked at is there. */
function readPrivately(path: string): KeyFile | null {
  try {
    const { mode, uid, gid } = statSync(path);
    return { text: readFileSync(path, "utf8"), mode, uid, gid };
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return null;
    const reason = messageOf(error);
    throw new StoreError(`cannot read ${path}: ${reason}`, { cause: error });
  }
}
