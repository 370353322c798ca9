/**
 * Signs client certificates for PostgreSQL roles with the cluster's CA. They serve `pg_hba.conf` rules with
 * the option `clientcert` or the method `cert`.
 */
import type { CertificateAuthority } from "../cluster/identity/authority-change.ts";
import "reflect-metadata";
import { createPublicKey } from "node:crypto";
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  KeyUsageFlags,
  KeyUsagesExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from "@peculiar/x509";
import { err, ok, type Result } from "../base/result.ts";
import {
  ALGORITHM,
  fingerprint,
  formatCertificatePem,
  importPrivateKey,
  keyOfRequest,
  randomSerialNumber,
} from "./certificates.ts";

/**
 * The organization (O) in a role's certificate. A member's certificate has the cluster's id in that field,
 * which the members check. So a role's certificate is never accepted as a member's, whatever the role's name
 * is.
 */
const ROLE_ORGANIZATION = "guacamole-roles";
const RSA_BITS_MIN = 2048;
const SUPPORTED_CURVES: ReadonlySet<string | undefined> = new Set(["prime256v1", "secp384r1", "secp521r1"]);

export interface SignedRoleCertificate {
  readonly certificatePem: string;
  /** The certificate's serial number, in hexadecimal. */
  readonly serial: string;
  /** The SHA-256 of the signing CA's certificate, in hexadecimal. */
  readonly authority: string;
  readonly expiresAtMs: number;
}

/**
 * Signs a certificate for client authentication only, with the role's name as its common name. The
 * certificate expires no later than the CA. The request supplies only the public key.
 *
 * Returns an error if the request cannot be read, is not signed with the key that it contains, or has a weak
 * key.
 */
export async function signRoleCertificate(
  authority: CertificateAuthority,
  csrPem: string,
  role: string,
  untilMs: number,
): Promise<Result<SignedRoleCertificate, string>> {
  const publicKey = await keyOfRequest(csrPem);
  if (!publicKey.ok) return publicKey;
  const keyProblem = whyKeyIsRefused(publicKey.value.rawData);
  if (keyProblem !== null) return err(keyProblem);
  const issuer = new X509Certificate(authority.certificatePem);
  const serial = randomSerialNumber();
  const expiresAtMs = Math.min(untilMs, issuer.notAfter.getTime());
  const certificate = await X509CertificateGenerator.create({
    serialNumber: serial,
    subject: [{ CN: [role] }, { O: [ROLE_ORGANIZATION] }],
    issuer: issuer.subject,
    // The validity starts with the CA's, as for members' certificates, because this host's clock may be ahead
    // of the other hosts' clocks.
    notBefore: issuer.notBefore,
    notAfter: new Date(expiresAtMs),
    signingKey: await importPrivateKey(authority.privateKeyPem),
    publicKey: publicKey.value,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
      new ExtendedKeyUsageExtension([ExtendedKeyUsage.clientAuth], true),
      await SubjectKeyIdentifierExtension.create(publicKey.value),
      await AuthorityKeyIdentifierExtension.create(issuer, false),
    ],
  });
  return ok({
    certificatePem: formatCertificatePem(certificate),
    serial,
    authority: fingerprint(authority.certificatePem),
    expiresAtMs,
  });
}

function whyKeyIsRefused(spki: ArrayBuffer): string | null {
  const key = createPublicKey({ key: Buffer.from(spki), format: "der", type: "spki" });
  const { modulusLength = 0, namedCurve } = key.asymmetricKeyDetails ?? {};
  switch (key.asymmetricKeyType) {
    case "rsa":
      return modulusLength >= RSA_BITS_MIN ? null : `an RSA key needs at least ${RSA_BITS_MIN} bits`;
    case "ec":
      return SUPPORTED_CURVES.has(namedCurve)
        ? null
        : "the key's curve is not supported: use P-256, P-384 or P-521";
    case "ed25519":
      return null;
    default:
      return "the key type is not supported: use RSA, ECDSA or Ed25519";
  }
}
