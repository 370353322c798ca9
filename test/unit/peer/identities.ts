import type { ClusterId, MemberId } from "../../../src/base/ids.ts";
import type { CertificateAuthority } from "../../../src/cluster/identity/authority-change.ts";
import { createKeyAndRequest, signMemberRequest } from "../../../src/peer/certificates.ts";
import type { PeerIdentity } from "../../../src/peer/transport-options.ts";

/** What a member has after it formed or joined. */
export async function identityFor(
  authority: CertificateAuthority,
  clusterId: ClusterId,
  memberId: MemberId,
  wallMs = Date.now(),
): Promise<PeerIdentity> {
  const { privateKeyPem, csrPem } = await createKeyAndRequest("member");
  const subject = { memberId, name: "m", hosts: ["127.0.0.1"] };
  const certificate = await signMemberRequest(authority, csrPem, subject, wallMs);
  if (!certificate.ok) throw new Error(certificate.error);
  return {
    clusterId,
    memberId,
    recoveryEpoch: 0,
    privateKeyPem,
    certificatePem: certificate.value,
    authorityPem: authority.certificatePem,
  };
}
