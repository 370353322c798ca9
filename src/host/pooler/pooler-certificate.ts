/**
 * The client certificate that this host's pooler presents to PostgreSQL servers. The member's certificate is
 * not used, because it would allow the pooler to replicate.
 */
import { createPrivateKey } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { CertificateAuthority } from "../../cluster/identity/authority-change.ts";
import { POOLER_ROLE } from "../../cluster/pooler/pooler-access.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import {
  certificatesIn,
  createKeyAndRequest,
  createRequestForKey,
  isSignedBy,
  type KeyedCertificate,
  readCertificate,
} from "../../peer/certificates.ts";
import { signRoleCertificate } from "../../peer/role-certificate.ts";

const DAY_MS = 86_400_000;
const VALIDITY_MS = 365 * DAY_MS;
const RENEW_BEFORE_EXPIRY_MS = 120 * DAY_MS;

export class PoolerCertificate {
  /**
   * The file that stores the key and the certificate, so that a restart of the member changes nothing for
   * PgBouncer.
   */
  readonly #file: string;
  readonly #log: Log;
  #current: KeyedCertificate | null = null;
  /**
   * The CA against which the current certificate was last checked, and the time until which it needs no
   * renewal.
   */
  #lastCheck: { readonly authorityPem: string; readonly untilMs: number } | null = null;

  constructor(file: string, log: Log) {
    this.#file = file;
    this.#log = log;
  }

  /**
   * Returns a certificate that the given CA has signed, and renews it when it is due. Every server trusts the
   * signing CA. A renewal reuses the private key, because PgBouncer reads the key file and the certificate
   * file at each connection.
   */
  async signedBy(authority: CertificateAuthority, wallMs: number): Promise<KeyedCertificate> {
    const authorityPem = authority.certificatePem;
    const isStillValid = this.#lastCheck?.authorityPem === authorityPem && wallMs < this.#lastCheck.untilMs;
    if (this.#current !== null && isStillValid) return this.#current;
    let current = this.#current ?? this.#read();
    if (current === null || wallMs >= renewalTimeOf(current.certificatePem, authorityPem))
      current = await this.#sign(authority, current?.privateKeyPem, wallMs);
    this.#current = current;
    this.#lastCheck = { authorityPem, untilMs: renewalTimeOf(current.certificatePem, authorityPem) };
    return current;
  }

  #read(): KeyedCertificate | null {
    if (!existsSync(this.#file)) return null;
    try {
      const text = readFileSync(this.#file, "utf8");
      const [certificatePem = ""] = certificatesIn(text);
      readCertificate(certificatePem);
      const privateKeyPem = createPrivateKey(text).export({ type: "pkcs8", format: "pem" }).toString();
      return { certificatePem, privateKeyPem };
    } catch (error) {
      this.#log.warn("pooler.certificate-not-kept", { why: messageOf(error) });
      return null;
    }
  }

  async #sign(authority: CertificateAuthority, key: string | undefined, wallMs: number) {
    const privateKeyPem = key ?? (await createKeyAndRequest(POOLER_ROLE)).privateKeyPem;
    const request = await createRequestForKey(POOLER_ROLE, privateKeyPem);
    const signed = await signRoleCertificate(authority, request, POOLER_ROLE, wallMs + VALIDITY_MS);
    if (!signed.ok) throw new Error(signed.error);
    const { certificatePem, expiresAtMs } = signed.value;
    this.#log.info("pooler.certificate-signed", { until: new Date(expiresAtMs).toISOString() });
    try {
      writeDurably(this.#file, `${privateKeyPem}${certificatePem}`);
    } catch (error) {
      // The certificate works without the file. The member signs another one after its next start.
      this.#log.warn("pooler.certificate-not-kept", { why: messageOf(error) });
    }
    return { certificatePem, privateKeyPem };
  }
}

/**
 * Returns when a certificate must be renewed: at once if another CA has signed it, and never if it is valid
 * for as long as its CA.
 */
function renewalTimeOf(certificatePem: string, authorityPem: string): number {
  if (!isSignedBy(certificatePem, authorityPem)) return Number.NEGATIVE_INFINITY;
  const { notAfterMs } = readCertificate(certificatePem);
  const lastsAsLongAsCa = notAfterMs >= readCertificate(authorityPem).notAfterMs;
  return lastsAsLongAsCa ? Number.POSITIVE_INFINITY : notAfterMs - RENEW_BEFORE_EXPIRY_MS;
}
