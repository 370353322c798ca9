/** A member's files beside its database: its certificate and key, the cluster's CAs, and PostgreSQL's revocation lists. */
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { writeDurably } from "../disk/durable-file.ts";

export interface MemberTls {
  readonly caPem: string;
  readonly certificatePem: string;
  readonly privateKeyPem: string;
  /** One revocation list for each CA in `caPem`. Null: there are none. */
  readonly revocationsPem: string | null;
}

/** In this order, so that a trusted CA always has its list, even after a crash in between. */
const FILES = {
  revocationsPem: "revoked.crl",
  caPem: "ca.crt",
  certificatePem: "member.crt",
  privateKeyPem: "member.key",
} as const;

/**
 * Written before the identity, so that a member that knows its identity can prove it. Unchanged files are not written again. So the
 * renewal of a certificate with the same key replaces one file, atomically.
 */
export function writeMemberTls(dataDirectory: string, tls: MemberTls): void {
  const directory = join(dataDirectory, "tls");
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  for (const [key, name] of Object.entries(FILES)) {
    const path = join(directory, name);
    const text = tls[key as keyof MemberTls];
    if (text === null) rmSync(path, { force: true });
    else if (!existsSync(path) || readFileSync(path, "utf8") !== text) writeDurably(path, text);
  }
}

/** @throws an error with the name of a missing file: without them the member cannot talk to the others. */
export function readMemberTls(dataDirectory: string): MemberTls {
  const read = (name: string): string => {
    const path = join(dataDirectory, "tls", name);
    if (!existsSync(path)) throw new Error(`${path} is missing: put it back, or join as a new member`);
    return readFileSync(path, "utf8");
  };
  return {
    caPem: read(FILES.caPem),
    certificatePem: read(FILES.certificatePem),
    privateKeyPem: read(FILES.privateKeyPem),
    revocationsPem: existsSync(join(dataDirectory, "tls", FILES.revocationsPem))
      ? read(FILES.revocationsPem)
      : null,
  };
}
