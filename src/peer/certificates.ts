/**
 * Creates the cluster's certificate authority (CA) and the certificates that it signs. Each member has one
 * certificate, which it uses for the connections between members, for the API and for replication.
 */
import { messageOf } from "../base/message-of.ts";
import type { CertificateAuthority } from "../cluster/identity/authority-change.ts";
import "reflect-metadata";
import { createHash, createPublicKey, X509Certificate as NodeCertificate } from "node:crypto";
import { isIP } from "node:net";
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  cryptoProvider,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  type Extension,
  type JsonGeneralName,
  KeyUsageFlags,
  KeyUsagesExtension,
  Pkcs10CertificateRequest,
  Pkcs10CertificateRequestGenerator,
  PublicKey,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from "@peculiar/x509";
import type { ClusterId, MemberId } from "../base/ids.ts";
import { err, ok, type Result } from "../base/result.ts";
import { commonNameOf } from "../cluster/identity/common-name.ts";

cryptoProvider.set(crypto);

/** The algorithm of all keys that guacamole creates in this file, and of the CA's signatures. */
export const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const YEAR_MS = 365 * 24 * 3_600_000;
/** Certificates are valid from 1970, so that a host whose clock is behind, or was reset, accepts them. */
const VALID_FROM = new Date(0);
const AUTHORITY_NAME = "guacamole-authority";

/** A certificate and its private key. */
export interface KeyedCertificate {
  readonly certificatePem: string;
  /** The private key in PKCS #8 format. */
  readonly privateKeyPem: string;
}

/** The member that a certificate identifies. */
export interface MemberSubject {
  readonly memberId: MemberId;
  readonly name: string;
  /** The host names and addresses of the member. */
  readonly hosts: readonly string[];
  /**
   * The member's cluster. If absent, it is the cluster for which the CA was created. A recovered cluster
   * keeps the CA but has a new id.
   */
  readonly clusterId?: ClusterId;
}

/**
 * Creates a CA for a cluster, valid for ten years.
 *
 * A CA that replaces another is valid for at least the old CA's validity period, whatever this host's clock
 * shows. The new CA gets a different name, because TLS software finds a CA by its name.
 *
 * @param formerPem the certificate of the CA that is replaced, or null for the cluster's first CA.
 */
export async function createAuthority(
  clusterId: ClusterId,
  wallMs: number,
  formerPem: string | null = null,
): Promise<CertificateAuthority> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const serial = randomSerialNumber();
  const formerCertificate = formerPem === null ? null : readCertificate(formerPem);
  const name = formerCertificate === null ? AUTHORITY_NAME : `${AUTHORITY_NAME}-${serial.slice(0, 16)}`;
  const subject = subjectName(name, clusterId);
  const certificate = await X509CertificateGenerator.create({
    serialNumber: serial,
    subject,
    issuer: subject,
    notBefore: VALID_FROM,
    notAfter: new Date(Math.max(wallMs + 10 * YEAR_MS, formerCertificate?.notAfterMs ?? 0)),
    signingKey: keys.privateKey,
    publicKey: keys.publicKey,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return toKeyedCertificate(certificate, keys.privateKey);
}

/** Creates a private key and a certificate request for it. The private key never leaves the member. */
export async function createKeyAndRequest(
  commonName: string,
): Promise<{ readonly privateKeyPem: string; readonly csrPem: string }> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  return {
    privateKeyPem: await privateKeyPem(keys.privateKey),
    csrPem: await createRequestWithKeys(keys, commonName),
  };
}

/**
 * Creates a certificate request for an existing private key.
 *
 * @throws if the key is invalid.
 */
export async function createRequestForKey(commonName: string, privateKeyPem: string): Promise<string> {
  const spki = createPublicKey(privateKeyPem).export({ type: "spki", format: "der" });
  const publicKey = await crypto.subtle.importKey("spki", new Uint8Array(spki), ALGORITHM, true, ["verify"]);
  return createRequestWithKeys({ privateKey: await importPrivateKey(privateKeyPem), publicKey }, commonName);
}

