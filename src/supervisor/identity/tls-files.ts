import { createHash, X509Certificate } from "node:crypto";
import { existsSync, readFileSync, rmSync } from "node:fs";
import type { Log } from "../../base/log.ts";
import { certificatesIn } from "../../base/pem.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { NO_OWN_TLS, type OwnTls, type OwnTlsInUse } from "../../cluster/identity/own-tls.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { pathOf } from "../../postgres/certificate-path.ts";
import type { MemberFiles } from "../../postgres/conninfo.ts";
import { readJsonOrWarn } from "../json-file.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import type { StatePaths } from "../state-directory.ts";

type InstallRequest = SupervisorRequest<"install-certificates">;

/** All that the server's files are made of. */
interface Material extends Required<Pick<OwnTls, "shown" | "clients">> {
  readonly caPem: string;
  readonly certificatePem: string;
  readonly privateKeyPem: string;
  readonly revocationsPem: string | null;
}

/**
 * PostgreSQL's files for TLS. Their names are on the command line of a server that may run for years, so the owner's certificate and CAs
 * change their contents. On such a host the member's own certificate, with which it connects to others, has files of its own.
 */
export class TlsFiles {
  readonly #paths: StatePaths;
  /** Null: the host has nothing of the owner's. */
  #kept: Material | null;
  #inUse = NO_OWN_TLS;
  /** The owner's CAs in the server's files. */
  #trusted: Material["clients"] = null;

  constructor(paths: StatePaths, log: Log) {
    this.#paths = paths;
    // Written atomically by guacamole.
    this.#kept = readJsonOrWarn(paths.ownTlsFile, log, "the member sends its contents again");
  }

  get inUse(): OwnTlsInUse {
    return this.#inUse;
  }

  /** What would be in use if the rules asked members for their password. */
  get offered(): OwnTlsInUse {
    return this.#kept === null ? NO_OWN_TLS : describe(this.#kept);
  }

  get ofMember(): MemberFiles {
    return memberFilesOf(this.#paths, this.#kept !== null);
  }

  /** PostgreSQL and libpq refuse them if others may read them. */
  get secrets(): readonly string[] {
    const { keyFile, passwordFile } = this.ofMember;
    return [...new Set([this.#paths.keyFile, keyFile, passwordFile])];
  }

  /** Whether there is a revocation list, which PostgreSQL's configuration then names. */
  get refusesRevoked(): boolean {
    return existsSync(this.#paths.revocationsFile);
  }

  /** @returns what has changed. After `configuration` PostgreSQL's configuration has to be written again, with `arrange`. */
  install(request: InstallRequest): "nothing" | "contents" | "configuration" {
    const paths = this.#paths;
    const { caPem, certificatePem, privateKeyPem, own = {} } = request;
    const before = this.#kept;
    const { shown = before?.shown ?? null, clients = before?.clients ?? null, memberPassword } = own;
    // The owner's lists cannot be used without the cluster's, and a member that has just started does not know yet that they are here.
    const stillNeeded =
      clients?.revocationsPem != null && before?.caPem === caPem ? before.revocationsPem : null;
    const revocationsPem = request.revocationsPem ?? stillNeeded;
    const material = { caPem, certificatePem, privateKeyPem, revocationsPem, shown, clients };
    // libpq reads it at each connection.
    if (memberPassword !== undefined)
      write([[paths.passwordFile, `*:*:*:${REPLICATION_ROLE}:${memberPassword}\n`]]);
    const hasOwn = shown !== null || clients !== null;
    const ownFiles = [
      [paths.memberKeyFile, privateKeyPem],
      [paths.memberCertificateFile, certificatePem],
      [paths.memberCaFile, caPem],
      [paths.ownTlsFile, `${JSON.stringify(material)}\n`],
    ] as const;
    if (hasOwn) {
      const isChanged = write(ownFiles);
      this.#kept = material;
      return isChanged || !existsSync(paths.caFile) ? "configuration" : "nothing";
    }
    const { refusesRevoked } = this;
    const isChanged = this.#writeServerFiles(material);
    for (const [file] of ownFiles.toReversed()) rmSync(file, { force: true });
    this.#kept = null;
    if (before !== null || refusesRevoked !== this.refusesRevoked) return "configuration";
    return isChanged ? "contents" : "nothing";
  }

  /** @param asksPassword the rules ask members for their password. Only then may the owner's CAs be trusted, or its certificate be shown. */
  arrange(asksPassword: boolean): void {
    const kept = this.#kept;
    if (kept === null) return;
    // With one list OpenSSL refuses every certificate whose CA has none: the clients of the owner's CA, or the members. So the owner's
    // first lists wait for the cluster's.
    const isWaiting = kept.clients?.revocationsPem != null && kept.revocationsPem === null;
    const meanwhile = this.#trusted?.revocationsPem === null ? this.#trusted : null;
    const clients = isWaiting ? meanwhile : kept.clients;
    const ours = clients?.revocationsPem === null ? null : kept.revocationsPem;
    this.#writeServerFiles({
      ...kept,
      revocationsPem: ours,
      shown: asksPassword ? kept.shown : null,
      clients: asksPassword ? clients : null,
    });
  }

  /** The lists come first: PostgreSQL may read its files at any moment, and refuses all certificates of a CA without a list. */
  #writeServerFiles(material: Material): boolean {
    const paths = this.#paths;
    const { shown, clients, revocationsPem } = material;
    const lists = `${revocationsPem}${clients?.revocationsPem ?? ""}`;
    const isChanged = write([
      ...(revocationsPem === null ? [] : ([[paths.revocationsFile, lists]] as const)),
      [paths.keyFile, (shown ?? material).privateKeyPem],
      [paths.certificateFile, (shown ?? material).certificatePem],
      [paths.caFile, `${material.caPem}${clients?.caPem ?? ""}`],
    ]);
    if (revocationsPem === null) rmSync(paths.revocationsFile, { force: true });
    this.#inUse = describe(material);
    this.#trusted = clients;
    return isChanged;
  }
}

/** What a host connects to other members with. */
export function memberFilesOf(paths: StatePaths, hasOwnTls: boolean): MemberFiles {
  return {
    caFile: hasOwnTls ? paths.memberCaFile : paths.caFile,
    certificateFile: hasOwnTls ? paths.memberCertificateFile : paths.certificateFile,
    keyFile: hasOwnTls ? paths.memberKeyFile : paths.keyFile,
    passwordFile: paths.passwordFile,
  };
}

/** @returns whether any of them had other contents. */
function write(files: readonly (readonly [file: string, contents: string])[]): boolean {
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

/** @throws if the text has no certificate, or one that cannot be read. */
export function summariesOf(text: string): readonly CertificateSummary[] {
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

function describeShown(chain: string): OwnTlsInUse["shown"] {
  const [own] = summariesOf(chain);
  return own === undefined ? null : { ...own, path: pathOf(pemsOf(chain)) };
}

function describe({ shown, clients }: Material): OwnTlsInUse {
  const authorities = clients === null ? [] : summariesOf(clients.caPem);
  return {
    shown: shown === null ? null : describeShown(shown.certificatePem),
    clientAuthorities: authorities.map(({ sha256, endsAtMs }) => ({ sha256, endsAtMs })),
    hasClientRevocations: clients?.revocationsPem != null,
    ...(clients?.listsEndAtMs === undefined ? {} : { listsEndAtMs: clients.listsEndAtMs }),
  };
}
