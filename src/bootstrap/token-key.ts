/**
 * Encrypts a join token for one host (ECDH on P-256). The cluster's secret cannot do that, because every host
 * that has ever had the file knows it.
 */
import { createECDH } from "node:crypto";
import { SharedSecretCipher } from "./sealed.ts";

/** A key pair that exists only in the memory of one process. */
export class TokenKey {
  readonly #pair = createECDH("prime256v1");
  readonly publicKey = this.#pair.generateKeys("hex");

  /** Encrypts a token for the holder of a public key. Returns null if that is no valid key. */
  static encryptFor(publicKey: string, token: string): string | null {
    const sender = new TokenKey();
    const encrypted = sender.#cipherWith(publicKey)?.encrypt(token, publicKey);
    return encrypted === undefined ? null : `${sender.publicKey}.${encrypted}`;
  }

  /** Returns the token, or null if it was encrypted for another key. */
  decrypt(text: string): string | null {
    const [senderKey = "", encrypted = ""] = text.split(".");
    return this.#cipherWith(senderKey)?.decrypt(encrypted, this.publicKey) ?? null;
  }

  #cipherWith(otherKey: string): SharedSecretCipher | null {
    try {
      return new SharedSecretCipher(this.#pair.computeSecret(otherKey, "hex", "hex"));
    } catch {
      // The error only says that the other key is no point on the curve, so it is dropped.
      return null;
    }
  }
}
