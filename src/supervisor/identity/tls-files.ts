import { createHash, X509Certificate } from "node:crypto";
import { existsSync, readFileSync, rmSync } from "node:fs";
import type { Log } from "../../base/log.ts";
import { certificatesIn } from "../../base/pem.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { type CustomTls, type CustomTlsInUse, NO_CUSTOM_TLS } from "../../cluster/identity/custom-tls.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { certificatePathOf } from "../../postgres/certificate-path.ts";
import type { CredentialFiles } from "../../postgres/conninfo.ts";
import { readJsonOrWarn } from "../json-file.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import type { StatePaths } from "../state-directory.ts";

type InstallRequest = SupervisorRequest<"install-certificates">;

/**
 * Everything from which PostgreSQL's TLS files are written: the member's certificate and the cluster's CAs,
 * and the custom certificate (`shown`) and client CAs (`clients`) that the user supplies.
 */
interface TlsFileContents extends Required<Pick<CustomTls, "shown" | "clients">> {
  readonly caPem: string;
  readonly certificatePem: string;
  readonly privateKeyPem: string;
  readonly revocationsPem: string | null;
}

/**
 * Writes PostgreSQL's TLS files. Their names are on the command line of a server that may run for years, so a
 * custom certificate or custom CAs change the contents of these files, and never their names. On a host with
 * custom TLS, the member's certificate, with which the host connects to other members, is in separate files.
 */
export class TlsFiles {
  readonly #paths: StatePaths;
  /**
   * The stored certificates, keys and CAs from which the TLS files are written on a host with custom TLS.
   * Null if the host has neither a custom certificate nor custom CAs.
   */
  #stored: TlsFileContents | null;
  #inUse = NO_CUSTOM_TLS;
  /** The custom client CAs that are in the server's files now. */
  #trustedClientCas: TlsFileContents["clients"] = null;
  /** The revocation lists that this process has written last. Null if there are none. */
  #revocationLists: string | null = null;

  constructor(paths: StatePaths, log: Log) {
    this.#paths = paths;
    // guacamole writes this file atomically, so its contents need no validation.
    this.#stored = readJsonOrWarn(paths.ownTlsFile, log, "the member sends its contents again");
  }

  get inUse(): CustomTlsInUse {
    return this.#inUse;
  }

  /**
   * The custom certificate and CAs that would be in use if `pg_hba.conf` asked members for their password.
   */
  get offered(): CustomTlsInUse {
    return this.#stored === null ? NO_CUSTOM_TLS : describeCustomTls(this.#stored);
  }

