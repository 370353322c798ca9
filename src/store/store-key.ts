/**
 * Reads and creates the key that encrypts the secrets in the member's database, such as the CA's private key
 * and the passwords in `pg_hba.conf` rules. Each member has its own key, in a file beside its database. The
 * file can be a symbolic link to wherever the host stores secrets.
 */

import { randomBytes } from "node:crypto";
import { chmodSync, lstatSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { STORE_KEY_VARIABLE } from "../base/store-key-variable.ts";
import { writeDurably } from "../disk/durable-file.ts";
import { REJOIN_REMEDY, readIfPresent, StoreError } from "./store-error.ts";

export const KEY_BYTES = 32;

/**
 * Returns the key in hexadecimal if the key file is a symbolic link, whose target may disappear when the
 * member's service stops. Returns null for an ordinary file, which remains readable, and for a missing key.
 */
export function readSymlinkedKey(path: string): string | null {
  const link = lstatSync(path, { throwIfNoEntry: false });
  if (link?.isSymbolicLink() !== true) return null;
  const key = readStoreKey(path);
  return key === null ? null : Buffer.from(key).toString("hex");
}

/** Returns the default path of a database's key file. */
export function storeKeyPathOf(databasePath: string): string {
  return join(dirname(databasePath), "store.key");
}

/**
 * Reads the key from the environment variable that the supervisor sets, or else from the key file. Returns
 * null if there is no key.
 *
 * @throws {StoreError} if the key is invalid, or if the file cannot be read or is readable by other users.
 */
export function readStoreKey(path: string): Uint8Array | null {
  const keyFromEnvironment = process.env[STORE_KEY_VARIABLE];
  // The file is not touched if the key is in the environment, because the directory of a systemd credential
  // may be inaccessible once its unit has stopped.
  const file = keyFromEnvironment === undefined ? readKeyFile(path) : null;
  const text = keyFromEnvironment ?? file?.text;
  if (text === undefined) return null;
  if (file !== null && !isPrivate(file) && !isOnlyOpenToGroup(path, file))
    throw new StoreError(`${path} can be read by other users of this host: chmod 600 ${path}`);
  if (!/^[0-9a-f]{64}\n?$/.test(text))
    throw new StoreError(`${path} is not a key of guacamole: restore the right one, or ${REJOIN_REMEDY}`);
  return Buffer.from(text.trim(), "hex");
}

/**
 * Removes the group permissions that a mounted volume has added to the key file.
 * @returns whether any permissions were removed.
 */
export function revokeGroupAccessToKey(path: string): boolean {
  const file = process.env[STORE_KEY_VARIABLE] === undefined ? readKeyFile(path) : null;
  if (file === null || isPrivate(file) || !isOnlyOpenToGroup(path, file)) return false;
  chmodSync(path, file.mode & 0o700);
  return true;
}

/**
 * Creates a random key, and stores it durably before anything is encrypted with it.
 * @throws any disk error.
 */
export function createStoreKey(path: string): Uint8Array {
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
 * Checks whether the key file is closed to other users. A systemd credential is accepted too. It belongs to
 * root, and has an access control list that names only the service's user, which shows up as group
 * permissions in the mode.
 */
function isPrivate({ mode, uid, gid }: KeyFile): boolean {
  const isCredential = uid === 0 && gid === 0 && (mode & 0o777) === 0o440;
  return isCredential || (mode & 0o077) === 0;
}

/**
 * Checks whether the key file belongs to the member's user, and gives no access to users outside its group. A
 * mounted volume gives its group access to every file (`fsGroup` in Kubernetes). The member removes that
 * access at its next start, so such a key file is not refused. If root is reading, the owner of the directory
 * is also accepted as the member's user.
 */
function isOnlyOpenToGroup(path: string, { mode, uid }: KeyFile): boolean {
  const readerUid = process.getuid?.();
  const isOwnedByMember = uid === readerUid || (readerUid === 0 && uid === statSync(dirname(path)).uid);
  return isOwnedByMember && (mode & 0o007) === 0;
}

/**
 * Reads the key file with its owner and mode, or returns null if the file does not exist. A file that cannot
 * be accessed throws, so that it is not mistaken for a missing file.
 */
function readKeyFile(path: string): KeyFile | null {
  return readIfPresent(path, () => {
    const { mode, uid, gid } = statSync(path);
    return { text: readFileSync(path, "utf8"), mode, uid, gid };
  });
}
