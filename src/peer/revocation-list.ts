/**
 * Revocation lists for PostgreSQL's `ssl_crl_file`.
 *
 * Once there is a list, OpenSSL requires a valid one of the CA for every certificate, the members' too, and refuses all of them without
 * it. So a list is valid as long as its CA: a wrong clock, a missing leader or a host that was off for a year never locks anybody out.
 */
import type { CertificateAuthority } from "../cluster/identity/authority-change.ts";
import "reflect-metadata";
import { AuthorityKeyIdentifierExtension, X509Certificate, X509Crl, X509CrlGenerator } from "@peculiar/x509";
import { ALGORITHM, importPrivateKey } from "./certificates.ts";

/** A revoked certificate. */
export interface Revocation {
  /** Hexadecimal, as in the certificate. */
  readonly serial: string;
  readonly atMs: number;
}

/** The revocation list of a CA, in PEM with a line break at its end. An empty list revokes nothing. */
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
  // The package's own PEM has the label CRL, which OpenSSL does not read.
  const lines = list.toString("base64").match(/.{1,64}/g) ?? [];
  return `-----BEGIN X509 CRL-----\n${lines.join("\n")}\n-----END X509 CRL-----\n`;
}

/** Splits a text into its lists, in order. */
export function revocationListsIn(pems: string): readonly string[] {
  const found = pems.match(/-----BEGIN X509 CRL-----[^-]+-----END X509 CRL-----/g) ?? [];
  return found.map((list) => `${list}\n`);
}

/** The serial numbers in a list. Null: the list is not of this CA. */
export async function serialsRevokedBy(
  listPem: string,
  authorityPem: string,
): Promise<readonly string[] | null> {
  const list = new X509Crl(listPem);
  const isOfAuthority = await list.verify({ publicKey: new X509Certificate(authorityPem) });
  return isOfAuthority ? list.entries.map(({ serialNumber }) => serialNumber) : null;
}
