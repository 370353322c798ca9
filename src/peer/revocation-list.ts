/**
 * Creates and reads the revocation lists for PostgreSQL's `ssl_crl_file`.
 *
 * Once that file is set, OpenSSL requires a valid list from the CA of every certificate, including the
 * members' certificates, and refuses them all if the list is missing or expired. A list is therefore valid
 * for as long as its CA, so that a wrong clock, a missing leader or a host that was off for a year never
 * locks anybody out.
 */
import type { CertificateAuthority } from "../cluster/identity/authority-change.ts";
import "reflect-metadata";
import { AuthorityKeyIdentifierExtension, X509Certificate, X509Crl, X509CrlGenerator } from "@peculiar/x509";
import { ALGORITHM, importPrivateKey } from "./certificates.ts";

/** A revoked certificate. */
export interface Revocation {
  /** The certificate's serial number, in hexadecimal. */
  readonly serial: string;
  readonly atMs: number;
}

/** Creates a CA's revocation list, as PEM with a line break at the end. An empty list revokes nothing. */
export async function signRevocations(
  { certificatePem, privateKeyPem }: CertificateAuthority,
  revocations: readonly Revocation[],
): Promise<string> {
  const issuer = new X509Certificate(certificatePem);
  const list = await X509CrlGenerator.create({
    issuer: issuer.subject,
    thisUpdate: issuer.notBefore,
    nextUpdate: issuer.notAfter,
    entries: revocations.map(({ serial, atMs }) => ({
      serialNumber: serial,
      revocationDate: new Date(atMs),
    })),
    extensions: [await AuthorityKeyIdentifierExtension.create(issuer, false)],
    signingAlgorithm: ALGORITHM,
    signingKey: await importPrivateKey(privateKeyPem),
  });
  // The PEM text is built by hand, because the x509 package writes the label `CRL`, which OpenSSL does not
  // read.
  const lines = list.toString("base64").match(/.{1,64}/g) ?? [];
  return `-----BEGIN X509 CRL-----\n${lines.join("\n")}\n-----END X509 CRL-----\n`;
}

/** Splits a PEM text into its revocation lists, in their order. */
export function revocationListsIn(pems: string): readonly string[] {
  const found = pems.match(/-----BEGIN X509 CRL-----[^-]+-----END X509 CRL-----/g) ?? [];
  return found.map((list) => `${list}\n`);
}

/** Returns the serial numbers in a revocation list, or null if this CA did not sign the list. */
export async function serialsRevokedBy(
  listPem: string,
  authorityPem: string,
): Promise<readonly string[] | null> {
  const list = new X509Crl(listPem);
  const isSignedByAuthority = await list.verify({ publicKey: new X509Certificate(authorityPem) });
  return isSignedByAuthority ? list.entries.map(({ serialNumber }) => serialNumber) : null;
}
