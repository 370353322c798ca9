/**
 * Encrypts and authenticates text with a shared secret (AES-256-GCM), so that only hosts with the secret can
 * read or write it. Before a cluster exists, no certificate proves a host's identity, so these messages do
 * not rely on the security of their connection.
 */
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from "node:crypto";

const ALGORITHM = "aes-256-gcm";
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

export class SharedSecretCipher {
  readonly #key: Buffer;

  /**
   * @param purpose gives each use its own key, so that the secret of a link between sites cannot decrypt a
   * request between members. `founding` is the bootstrap.
   */
  constructor(secret: string, purpose: "founding" | "link" = "founding") {
    // A slow key derivation would not help, because the secret is random and the configuration refuses short
    // ones.
    this.#key = Buffer.from(hkdfSync("sha256", secret, "", `guacamole ${purpose}`, 32));
  }

  /**
   * Encrypts a text.
   * @param context authenticated data that is not sent, and must be the same for decryption. It binds an
   * answer to one request.
   */
  encrypt(text: string, context: string): string {
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv(ALGORITHM, this.#key, nonce).setAAD(Buffer.from(context));
    const body = Buffer.concat([cipher.update(text, "utf8"), cipher.final()]);
    return Buffer.concat([nonce, cipher.getAuthTag(), body]).toString("base64url");
  }

  /** Decrypts a text. Returns null if the secret or the context differs, or if the text is damaged. */
  decrypt(sealed: string, context: string): string | null {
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
      // The error only says that authentication has failed, so it is dropped.
      return null;
    }
  }
}
