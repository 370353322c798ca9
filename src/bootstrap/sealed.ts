/**
 * Encrypts text with the shared secret (AES-256-GCM): only hosts with the secret can read or write it. Before there
 * is a cluster no certificate proves who somebody is, so these messages do not rely on their connection.
 */
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from "node:crypto";

const ALGORITHM = "aes-256-gcm";
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

export class Seal {
  readonly #key: Buffer;

  /** @param purpose gives each use its own key, so that a link's secret opens no question between members. */
  constructor(secret: string, purpose: "founding" | "link" = "founding") {
    // Slow key derivation would not help: the secret is random, and the configuration refuses short ones.
    this.#key = Buffer.from(hkdfSync("sha256", secret, "", `guacamole ${purpose}`, 32));
  }

  /** @param context must be the same for decryption, but is not sent. So an answer fits only one question. */
  close(text: string, context: string): string {
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv(ALGORITHM, this.#key, nonce).setAAD(Buffer.from(context));
    const body = Buffer.concat([cipher.update(text, "utf8"), cipher.final()]);
    return Buffer.concat([nonce, cipher.getAuthTag(), body]).toString("base64url");
  }

  /** Null: another secret or context, or damaged text. */
  open(sealed: string, context: string): string | null {
    const bytes = Buffer.from(sealed, "base64url");
    if (bytes.length < NONCE_BYTES + TAG_BYTES) return null;
    const decipher = createDecipheriv(ALGORITHM, this.#key, bytes.subarray(0, NONCE_BYTES), {
      authTagLength: TAG_BYTES,
    })
      .setAAD(Buffer.from(context))
      .setAuthTag(bytes.subarray(NONCE_BYTES, NONCE_BYTES + TAG_BYTES));
    try {
      const body = decipher.update(bytes.subarray(NONCE_BYTES + TAG_BYTES));
      return Buffer.concat([body, decipher.final()]).toString("utf8");
    } catch {
      // The error has no further information.
      return null;
    }
  }
}