async function createRequestWithKeys(keys: CryptoKeyPair, commonName: string): Promise<string> {
  const request = await Pkcs10CertificateRequestGenerator.create({
    name: [{ CN: [commonName] }],
    keys,
    signingAlgorithm: ALGORITHM,
  });
  return `${request.toString("pem")}\n`;
}

/**
 * Signs a member's certificate, which is valid for one year, for both client and server authentication. The
 * certificate's subject comes only from `subject`. The request supplies only the public key.
 *
 * Returns an error if the request cannot be read, or is not signed with the key that it contains.
 *
 * @param atLeastUntilMs extends the year, if it is later.
 */
export async function signMemberRequest(
  authority: CertificateAuthority,
  csrPem: string,
  subject: MemberSubject,
  wallMs: number,
  atLeastUntilMs = 0,
): Promise<Result<string, string>> {
  const publicKey = await keyOfRequest(csrPem);
  const untilMs = Math.max(wallMs + YEAR_MS, atLeastUntilMs);
  return publicKey.ok
    ? ok(await signMemberCertificate(authority, publicKey.value, subject, untilMs))
    : publicKey;
}

/** Returns the public key of a certificate request, after checking that the sender has the private key. */
export async function keyOfRequest(csrPem: string): Promise<Result<PublicKey, string>> {
  try {
    const request = new Pkcs10CertificateRequest(csrPem);
    if (!(await request.verify())) return err("the certificate request is not signed by its own key");
    return ok(new PublicKey(request.publicKey.rawData));
  } catch (error) {
    return err(`the certificate request cannot be read: ${messageOf(error)}`);
  }
}

/**
 * Signs a new certificate for a member's existing key. Because the key does not change, the certificate file
 * and the key file match at every moment of the replacement.
 *
 * The new certificate is valid for one year, but not longer than the CA. It also covers the old certificate's
 * validity period, so a wrong clock does no harm.
 *
 * @throws if the member's key or the CA's key cannot be read.
 */
export async function renewMemberCertificate(
  authority: CertificateAuthority,
  current: KeyedCertificate,
  subject: MemberSubject,
  wallMs: number,
): Promise<string> {
  const untilMs = Math.max(wallMs + YEAR_MS, readCertificate(current.certificatePem).notAfterMs);
  const der = createPublicKey(current.privateKeyPem).export({ type: "spki", format: "der" });
  return signMemberCertificate(authority, new PublicKey(new Uint8Array(der)), subject, untilMs);
}

/**
 * Signs a member's certificate. Its validity starts with the CA's, because this host's clock may be ahead of
 * the other hosts' clocks.
 */
async function signMemberCertificate(
  authority: CertificateAuthority,
  publicKey: PublicKey,
  subject: MemberSubject,
  untilMs: number,
): Promise<string> {
  const issuer = new X509Certificate(authority.certificatePem);
  const certificate = await X509CertificateGenerator.create({
    serialNumber: randomSerialNumber(),
    subject: subjectName(
      commonNameOf(subject.memberId),
      subject.clusterId ?? organizationOf(authority.certificatePem),
    ),
    issuer: issuer.subject,
    notBefore: issuer.notBefore,
    notAfter: new Date(Math.min(untilMs, issuer.notAfter.getTime())),
    signingKey: await importPrivateKey(authority.privateKeyPem),
    publicKey,
    signingAlgorithm: ALGORITHM,
    extensions: [
      ...(await leafExtensions(publicKey, alternativeNamesOf(subject))),
      await AuthorityKeyIdentifierExtension.create(issuer, false),
    ],
  });
  return formatCertificatePem(certificate);
}

/** Returns the subject alternative names of a member's certificate. */
export function alternativeNamesOf({ hosts, name }: MemberSubject): readonly string[] {
  return [...new Set([...hosts, name, "localhost", "127.0.0.1"])];
}

/**
 * Creates a self-signed certificate for the API of a member that has no cluster yet. Clients check its
 * fingerprint.
 */
