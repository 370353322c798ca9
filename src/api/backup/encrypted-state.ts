/**
 * Encrypts the cluster state for the owner's public keys, as a JWE (RFC 7516) with X25519 and AES-256-GCM. No
 * host has a key that decrypts it.
 */

import { gunzipSync, gzipSync } from "node:zlib";
import { exportJWK, GeneralEncrypt, type GeneralJWE, generalDecrypt, generateKeyPair, importJWK } from "jose";
import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import { nullOnError } from "../../base/on-error.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type EncryptedClusterState, keyIdOf, PUBLIC_KEY_PREFIX } from "../../cluster/backup/state-keys.ts";

const ALGORITHM = "ECDH-ES+A256KW";
const ENCRYPTION = "A256GCM";
const CURVE = { kty: "OKP", crv: "X25519" } as const;
const SECRET_PREFIX = "gcm_backup_secret.";
/** The text form of a secret key: the prefix, the public half and the private half. */
export const SECRET_KEY = /^gcm_backup_secret\.([0-9a-f]{64})\.([0-9a-f]{64})$/;
/** The limit on the decompressed state, so that a forged file cannot exhaust the memory. */
const STATE_BYTES_MAX = 256 * 2 ** 20;

export interface DecryptedState {
  /** The cluster state, as a Raft snapshot. */
  readonly snapshot: Uint8Array;
  /** When the state was encrypted, by the wall clock. */
  readonly sealedAtMs: number;
}

/** Generates a key pair. @returns the secret key in its text form, which includes the public half. */
export async function createSecretKey(): Promise<string> {
  const { privateKey } = await generateKeyPair(ALGORITHM, { crv: CURVE.crv, extractable: true });
  const { x = "", d = "" } = await exportJWK(privateKey);
  return `${SECRET_PREFIX}${[x, d].map((part) => Buffer.from(part, "base64url").toString("hex")).join(".")}`;
}

/** Returns the public half of a secret key, in the form that the spec has. */
export function publicKeyOf(secretKey: string): string {
  return `${PUBLIC_KEY_PREFIX}${SECRET_KEY.exec(secretKey)?.[1]}`;
}

/**
 * Encrypts the state so that any one of the keys can decrypt it.
 * @throws {Error} for a key that is not a point on the curve.
 */
export async function encryptState(
  { snapshot, sealedAtMs }: DecryptedState,
  publicKeys: readonly string[],
): Promise<EncryptedClusterState> {
  const encryption = new GeneralEncrypt(gzipSync(snapshot)).setProtectedHeader({
    enc: ENCRYPTION,
    sealedAtMs,
  });
  for (const publicKey of publicKeys) {
    const x = hexToBase64Url(publicKey.slice(PUBLIC_KEY_PREFIX.length));
    encryption
      .addRecipient(await importJWK({ ...CURVE, x }, ALGORITHM))
      .setUnprotectedHeader({ alg: ALGORITHM, kid: keyIdOf(publicKey) });
  }
  return { keyIds: publicKeys.map(keyIdOf), text: JSON.stringify(await encryption.encrypt()) };
}

/** Returns the ids of the keys that decrypt this text, or null if the text is no encrypted state. */
export function keyIdsOfEncrypted(text: string): readonly string[] | null {
  const recipients = nullOnError(() => (parseJson(text) as Partial<GeneralJWE>).recipients);
  return Array.isArray(recipients) ? recipients.map((recipient) => String(recipient?.header?.kid)) : null;
}

/**
 * Decrypts the state. An error is the library's message, and means that the key is the wrong one or that the
 * file is damaged.
 */
export async function decryptState(text: string, secretKey: string): Promise<Result<DecryptedState, string>> {
  const [, x = "", d = ""] = SECRET_KEY.exec(secretKey) ?? [];
  try {
    const key = await importJWK({ ...CURVE, x: hexToBase64Url(x), d: hexToBase64Url(d) }, ALGORITHM);
    const { plaintext, protectedHeader } = await generalDecrypt(parseJson(text) as GeneralJWE, key, {
      keyManagementAlgorithms: [ALGORITHM],
      contentEncryptionAlgorithms: [ENCRYPTION],
    });
    const snapshot = gunzipSync(plaintext, { maxOutputLength: STATE_BYTES_MAX });
    return ok({ snapshot, sealedAtMs: Math.floor(Number(protectedHeader?.["sealedAtMs"] ?? 0)) });
  } catch (error) {
    return err(messageOf(error));
  }
}

/**
 * Checks whether the public and the private half of a secret key belong together. A key that was typed in
 * from paper may have a wrong digit.
 */
export async function isIntactKey(secretKey: string): Promise<boolean> {
  const encrypted = await encryptState({ snapshot: new Uint8Array(), sealedAtMs: 0 }, [
    publicKeyOf(secretKey),
  ]).catch(() => null);
  return encrypted !== null && (await decryptState(encrypted.text, secretKey)).ok;
}

function hexToBase64Url(hex: string): string {
  return Buffer.from(hex, "hex").toString("base64url");
}
