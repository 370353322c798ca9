/** Reads a file that `guacamole backup-state` has written, with or without encryption. */
import { readFileSync } from "node:fs";
import { decryptState, keyIdsOfEncrypted, publicKeyOf } from "../api/backup/encrypted-state.ts";
import { err, ok, type Result } from "../base/result.ts";
import { keyIdOf } from "../cluster/backup/state-keys.ts";

/**
 * Returns the snapshot in the file. The error has the cause and the remedy.
 * @param keys secret recovery keys, which a plain file does not need.
 */
export async function openStateFile(
  file: string,
  keys: readonly string[],
): Promise<Result<Uint8Array, string>> {
  const contents = readFileSync(file);
  const text = contents.toString();
  const neededIds = keyIdsOfEncrypted(text);
  if (neededIds === null) return ok(contents);
  const idOf = (key: string) => keyIdOf(publicKeyOf(key));
  const key = keys.find((each) => neededIds.includes(idOf(each)));
  if (key === undefined) {
    const given = keys.length === 0 ? "" : `, not for ${keys.map(idOf).join(" or ")}`;
    return err(
      `${file} is encrypted for the recovery key ${neededIds.join(" or ")}${given}: name that key's file with --key`,
    );
  }
  const decrypted = await decryptState(text, key);
  return decrypted.ok
    ? ok(decrypted.value.snapshot)
    : err(`${file} is damaged (${decrypted.error}): use another backup`);
}
