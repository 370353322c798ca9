/** Chooses the certificates that the API presents. */
import type { TlsMaterial } from "../../api/server/listen-api.ts";
import type { CertificateFiles } from "../../config/custom-tls-config.ts";
import { createSelfSignedCertificate } from "../../peer/certificates.ts";
import { type MemberTls, readMemberTls } from "../../store/member-files.ts";
import { CannotStart, type MemberProcessOptions } from "../member-options.ts";
import { certificateHostsOf } from "../members/membership.ts";
import { type CustomCertificate, CustomCertificateFiles } from "./custom-certificate.ts";

/**
 * Returns the API's TLS material. With a custom certificate from `guacamole.toml`, the API also presents the
 * member's certificate to joining hosts, which trust only the cluster's CA.
 */
export function apiTls(member: MemberTls, custom: CustomCertificate | null): TlsMaterial {
  return custom === null
    ? toCertAndKey(member)
    : { cert: custom.cert, key: custom.key, ofCluster: toCertAndKey(member) };
}

/**
 * Returns the API's TLS material at the start of the process. A host that belongs to no cluster yet has no
 * member certificate, so it presents the custom certificate or a self-signed one.
 */
export async function initialApiTls(
  { config, clock }: MemberProcessOptions,
  isMember: boolean,
  custom: CustomCertificate | null,
): Promise<TlsMaterial> {
  if (isMember) return apiTls(readMemberTls(config.dataDir), custom);
  return (
    custom ??
    toCertAndKey(await createSelfSignedCertificate(config.name, certificateHostsOf(config), clock.wallMs()))
  );
}

/**
 * Reads the API's custom certificate. Returns null if none is configured.
 * @throws {CannotStart} if the files cannot be used.
 */
export function readCustomCertificate(files: CertificateFiles | null): CustomCertificateFiles | null {
  const custom = files === null ? null : CustomCertificateFiles.read(files);
  if (custom?.ok === false) throw new CannotStart(custom.error);
  return custom?.value ?? null;
}

function toCertAndKey({
  certificatePem,
  privateKeyPem,
}: Pick<MemberTls, "certificatePem" | "privateKeyPem">): TlsMaterial {
  return { cert: certificatePem, key: privateKeyPem };
}
