/**
 * Checks whether PostgreSQL and the members can work with custom certificates and revocation lists, which
 * come from the operator's CAs instead of the cluster's CA.
 */
import type { RevocationListCoverage } from "../cluster/identity/custom-tls-files.ts";
import "reflect-metadata";
import { constants, type KeyObject, X509Certificate as NodeCertificate, verify } from "node:crypto";
import { X509Certificate, X509Crl } from "@peculiar/x509";
import { parseDerElements, subjectLengthBytesOf } from "../base/der.ts";
import { formatDistinguishedName } from "./distinguished-name.ts";

const RSA_BITS_MIN = 2048;
/** OpenSSL does not verify signatures of larger RSA keys. */
const RSA_BITS_MAX = 16_384;
/** The curves of TLS 1.3 (RFC 8446, 4.2.3). */
const SUPPORTED_CURVES = ["prime256v1", "secp384r1", "secp521r1"];
/** The largest size of the server's certificate chain. OpenSSL's clients accept up to 100 KiB. */
const CHAIN_BYTES_MAX = 64 * 1024;
/**
 * The largest total size of the CAs' names. The server sends all names to each client in one field of 64 KiB,
 * which must also hold the names of the cluster's CAs.
 */
const CA_NAMES_BYTES_MAX = 60 * 1024;

/**
 * Returns why PostgreSQL cannot present this certificate chain, worded as the end of a sentence, or null if
 * it can. PostgreSQL would not start with a certificate that OpenSSL finds too weak. It would load other
 * unusable certificates, but then no handshake would succeed.
 *
 * @param chain the certificates, starting with the server's.
 */
export function whyChainIsUnusable(chain: readonly string[]): string | null {
  const bytes = chain.reduce((sum, pem) => sum + new NodeCertificate(pem).raw.length, 0);
  if (bytes > CHAIN_BYTES_MAX)
    return `has ${chain.length} certificates of more than 64 KiB together, which is too much for a handshake: leave only the server's and its intermediate CAs`;
  for (const [position, pem] of chain.entries()) {
    const { publicKey, subject, issuer } = new NodeCertificate(pem);
    if (position === 0 && !canSignHandshakes(publicKey))
      return "has a kind of key with which clients cannot connect: use RSA of up to 16,384 bits, ECDSA with P-256, P-384 or P-521, or Ed25519";
    const bits = publicKey.asymmetricKeyDetails?.modulusLength;
    if (bits !== undefined && bits < RSA_BITS_MIN)
      return `has a key of ${bits} bits, and needs at least ${RSA_BITS_MIN}`;
    // The x509 package's type for the algorithm lacks `name`, and wrongly requires `hash`, which EdDSA and
    // unknown algorithms do not have.
    const { name, hash }: { name?: string; hash?: { name: string } } = new X509Certificate(pem)
      .signatureAlgorithm;
    if (subject !== issuer && hash?.name === "SHA-1") return "is signed with SHA-1, which OpenSSL refuses";
    // SCRAM's channel binding hashes the certificate with the hash function of its signature (RFC 5929, 4.1),
    // and EdDSA names no such function.
    if (position === 0 && hash === undefined)
      return `is signed with ${name}, with which PostgreSQL cannot bind the members' password to the connection: have it signed with RSA or ECDSA, and SHA-256 or more`;
  }
  return null;
}

function canSignHandshakes({ asymmetricKeyType: type, asymmetricKeyDetails: details }: KeyObject): boolean {
  if (type === "rsa") return (details?.modulusLength ?? 0) <= RSA_BITS_MAX;
  return type === "ed25519" || (type === "ec" && SUPPORTED_CURVES.includes(details?.namedCurve ?? ""));
}

export function doCaNamesFitHandshake(authorities: readonly string[]): boolean {
  const lengthBytes = 2;
  const sizes = authorities.map((pem) => lengthBytes + subjectLengthBytesOf(new NodeCertificate(pem).raw));
  return sizes.reduce((sum, size) => sum + size, 0) <= CA_NAMES_BYTES_MAX;
}

/** Checks whether one of the CAs is self-signed. OpenSSL trusts a chain only if it ends at such a root. */
export function hasRootCa(authorities: readonly string[]): boolean {
  return authorities.map((pem) => new NodeCertificate(pem)).some(({ subject, issuer }) => subject === issuer);
}

/**
 * Determines which CAs have revocation lists, and when those lists are valid.
 * @throws if a list or a certificate cannot be read.
 */
