/** The keys for which the cluster state in a backup is encrypted, and the name of that file (`roadmap/0022-backups.md`). */

export const PUBLIC_KEY_PREFIX = "gcm_backup_public.";
export const PUBLIC_KEY = /^gcm_backup_public\.[0-9a-f]{64}$/;
/** Their ids must fit into one file name. */
export const KEYS_MAX = 8;

const ID_LENGTH = 12;
const STATE_FILE = /^guacamole-state((?:\.[0-9a-f]{12})+)\.jwe$/;

/** The cluster state, encrypted. */
export interface SealedState {
  readonly keyIds: readonly string[];
  readonly text: string;
}

/** What people call a key: the beginning of its public half. */
export function keyIdOf(publicKey: string): string {
  return publicKey.slice(PUBLIC_KEY_PREFIX.length, PUBLIC_KEY_PREFIX.length + ID_LENGTH);
}

/** The name has the keys, so the list of a backup's files says what opens it. */
export function stateFileName(keyIds: readonly string[]): string {
  return `guacamole-state.${keyIds.join(".")}.jwe`;
}

/** Null: it is another file. */
export function keyIdsOfFile(name: string): readonly string[] | null {
  return STATE_FILE.exec(name)?.[1]?.slice(1).split(".") ?? null;
}

/** The field of `Backup`, from the names at the top of its data directory. */
export function stateKeysAmong(names: readonly string[]): { readonly stateKeys?: readonly string[] } {
  const stateKeys = names.map(keyIdsOfFile).find((ids) => ids !== null);
  return stateKeys === undefined ? {} : { stateKeys };
}