export async function createSelfSignedCertificate(
  name: string,
  hosts: readonly string[],
  wallMs: number,
): Promise<KeyedCertificate> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const subject = subjectName(name, "guacamole");
  const certificate = await X509CertificateGenerator.create({
    serialNumber: randomSerialNumber(),
    subject,
    issuer: subject,
    notBefore: VALID_FROM,
    notAfter: new Date(wallMs + YEAR_MS),
    signingKey: keys.privateKey,
    publicKey: keys.publicKey,
    signingAlgorithm: ALGORITHM,
    extensions: await leafExtensions(keys.publicKey, [
      ...new Set([...hosts, name, "localhost", "127.0.0.1"]),
    ]),
  });
  return toKeyedCertificate(certificate, keys.privateKey);
}

/**
 * Returns the SHA-256 of the certificate's DER form in hexadecimal, as a join token contains it.
 *
 * @throws if `certificatePem` is not a certificate.
 */
export function fingerprint(certificatePem: string): string {
  return createHash("sha256").update(new NodeCertificate(certificatePem).raw).digest("hex");
}

/**
 * Returns a certificate's validity period, in milliseconds since 1970, and its subject alternative names.
 *
 * @throws if `certificatePem` is not a certificate.
 */
export function readCertificate(certificatePem: string): {
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  readonly names: readonly string[];
} {
  const certificate = new X509Certificate(certificatePem);
  const names = certificate.getExtension(SubjectAlternativeNameExtension)?.names.items ?? [];
  return {
    notBeforeMs: certificate.notBefore.getTime(),
    notAfterMs: certificate.notAfter.getTime(),
    names: names.map(({ value }) => value),
  };
}

/** Checks whether the key of `authorityPem` signed the certificate. Expiry is not checked. */
export function isSignedBy(certificatePem: string, authorityPem: string): boolean {
  return new NodeCertificate(certificatePem).verify(new NodeCertificate(authorityPem).publicKey);
}

/** Splits a PEM text into its certificates, in their order. */
export function certificatesIn(pems: string): readonly string[] {
  const found = pems.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return found.map((certificate) => `${certificate}\n`);
}

async function leafExtensions(
  publicKey: CryptoKey | PublicKey,
  names: readonly string[],
): Promise<Extension[]> {
  return [
    new BasicConstraintsExtension(false, undefined, true),
    new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
    new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth, ExtendedKeyUsage.clientAuth]),
    new SubjectAlternativeNameExtension(
      names.map((value): JsonGeneralName => ({ type: isIP(value) === 0 ? "dns" : "ip", value })),
    ),
    await SubjectKeyIdentifierExtension.create(publicKey),
  ];
}

function subjectName(commonName: string, organization: string) {
  return [{ CN: [commonName] }, { O: [organization] }];
}

function organizationOf(certificatePem: string): string {
  return new X509Certificate(certificatePem).subjectName.getField("O")[0] ?? "";
}

/**
 * Returns a unique serial number in hexadecimal. It has 127 bits, of which 126 are random, so that it is a
 * positive number in DER.
 */
export function randomSerialNumber(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  bytes[0] = ((bytes[0] ?? 0) & 0x7f) | 0x40;
  return Buffer.from(bytes).toString("hex");
}

async function toKeyedCertificate(
  certificate: X509Certificate,
  privateKey: CryptoKey,
): Promise<KeyedCertificate> {
  return {
    certificatePem: formatCertificatePem(certificate),
    privateKeyPem: await privateKeyPem(privateKey),
  };
}

/** Formats a certificate as PEM, with a line break at the end. */
export function formatCertificatePem(certificate: X509Certificate): string {
  return `${certificate.toString("pem")}\n`;
}

async function privateKeyPem(key: CryptoKey): Promise<string> {
  const der = Buffer.from(await crypto.subtle.exportKey("pkcs8", key));
  const lines = der.toString("base64").match(/.{1,64}/g) ?? [];
  return `-----BEGIN PRIVATE KEY-----\n${lines.join("\n")}\n-----END PRIVATE KEY-----\n`;
}

/** @throws if `keyPem` is not a private key of `ALGORITHM`. */
export async function importPrivateKey(keyPem: string): Promise<CryptoKey> {
  const der = Buffer.from(keyPem.replace(/-----[A-Z ]+-----|\s/g, ""), "base64");
  return crypto.subtle.importKey("pkcs8", der, ALGORITHM, false, ["sign"]);
}
