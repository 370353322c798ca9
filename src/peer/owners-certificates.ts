/** Reads certificates and revocation lists of the owner's CAs: whether PostgreSQL and its members can work with them. */
import type { ListsCover } from "../cluster/identity/own-files.ts";
import "reflect-metadata";
import { constants, type KeyObject, X509Certificate as NodeCertificate, verify } from "node:crypto";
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
      return `has a key of ${bits} bits, and needs at least ${RSA_BITS_MIN}`;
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

/** @throws if one of them cannot be read. */
export function coverOf(lists: readonly string[], authorities: readonly string[]): ListsCover {
  const read = lists.map(readList);
  const known = authorities.map((pem) => {
    const { subject } = new X509Certificate(pem);
    const named = read.filter(({ head }) => head.issuer === subject);
    return { subject, named, own: named.filter((list) => mayBeSignedBy(list, pem)) };
  });
  // Clients bring their intermediate CAs along, and those need lists too.
  const ofOthers = read.filter(({ head }) => !known.some(({ subject }) => subject === head.issuer));
  const spans = [...known.map(({ own }) => own), ...Map.groupBy(ofOthers, ({ head }) => head.issuer).values()]
    .filter((group) => group.length > 0)
    .map((group) =>
      group.map(({ head }) => ({
        startsAtMs: head.thisUpdate.getTime(),
        endsAtMs: head.nextUpdate?.getTime() ?? Number.POSITIVE_INFINITY,
      })),
    );
  const first = Math.min(...spans.map((group) => Math.max(...group.map(({ endsAtMs }) => endsAtMs))));
  return {
    unlisted: known
      .filter(({ own }) => own.length === 0)
      .map(({ subject, named }) =>
        named.length === 0 ? subject : `${subject} (only one that another key has signed under that name)`,
      ),
    spans,
    endsAtMs: Number.isFinite(first) ? first : null,
  };
}

interface List {
  /** Without the entries. */
  readonly head: X509Crl;
  readonly signed: Buffer;
}

/** A renewed CA has the old name and a new key. True also for kinds of signatures that are not checked here. */
function mayBeSignedBy({ head, signed }: List, authorityPem: string): boolean {
  const { name, hash }: { name?: string; hash?: { name: string } } = head.signatureAlgorithm;
  const isRsa = name === "RSASSA-PKCS1-v1_5" || name === "RSA-PSS";
  if (hash === undefined || !(isRsa || name === "ECDSA")) return true;
  try {
    const key = new NodeCertificate(authorityPem).publicKey;
    if (key.asymmetricKeyType !== (isRsa ? "rsa" : "ec")) return false;
    const padding = name === "RSA-PSS" ? { padding: constants.RSA_PKCS1_PSS_PADDING } : {};
    return verify(hash.name.replace("-", ""), signed, { key, ...padding }, Buffer.from(head.signature));
  } catch {
    // PostgreSQL's OpenSSL knows more kinds of keys than this runtime.
    return true;
  }
}

const SEQUENCE = 0x30;
const TIMES = [0x17, 0x18];

/**
 * Parses only the head of a list. The package needs a second for ten thousand entries, in which the member would renew no lease.
 *
 * @see RFC 5280, 5.1: the entries are the sequence after the times.
 */
function readList(pem: string): List {
  const [list] = elementsIn(Buffer.from(pem.replace(/-----[A-Z0-9 ]+-----/g, ""), "base64"));
  const [signed, ...signature] = elementsIn(list?.contents ?? Buffer.of());
  const fields = elementsIn(signed?.contents ?? Buffer.of());
  const head = fields.slice(0, fields.findLastIndex(({ tag }) => TIMES.includes(tag)) + 1);
  const short = sequenceOf([
    sequenceOf(head.map(({ whole }) => whole)),
    ...signature.map(({ whole }) => whole),
  ]);
  return { head: new X509Crl(short), signed: signed?.whole ?? Buffer.of() };
}

function sequenceOf(elements: readonly Buffer[]): Buffer<ArrayBuffer> {
  const contents = Buffer.concat(elements);
  return Buffer.concat([Buffer.of(SEQUENCE, 0x82, contents.length >> 8, contents.length & 0xff), contents]);
}