  get memberFiles(): CredentialFiles {
    return memberFilesOf(this.#paths, this.#stored !== null);
  }

  /**
   * The files with keys and passwords. PostgreSQL and libpq refuse such a file if other users may read it.
   */
  get secretFiles(): readonly string[] {
    const { keyFile, passwordFile } = this.memberFiles;
    return [...new Set([this.#paths.keyFile, keyFile, passwordFile])];
  }

  /** Whether there is a revocation list, which PostgreSQL's configuration must then name. */
  get refusesRevoked(): boolean {
    return existsSync(this.#paths.revocationsFile);
  }

  /**
   * Stores the certificates that the member has sent.
   * @returns what has changed. After `configuration`, the caller must write PostgreSQL's configuration again,
   * and call `applyCustomTls`.
   */
  install(request: InstallRequest): "nothing" | "contents" | "configuration" {
    const paths = this.#paths;
    const { caPem, certificatePem, privateKeyPem, own: custom = {} } = request;
    const before = this.#stored;
    const { shown = before?.shown ?? null, clients = before?.clients ?? null, memberPassword } = custom;
    // The revocation lists of custom CAs cannot be used without the cluster's lists. A member that has just
    // started does not know yet that this host has custom lists, and may send none of the cluster's. So the
    // previous ones are retained while the CAs are the same.
    const retainedRevocations =
      clients?.revocationsPem != null && before?.caPem === caPem ? before.revocationsPem : null;
    const revocationsPem = request.revocationsPem ?? retainedRevocations;
    const material = { caPem, certificatePem, privateKeyPem, revocationsPem, shown, clients };
    // libpq reads the password file at each connection, so no reload is needed.
    if (memberPassword !== undefined)
      writeChangedFiles([[paths.passwordFile, `*:*:*:${REPLICATION_ROLE}:${memberPassword}\n`]]);
    const hasCustomTls = shown !== null || clients !== null;
    const customHostFiles = [
      [paths.memberKeyFile, privateKeyPem],
      [paths.memberCertificateFile, certificatePem],
      [paths.memberCaFile, caPem],
      [paths.ownTlsFile, `${JSON.stringify(material)}\n`],
    ] as const;
    if (hasCustomTls) {
      const isChanged = writeChangedFiles(customHostFiles);
      this.#stored = material;
      return isChanged || !existsSync(paths.caFile) ? "configuration" : "nothing";
    }
    const { refusesRevoked } = this;
    const isChanged = this.#writeServerFiles(material);
    for (const [file] of customHostFiles.toReversed()) rmSync(file, { force: true });
    this.#stored = null;
    if (before !== null || refusesRevoked !== this.refusesRevoked) return "configuration";
    return isChanged ? "contents" : "nothing";
  }

  /**
   * Writes the server's files from the stored material, on a host with custom TLS. On other hosts it only
   * restores the revocation lists, because a configuration that is written while their file is missing would
   * admit revoked certificates.
   * @param asksPassword whether `pg_hba.conf` asks members for their password. Only then may the custom CAs
   * be trusted, or the custom certificate be presented.
   */
  applyCustomTls(asksPassword: boolean): void {
    const stored = this.#stored;
    if (stored === null && this.#revocationLists !== null)
      writeChangedFiles([[this.#paths.revocationsFile, this.#revocationLists]]);
    if (stored === null) return;
    // As soon as there is one revocation list, OpenSSL refuses every certificate whose CA has no list. That
    // would lock out either the clients of the custom CA or the members. So the first custom lists are used
    // only once the cluster's lists have arrived.
    const isWaitingForClusterLists = stored.clients?.revocationsPem != null && stored.revocationsPem === null;
    const interimClients = this.#trustedClientCas?.revocationsPem === null ? this.#trustedClientCas : null;
    const clients = isWaitingForClusterLists ? interimClients : stored.clients;
    const clusterRevocations = clients?.revocationsPem === null ? null : stored.revocationsPem;
    this.#writeServerFiles({
      ...stored,
      revocationsPem: clusterRevocations,
      shown: asksPassword ? stored.shown : null,
      clients: asksPassword ? clients : null,
    });
  }

  /**
   * Writes the files that PostgreSQL reads, and returns whether any of them changed. The revocation lists are
   * written first, because PostgreSQL may read its files at any moment, and refuses all certificates of a CA
   * that has no list.
   */
  #writeServerFiles(material: TlsFileContents): boolean {
    const paths = this.#paths;
    const { shown, clients, revocationsPem } = material;
    const lists = `${revocationsPem}${clients?.revocationsPem ?? ""}`;
    const isChanged = writeChangedFiles([
      ...(revocationsPem === null ? [] : ([[paths.revocationsFile, lists]] as const)),
      [paths.keyFile, (shown ?? material).privateKeyPem],
      [paths.certificateFile, (shown ?? material).certificatePem],
      [paths.caFile, `${material.caPem}${clients?.caPem ?? ""}`],
    ]);
    if (revocationsPem === null) rmSync(paths.revocationsFile, { force: true });
    this.#inUse = describeCustomTls(material);
    this.#trustedClientCas = clients;
    this.#revocationLists = revocationsPem === null ? null : lists;
    return isChanged;
  }
}

/** Returns the files with which this host connects to other members. */
export function memberFilesOf(paths: StatePaths, hasCustomTls: boolean): CredentialFiles {
  return {
    caFile: hasCustomTls ? paths.memberCaFile : paths.caFile,
    certificateFile: hasCustomTls ? paths.memberCertificateFile : paths.certificateFile,
    keyFile: hasCustomTls ? paths.memberKeyFile : paths.keyFile,
    passwordFile: paths.passwordFile,
  };
}

/** Writes the files whose contents differ. @returns whether any file was written. */
function writeChangedFiles(files: readonly (readonly [file: string, contents: string])[]): boolean {
  const changed = files.filter(
    ([file, contents]) => !existsSync(file) || readFileSync(file, "utf8") !== contents,
  );
  for (const [file, contents] of changed) writeDurably(file, contents);
  return changed.length > 0;
}

export interface CertificateSummary {
  readonly sha256: string;
  readonly issuer: string;
  readonly endsAtMs: number;
}

/**
 * Returns a summary of each certificate in a PEM text.
 * @throws if the text has no certificate, or has one that cannot be read.
 */
export function certificateSummariesOf(text: string): readonly CertificateSummary[] {
  return pemsOf(text).map((pem) => {
    const { raw, issuer = "", validTo } = new X509Certificate(pem);
    const sha256 = createHash("sha256").update(raw).digest("hex");
    return { sha256, issuer: issuer.replaceAll("\n", ", "), endsAtMs: Date.parse(validTo) };
  });
}

function pemsOf(text: string): readonly string[] {
  const pems = certificatesIn(text);
  if (!pems.ok) throw new Error(`a file for TLS ${pems.error}`);
  return pems.value;
}

function describeServerCertificate(chain: string): CustomTlsInUse["shown"] {
  const [leaf] = certificateSummariesOf(chain);
  return leaf === undefined ? null : { ...leaf, path: certificatePathOf(pemsOf(chain)) };
}

function describeCustomTls({ shown, clients }: TlsFileContents): CustomTlsInUse {
  const authorities = clients === null ? [] : certificateSummariesOf(clients.caPem);
  return {
    shown: shown === null ? null : describeServerCertificate(shown.certificatePem),
    clientAuthorities: authorities.map(({ sha256, endsAtMs }) => ({ sha256, endsAtMs })),
    hasClientRevocations: clients?.revocationsPem != null,
    ...(clients?.listsEndAtMs === undefined ? {} : { listsEndAtMs: clients.listsEndAtMs }),
  };
}
