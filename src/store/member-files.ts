/**
 * Reads and writes the TLS files beside a member's database: the member's certificate and key, the cluster's
 * CAs, and the revocation lists for PostgreSQL.
 */
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { writeDurably } from "../disk/durable-file.ts";

export interface MemberTls {
  readonly caPem: string;
  readonly certificatePem: string;
  readonly privateKeyPem: string;
  /** One certificate revocation list for each CA in `caPem`. Null if there are no revocation lists. */
  readonly revocationsPem: string | null;
}

/**
 * The names of the TLS files. They are written in this order, so that a trusted CA always has its revocation
 * list, even after a crash between two writes.
 */
const TLS_FILES = {
  revocationsPem: "revoked.crl",
  caPem: "ca.crt",
  certificatePem: "member.crt",
  privateKeyPem: "member.key",
} as const;

/**
 * Writes the member's TLS files. Call it before the identity is stored, so that a member that has an identity
 * can also prove it. Unchanged files are not written again, so renewing a certificate with the same key
 * replaces only one file, atomically.
 */
export function writeMemberTls(dataDirectory: string, tls: MemberTls): void {
  const directory = join(dataDirectory, "tls");
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  for (const [key, name] of Object.entries(TLS_FILES)) {
    const path = join(directory, name);
    const text = tls[key as keyof MemberTls];
    if (text === null) rmSync(path, { force: true });
    else if (!existsSync(path) || readFileSync(path, "utf8") !== text) writeDurably(path, text);
  }
}

/**
 * Reads the member's TLS files.
 * @throws an error that names a missing file, because the member cannot connect to other members without the
 * CAs, its certificate and its key.
 */
export function readMemberTls(dataDirectory: string): MemberTls {
  const read = (name: string): string => {
    const path = join(dataDirectory, "tls", name);
    if (!existsSync(path)) throw new Error(`${path} is missing: put it back, or join as a new member`);
    return readFileSync(path, "utf8");
  };
  return {
    caPem: read(TLS_FILES.caPem),
    certificatePem: read(TLS_FILES.certificatePem),
    privateKeyPem: read(TLS_FILES.privateKeyPem),
    revocationsPem: existsSync(join(dataDirectory, "tls", TLS_FILES.revocationsPem))
      ? read(TLS_FILES.revocationsPem)
      : null,
  };
}
