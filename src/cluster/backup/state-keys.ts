/**
 * Defines the public keys for which the cluster state in a backup is encrypted, and the name of the file that
 * holds that state (`roadmap/0022-backups.md`).
 */

export const PUBLIC_KEY_PREFIX = "gcm_backup_public.";
export const PUBLIC_KEY = /^gcm_backup_public\.[0-9a-f]{64}$/;
/** The limit for the number of keys. The ids of all keys must fit into one file name. */
export const KEYS_MAX = 8;

const KEY_ID_LENGTH = 12;
const STATE_FILE_PATTERN = /^guacamole-state((?:\.[0-9a-f]{12})+)\.jwe$/;

/** The encrypted cluster state, with the ids of the keys that can decrypt it. */
export interface EncryptedClusterState {
  readonly keyIds: readonly string[];
  readonly text: string;
}

/** Returns the id by which people refer to a key, which is the first digits of its public key. */
export function keyIdOf(publicKey: string): string {
  return publicKey.slice(PUBLIC_KEY_PREFIX.length, PUBLIC_KEY_PREFIX.length + KEY_ID_LENGTH);
}

/**
 * Returns the name of the file with the encrypted cluster state. The name contains the key ids, so a listing
 * of a backup's files shows which keys can decrypt the state.
 */
export function stateFileName(keyIds: readonly string[]): string {
  return `guacamole-state.${keyIds.join(".")}.jwe`;
}

/** Returns the key ids in the name of a cluster state file, or null for any other file name. */
export function keyIdsOfFile(name: string): readonly string[] | null {
  return STATE_FILE_PATTERN.exec(name)?.[1]?.slice(1).split(".") ?? null;
}

/**
 * Derives the field `stateKeys` of a `Backup` from the file names at the top of the backup's data directory.
 */
export function stateKeysAmong(names: readonly string[]): { readonly stateKeys?: readonly string[] } {
  const stateKeys = names.map(keyIdsOfFile).find((ids) => ids !== null);
  return stateKeys === undefined ? {} : { stateKeys };
}
