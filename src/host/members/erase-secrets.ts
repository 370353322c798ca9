/**
 * Erases the cluster's secrets from a host whose member was removed.
 *
 * That happens only right after a running member has notified this one of its removal. The notifying member
 * has a newer state, so this host does not have the last copy of the secrets. A later start erases nothing,
 * because by then the cluster may be gone.
 */
import { closeSync, fsyncSync, lstatSync, openSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { createSelfSignedCertificate } from "../../peer/certificates.ts";
import { type ErasureReport, reportErased } from "../../peer/report-erased.ts";
import { storePaths } from "../../store/marker.ts";
import { readMemberTls } from "../../store/member-files.ts";
import { storeKeyPathOf } from "../../store/store-key.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import { connectSupervisor } from "../../supervisor/socket/client.ts";
import type { MemberProcessOptions } from "../member-options.ts";

/**
 * Erases the secrets in the member's and the supervisor's files. PostgreSQL's data stays. Never rejects.
 * @param farewell identifies the members to notify afterwards, and is null if none can be notified.
 * @returns whether all secrets were erased.
 */
export async function eraseSecrets(
  options: MemberProcessOptions,
  farewell: Omit<ErasureReport, "credentials"> | null,
  fromFiles: readonly string[] = [],
): Promise<boolean> {
  const { config, log } = options;
  try {
    const { certificatePem: cert, privateKeyPem: key, caPem: ca } = readMemberTls(config.dataDir);
    // The member's files are erased first, because the CA's key matters most, and the supervisor may hang.
    eraseMemberFiles(config.dataDir);
    if (config.postgres !== null) await eraseSupervisorsFiles(options, ca, fromFiles);
    log.info("member.erased", {});
    if (farewell !== null) await reportErased({ ...farewell, credentials: { cert, key, ca } });
    return true;
  } catch (error) {
    log.warn("member.not-erased", { why: messageOf(error) });
    return false;
  }
}

/**
 * Deletes the member's database, snapshots and keys. The record of the removal and the marker file stay, so
 * that each later start can report why the member does not take part.
 */
function eraseMemberFiles(dataDir: string): void {
  const { database } = storePaths(dataDir);
  const key = storeKeyPathOf(database);
  const stat = lstatSync(key, { throwIfNoEntry: false });
  // The secrets in the database are encrypted with this key. A key file that is a symbolic link, or has a
  // second hard link, belongs to somebody else and is not overwritten.
  if (stat?.isFile() === true && stat.nlink === 1) overwriteWithZeros(key, stat.size);
  if (stat?.isFile() === true) rmSync(key);
  const databaseFiles = readdirSync(dataDir).filter((name) => name.startsWith(basename(database)));
  for (const name of [...databaseFiles, "snapshots", "from-backup.state", "tls/member.key"])
    rmSync(join(dataDir, name), { recursive: true, force: true });
  const directory = openSync(dataDir, "r");
  fsyncSync(directory);
  closeSync(directory);
}

function overwriteWithZeros(path: string, bytes: number): void {
  writeFileSync(path, Buffer.alloc(bytes), { flag: "r+", flush: true });
}

/**
 * Has the supervisor erase its secrets. PostgreSQL gets a self-signed certificate that nobody trusts, so that
 * `guacamole release` still leaves a server that can start.
 */
async function eraseSupervisorsFiles(
  { config, clock }: MemberProcessOptions,
  caPem: string,
  fromFiles: readonly string[],
): Promise<void> {
  const connected = await connectSupervisor({ socketPath: config.supervisorSocket, clock });
  if (!connected.ok) throw new Error(connected.error);
  try {
    const tls = {
      ...(await createSelfSignedCertificate(config.name, ["localhost"], clock.wallMs())),
      caPem,
      revocationsPem: null,
    };
    const clearedOwnerTls = { shown: null, clients: null, memberPassword: "erased" };
    await ask(connected.value, { kind: "install-certificates", ...tls, own: clearedOwnerTls });
    await ask(connected.value, { kind: "erase-secrets", fromFiles });
  } finally {
    connected.value.close();
  }
}
