/**
 * Encrypts values of the database with the member's key (AES-256-GCM, NIST SP 800-38D). Each value is
 * encrypted with a key of its own, which is derived from the member's key and a random salt that is stored
 * with the value. So the number of values is not limited, and no nonce is ever used twice with one key.
 *
 * An encrypted value consists of a version (1 byte), an identifier of the member's key (4 bytes), the salt
 * (24 bytes), the ciphertext, and the authentication tag (16 bytes).
 */
import { createCipheriv, createDecipheriv, randomFillSync } from "node:crypto";

const FORMAT_VERSION = 1;
const SALT_OFFSET = 5;
const CIPHERTEXT_OFFSET = SALT_OFFSET + 24;
const TAG_BYTES = 16;
const ALGORITHM = "aes-256-gcm";
/** A constant nonce is safe, because each derived key encrypts only one value. */
const NONCE = new Uint8Array(12);

/** Checks whether a stored value has the format of an encrypted value. Plain JSON does not. */
export function isEncrypted(value: unknown): value is Uint8Array {
  return (
    value instanceof Uint8Array &&
    value.byteLength >= CIPHERTEXT_OFFSET + TAG_BYTES &&
    value[0] === FORMAT_VERSION
  );
}

export class RowCipher {
  readonly #key: Uint8Array;
  readonly #header: Uint8Array;

  /** @param key the member's key of 32 bytes. */
  constructor(key: Uint8Array) {
    this.#key = key;
    const keyHash = new Bun.CryptoHasher("sha256").update("guacamole store key\n").update(key).digest();
    this.#header = Uint8Array.of(FORMAT_VERSION, ...keyHash.subarray(0, SALT_OFFSET - 1));
  }

  /**
   * Encrypts a value.
   * @param location the value's location in the database, which is authenticated, so that the value cannot be
   * decrypted for another location.
   */
  encrypt(location: string, value: Uint8Array): Uint8Array {
    const encrypted = new Uint8Array(CIPHERTEXT_OFFSET + value.byteLength + TAG_BYTES);
    encrypted.set(this.#header);
    const salt = randomFillSync(encrypted.subarray(SALT_OFFSET, CIPHERTEXT_OFFSET));
    const cipher = createCipheriv(ALGORITHM, this.#deriveKey(salt), NONCE);
    cipher.setAAD(Buffer.from(location));
    encrypted.set(cipher.update(value), CIPHERTEXT_OFFSET);
    cipher.final();
    encrypted.set(cipher.getAuthTag(), CIPHERTEXT_OFFSET + value.byteLength);
    return encrypted;
  }

  /**
   * Decrypts a value. Returns null if the value is damaged, or was not encrypted for this location with this
   * key.
   */
  decrypt(location: string, encrypted: unknown): Uint8Array | null {
    if (!isEncrypted(encrypted) || this.usesOtherKey(encrypted)) return null;
    const decipher = createDecipheriv(
      ALGORITHM,
      this.#deriveKey(encrypted.subarray(SALT_OFFSET, CIPHERTEXT_OFFSET)),
      NONCE,
    );
    decipher.setAAD(Buffer.from(location));
    const ciphertextEnd = encrypted.byteLength - TAG_BYTES;
    decipher.setAuthTag(encrypted.subarray(ciphertextEnd));
    const value = decipher.update(encrypted.subarray(CIPHERTEXT_OFFSET, ciphertextEnd));
    try {
      decipher.final();
      return value;
    } catch {
      // The authentication tag does not match.
      return null;
    }
  }

  /** Checks whether a value was encrypted with another key, by the key identifier in its header. */
  usesOtherKey(encrypted: Uint8Array): boolean {
    return this.#header.some((byte, at) => encrypted[at] !== byte);
  }

  #deriveKey(salt: Uint8Array): Uint8Array {
    return new Bun.CryptoHasher("sha256", this.#key).update(salt).digest();
  }
}
