/** Chooses the certificates that the API presents. */
import type { TlsMaterial } from "../../api/server/listen-api.ts";
import type { CertificateFiles } from "../../config/custom-tls-config.ts";
import { selfSigned } from "../../peer/certificates.ts";
import { type MemberTls, readMemberTls } from "../../store/member-files.ts";
import { CannotStart, type MemberProcessOptions } from "../member-options.ts";
import { hostsOf } from "../members/membership.ts";
import { type OwnCertificate, OwnCertificateFiles } from "./own-certificate.ts";

/**
 * Returns the API's TLS material. With a custom certificate from `guacamole.toml`, the API also presents the
 * member's certificate to joining hosts, which trust only the cluster's CA.
 */
export function apiTls(member: MemberTls, own: OwnCertificate | null): TlsMaterial {
  return own === null ? keyed(member) : { cert: own.cert, key: own.key, ofCluster: keyed(member) };
}

/**
 * Returns the API's TLS material at the start of the process. A host that belongs to no cluster yet has no
 * member certificate, so it presents the custom certificate or a self-signed one.
 */
export async function firstTls(
  { config, clock }: MemberProcessOptions,
  isMember: boolean,
  own: OwnCertificate | null,
): Promise<TlsMaterial> {
  if (isMember) return apiTls(readMemberTls(config.dataDir), own);
  return own ?? keyed(await selfSigned(config.name, hostsOf(config), clock.wallMs()));
}

/**
 * Reads the API's custom certificate. Returns null if none is configured.
 * @throws {CannotStart} if the files cannot be used.
 */
export function readOwnCertificate(files: CertificateFiles | null): OwnCertificateFiles | null {
  const own = files === null ? null : OwnCertificateFiles.read(files);
  if (own?.ok === false) throw new CannotStart(own.error);
  return own?.value ?? null;
}

function keyed({
  certificatePem,
  privateKeyPem,
}: Pick<MemberTls, "certificatePem" | "privateKeyPem">): TlsMaterial {
  return { cert: certificatePem, key: privateKeyPem };
}