export function revocationCoverageOf(
  lists: readonly string[],
  authorities: readonly string[],
): RevocationListCoverage {
  const parsedLists = lists.map(parseRevocationList);
  const listsByAuthority = authorities.map((pem) => {
    const subject = formatDistinguishedName(new X509Certificate(pem).subjectName);
    const named = parsedLists.filter(({ issuer }) => issuer === subject);
    return { subject, named, own: named.filter((list) => mayBeSignedBy(list, pem)) };
  });
  // Clients send their intermediate CAs in the handshake, and those CAs need valid revocation lists too.
  const intermediateLists = parsedLists.filter(
    ({ issuer }) => !listsByAuthority.some(({ subject }) => subject === issuer),
  );
  const spans = [
    ...listsByAuthority.map(({ own }) => own),
    ...Map.groupBy(intermediateLists, ({ issuer }) => issuer).values(),
  ]
    .filter((group) => group.length > 0)
    .map((group) =>
      group.map(({ head: header }) => ({
        startsAtMs: header.thisUpdate.getTime(),
        endsAtMs: header.nextUpdate?.getTime() ?? Number.POSITIVE_INFINITY,
      })),
    );
  const firstExpiryMs = Math.min(...spans.map((group) => Math.max(...group.map(({ endsAtMs }) => endsAtMs))));
  return {
    unlisted: listsByAuthority
      .filter(({ own }) => own.length === 0)
      .map(({ subject, named }) =>
        named.length === 0 ? subject : `${subject} (only one that another key has signed under that name)`,
      ),
    spans,
    endsAtMs: Number.isFinite(firstExpiryMs) ? firstExpiryMs : null,
  };
}

interface ParsedRevocationList {
  /** The parsed revocation list, without its entries. */
  readonly head: X509Crl;
  readonly issuer: string;
  /** The DER bytes that the list's signature covers. */
  readonly signedBytes: Buffer;
}

/**
 * Checks the list's signature, because the issuer's name is not enough: a renewed CA has the old name and a
 * new key. Also returns true for kinds of signature that this function cannot verify.
 */
function mayBeSignedBy(
  { head: header, signedBytes: signed }: ParsedRevocationList,
  authorityPem: string,
): boolean {
  const { name, hash }: { name?: string; hash?: { name: string } } = header.signatureAlgorithm;
  const isRsa = name === "RSASSA-PKCS1-v1_5" || name === "RSA-PSS";
  if (hash === undefined || !(isRsa || name === "ECDSA")) return true;
  try {
    const key = new NodeCertificate(authorityPem).publicKey;
    if (key.asymmetricKeyType !== (isRsa ? "rsa" : "ec")) return false;
    const padding = name === "RSA-PSS" ? { padding: constants.RSA_PKCS1_PSS_PADDING } : {};
    return verify(hash.name.replace("-", ""), signed, { key, ...padding }, Buffer.from(header.signature));
  } catch {
    // The list is accepted, because PostgreSQL's OpenSSL supports more kinds of keys than this runtime.
    return true;
  }
}

const DER_SEQUENCE_TAG = 0x30;
const DER_TIME_TAGS = [0x17, 0x18];

/**
 * Parses a revocation list without its entries. The x509 package needs a second for ten thousand entries,
 * during which the member would not renew its lease.
 *
 * @see RFC 5280, 5.1: the entries are the sequence after the times.
 */
function parseRevocationList(pem: string): ParsedRevocationList {
  const [list] = parseDerElements(Buffer.from(pem.replace(/-----[A-Z0-9 ]+-----/g, ""), "base64"));
  const [signed, ...signature] = parseDerElements(list?.contents ?? Buffer.of());
  const fields = parseDerElements(signed?.contents ?? Buffer.of());
  const header = fields.slice(0, fields.findLastIndex(({ tag }) => DER_TIME_TAGS.includes(tag)) + 1);
  const listWithoutEntries = encodeDerSequence([
    encodeDerSequence(header.map(({ whole }) => whole)),
    ...signature.map(({ whole }) => whole),
  ]);
  const head = new X509Crl(listWithoutEntries);
  return {
    head,
    issuer: formatDistinguishedName(head.issuerName),
    signedBytes: signed?.whole ?? Buffer.of(),
  };
}

function encodeDerSequence(elements: readonly Buffer[]): Buffer<ArrayBuffer> {
  const contents = Buffer.concat(elements);
  return Buffer.concat([
    Buffer.of(DER_SEQUENCE_TAG, 0x82, contents.length >> 8, contents.length & 0xff),
    contents,
  ]);
}
