/** Reads certificates and revocation lists of the owner's CAs: whether PostgreSQL and its members can work with them. */
import "reflect-metadata";
import { type KeyObject, X509Certificate as NodeCertificate } from "node:crypto";
import { X509Certificate, X509Crl } from "@peculiar/x509";
import { elementsIn, subjectBytesOf } from "../base/der.ts";

const RSA_BITS_MIN = 2048;
/** OpenSSL verifies no signature of a larger key. */
const RSA_BITS_MAX = 16_384;
/** The curves of TLS 1.3 (RFC 8446, 4.2.3). */
const CURVES = ["prime256v1", "secp384r1", "secp521r1"];
/** OpenSSL's clients take 100 KiB. */
const CHAIN_BYTES_MAX = 64 * 1024;
/** The server names all CAs to each client, in a field of 64 KiB that the cluster's CAs are in too. */
const NAMES_BYTES_MAX = 60 * 1024;

/**
 * Why PostgreSQL cannot show this certificate, as the end of a sentence. Null: it can. With one that OpenSSL finds too weak it would not start;
 * others it loads, and then no handshake succeeds.
 *
 * @param chain the server's certificate first.
 */
export function whyNotShown(chain: readonly string[]): string | null {
  const bytes = chain.reduce((sum, pem) => sum + new NodeCertificate(pem).raw.length, 0);
  if (bytes > CHAIN_BYTES_MAX)
    return `has ${chain.length} certificates of more than 64 KiB together, which is too much for a handshake: leave only the server's and its intermediate CAs`;
  for (const [at, pem] of chain.entries()) {
    const { publicKey, subject, issuer } = new NodeCertificate(pem);
    if (at === 0 && !signsHandshakes(publicKey))
      return "has a kind of key with which clients cannot connect: use RSA of up to 16,384 bits, ECDSA with P-256, P-384 or P-521, or Ed25519";
    const bits = publicKey.asymmetricKeyDetails?.modulusLength;
    if (bits !== undefined && bits < RSA_BITS_MIN)
      return `has a key of ${bits} bits, and needs ${RSA_BITS_MIN}`;
    // The package's type lacks the name, and promises a hash that EdDSA and unknown algorithms do not have.
    const { name, hash }: { name?: string; hash?: { name: string } } = new X509Certificate(pem)
      .signatureAlgorithm;
    if (subject !== issuer && hash?.name === "SHA-1") return "is signed with SHA-1, which OpenSSL refuses";
    // RFC 5929, 4.1: the binding is a hash by the function of the signature, and EdDSA names none.
    if (at === 0 && hash === undefined)
      return `is signed with ${name}, with which PostgreSQL cannot bind the members' password to the connection: have it signed with RSA or ECDSA, and SHA-256 or more`;
  }
  return null;
}

function signsHandshakes({ asymmetricKeyType: type, asymmetricKeyDetails: details }: KeyObject): boolean {
  if (type === "rsa") return (details?.modulusLength ?? 0) <= RSA_BITS_MAX;
  return type === "ed25519" || (type === "ec" && CURVES.includes(details?.namedCurve ?? ""));
}

export function namesFitHandshake(authorities: readonly string[]): boolean {
  const lengthBytes = 2;
  const sizes = authorities.map((pem) => lengthBytes + subjectBytesOf(new NodeCertificate(pem).raw));
  return sizes.reduce((sum, size) => sum + size, 0) <= NAMES_BYTES_MAX;
}

/** OpenSSL trusts a chain only if it ends at a root. */
export function hasRoot(authorities: readonly string[]): boolean {
  return authorities.map((pem) => new NodeCertificate(pem)).some(({ subject, issuer }) => subject === issuer);
}

/** What revocation lists cover. */
export interface ListsCover {
  /** The names of the CAs without a list. */
  readonly unlisted: readonly string[];
  /** When the first CA's last list expires. Null: none does. */
  readonly endsAtMs: number | null;
}

/** @throws if one of them cannot be read. */
export function coverOf(lists: readonly string[], authorities: readonly string[]): ListsCover {
  const ends = new Map<string, number>();
  for (const { issuer, nextUpdate } of lists.map(withoutEntries))
    ends.set(issuer, Math.max(ends.get(issuer) ?? 0, nextUpdate?.getTime() ?? Number.POSITIVE_INFINITY));
  const first = Math.min(...ends.values());
  return {
    unlisted: authorities.map((pem) => new X509Certificate(pem).subject).filter((name) => !ends.has(name)),
    endsAtMs: Number.isFinite(first) ? first : null,
  };
}

const SEQUENCE = 0x30;
const TIMES = [0x17, 0x18];

/**
 * Only the head of a list. The package needs a second for ten thousand entries, in which the member would renew no lease.
 *
 * @see RFC 5280, 5.1: the entries are the sequence after the times.
 */
function withoutEntries(pem: string): X509Crl {
  const [list] = elementsIn(Buffer.from(pem.replace(/-----[A-Z0-9 ]+-----/g, ""), "base64"));
  const [signed, ...signature] = elementsIn(list?.contents ?? Buffer.of());
  const fields = elementsIn(signed?.contents ?? Buffer.of());
  const head = fields.slice(0, fields.findLastIndex(({ tag }) => TIMES.includes(tag)) + 1);
  return new X509Crl(
    sequenceOf([sequenceOf(head.map(({ whole }) => whole)), ...signature.map(({ whole }) => whole)]),
  );
}

function sequenceOf(elements: readonly Buffer[]): Buffer<ArrayBuffer> {
  const contents = Buffer.concat(elements);
  return Buffer.concat([Buffer.of(SEQUENCE, 0x82, contents.length >> 8, contents.length & 0xff), contents]);
}
