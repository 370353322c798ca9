/** Writes and reads the file with the secret key that decrypts the cluster state in backups. */
import { open, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { createSecretKey, isIntactKey, publicKeyOf, SECRET_KEY } from "../../api/backup/encrypted-state.ts";
import { messageOf } from "../../base/message-of.ts";
import { KEYS_MAX, keyIdOf, PUBLIC_KEY_PREFIX } from "../../cluster/backup/state-keys.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { nameOfFile, readText } from "../client/read-text.ts";

/**
 * Creates a key pair for a cluster that does not exist yet. Either both files are written, or neither.
 * @returns the public key.
 * @throws {CliError}
 */
export async function writeKeyPair(file: string, publicKeyFile: string): Promise<string> {
  const secretKey = await createSecretKey();
  const publicKey = publicKeyOf(secretKey);
  await writeKeyFile(file, secretKey, null);
  try {
    await writeNewFile(publicKeyFile, `${publicKey}\n`);
  } catch (error) {
    await rm(file);
    throw error;
  }
  return publicKey;
}

/**
 * Writes the secret key to a new file, and never replaces an existing file. The key is synced to disk when
 * this returns.
 * @throws {CliError}
 */
export async function writeKeyFile(file: string, secretKey: string, cluster: string | null): Promise<void> {
  const publicKey = publicKeyOf(secretKey);
  const text = [
    `# Secret key ${keyIdOf(publicKey)} for the backups of ${cluster === null ? "a guacamole cluster" : `the guacamole cluster '${cluster}'`}.`,
    "# Keep it away from the hosts and the backups. After the loss of all hosts: guacamole recover from-backup --key FILE",
    `# ${publicKey}`,
    secretKey,
    "",
  ].join("\n");
  await writeNewFile(file, text);
}

async function writeNewFile(file: string, text: string): Promise<void> {
  const handle = await open(file, "wx", 0o600).catch((error: unknown) => {
    const exists = error instanceof Error && "code" in error && error.code === "EEXIST";
    throw exists
      ? new CliError(EXIT.usage, `${file} already exists`, "Choose another file: backups may need this one.")
      : fileWriteError(file, error);
  });
  try {
    await handle.writeFile(text);
    await handle.sync();
    const directory = await open(dirname(file), "r");
    await directory.sync().finally(() => directory.close());
  } catch (error) {
    await rm(file, { force: true });
    throw fileWriteError(file, error);
  } finally {
    await handle.close();
  }
}

function fileWriteError(file: string, error: unknown): CliError {
  return new CliError(EXIT.usage, `${file} cannot be written: ${messageOf(error)}`, "Nothing was changed.");
}

/**
 * Reads the secret keys from a key file, or from several key files that were concatenated. No error message
 * shows any of the file's text.
 * @throws {CliError}
 */
export async function readKeyFile(file: string): Promise<readonly string[]> {
  // The key may come from an email, a password manager or paper, and so may be wrapped, indented, quoted or
  // in capitals.
  const text = (await readText(file)).toLowerCase().replace(/\s+/g, "");
  const keys = [...new Set(text.match(/gcm_backup_secret\.(?:[0-9a-f]{64}\.[0-9a-f]{64})?/g) ?? [])];
  const refuse = (why: string) =>
    new CliError(
      EXIT.usage,
      `${nameOfFile(file)} ${why}`,
      "Use the file that 'guacamole backup key create FILE' wrote.",
    );
  if (keys.length === 0)
    throw refuse(text.includes(PUBLIC_KEY_PREFIX) ? "has only a public key" : "has no backup key");
  if (keys.length > KEYS_MAX) throw refuse(`has more than ${KEYS_MAX} keys`);
  for (const key of keys)
    if (!SECRET_KEY.test(key) || !(await isIntactKey(key)))
      throw refuse("has a damaged key: a character is wrong or missing");
  return keys;
}
