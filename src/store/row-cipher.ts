/**
 * Encrypts values of the database with the member's key (AES-256-GCM, NIST SP 800-38D). Each value is
 * encrypted with a key of its own, which is derived from the member's key and a random salt that is stored
 * with the value. So the number of values is not limited, and no nonce is ever used twice with one key.
 *
 * An encrypted value consists of a version (1 byte), an identifier of the member's key (4 bytes), the salt
 * (24 bytes), the ciphertext, and the authentication tag (16 bytes).
 */
import { createCipheriv, createDecipheriv, randomFillSync } from "node:crypto";

const VERSION = 1;
const SALT_AT = 5;
const TEXT_AT = SALT_AT + 24;
const TAG_BYTES = 16;
const ALGORITHM = "aes-256-gcm";
/** A constant nonce is safe, because each derived key encrypts only one value. */
const NONCE = new Uint8Array(12);

/** Checks whether a stored value has the format of an encrypted value. Plain JSON does not. */
export function isEncrypted(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array && value.byteLength >= TEXT_AT + TAG_BYTES && value[0] === VERSION;
}

export class RowCipher {
  readonly #key: Uint8Array;
  readonly #header: Uint8Array;

  /** @param key the member's key of 32 bytes. */
  constructor(key: Uint8Array) {
    this.#key = key;
    const name = new Bun.CryptoHasher("sha256").update("guacamole store key\n").update(key).digest();
    this.#header = Uint8Array.of(VERSION, ...name.subarray(0, SALT_AT - 1));
  }

  /**
   * Encrypts a value.
   * @param place the value's location in the database, which is authenticated, so that the value cannot be
   * decrypted for another location.
   */
  encrypt(place: string, value: Uint8Array): Uint8Array {
    const sealed = new Uint8Array(TEXT_AT + value.byteLength + TAG_BYTES);
    sealed.set(this.#header);
    const salt = randomFillSync(sealed.subarray(SALT_AT, TEXT_AT));
    const cipher = createCipheriv(ALGORITHM, this.#derive(salt), NONCE);
    cipher.setAAD(Buffer.from(place));
    sealed.set(cipher.update(value), TEXT_AT);
    cipher.final();
    sealed.set(cipher.getAuthTag(), TEXT_AT + value.byteLength);
    return sealed;
  }

  /**
   * Decrypts a value. Returns null if the value is damaged, or was not encrypted for this location with this
   * key.
   */
  decrypt(place: string, sealed: unknown): Uint8Array | null {
    if (!isEncrypted(sealed) || this.isOfOtherKey(sealed)) return null;
    const decipher = createDecipheriv(ALGORITHM, this.#derive(sealed.subarray(SALT_AT, TEXT_AT)), NONCE);
    decipher.setAAD(Buffer.from(place));
    const textEnd = sealed.byteLength - TAG_BYTES;
    decipher.setAuthTag(sealed.subarray(textEnd));
    const value = decipher.update(sealed.subarray(TEXT_AT, textEnd));
    try {
      decipher.final();
      return value;
    } catch {
      // The authentication tag does not match.
      return null;
    }
  }

  /** Checks whether a value was encrypted with another key, by the key identifier in its header. */
  isOfOtherKey(sealed: Uint8Array): boolean {
    return this.#header.some((byte, at) => sealed[at] !== byte);
  }

  #derive(salt: Uint8Array): Uint8Array {
    return new Bun.CryptoHasher("sha256", this.#key).update(salt).digest();
  }
}
