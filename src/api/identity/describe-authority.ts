/**
 * Describes the cluster's certificate authority (CA) and the progress of its replacement, for the API's
 * documents and warnings.
 */

import { X509Certificate } from "node:crypto";
import {
  type CaRotation,
  type CertificateAuthority,
  caRotationPhaseOf,
} from "../../cluster/identity/authority-change.ts";
import type { CertificatesStatus } from "../../cluster/identity/certificates-status.ts";
import {
  type RotationWaitReason,
  trustedAuthorities,
  whyRotationWaitsForMember,
} from "../../cluster/identity/trusted-authorities.ts";
import { newestCertificates, type RoleCertificate } from "../../cluster/roles/role-certificate.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import { certificateFingerprint } from "../http/credential.ts";
import type { Warning } from "../status/warning.ts";
import type { AuthorityDocument } from "./authority-documents.ts";

const WAIT_REASON_TEXTS: Readonly<Record<RotationWaitReason, string>> = {
  silent: "it is not responding",
  unreported: "it has not reported yet which authorities it trusts",
  trust: "it does not trust both authorities yet",
  certificate: "it still has a certificate of the other authority",
};

/**
 * Describes the trusted CAs, the running replacement, and the roles that need a new certificate because of a
 * replacement.
 *
 * @param wallMs the current time. Role certificates that have expired by then are omitted.
 */
export function describeAuthority(snapshot: ClusterSnapshot, wallMs: number): AuthorityDocument {
  const { state } = snapshot;
  const trusted = trustedAuthorities(state).map(({ certificatePem }, at) => ({
    fingerprint: certificateFingerprint(certificatePem),
    isSigning: at === 0,
    endsAt: expiryOf(certificatePem),
    certificatePem,
  }));
  const change = state.authorityChange ?? null;
  const newestRoleCertificates = newestCertificates(state.roleCertificates ?? [], wallMs).filter(
    ({ isEnded }) => isEnded !== true,
  );
  const isFromOutgoingAuthority = ({ authority }: RoleCertificate) =>
    change === null || authority === outgoingAuthority(change);
  const rolesOf = (certificates: readonly RoleCertificate[]) => certificates.map(({ role }) => role);
  return {
    fingerprint: certificateFingerprint(state.authority.certificatePem),
    trusted,
    rolesToRenew: rolesOf(newestRoleCertificates.filter(isFromOutgoingAuthority)),
    rolesToRenewIfCancelled:
      change?.cancelledBy === undefined
        ? rolesOf(newestRoleCertificates.filter((each) => !isFromOutgoingAuthority(each)))
        : [],
    change:
      change === null
        ? null
        : {
            ...describeChange(snapshot, change),
            endingRoleCertificates: outgoingRoleCertificates(snapshot, change, wallMs),
          },
  };
}

/** Returns the fingerprint of the CA that members stop trusting when the replacement completes. */
export function outgoingAuthority(change: CaRotation): string {
  return change.step === "trust" ? change.fingerprint : change.otherFingerprint;
}

/**
 * Returns the CA that signs role certificates. The new CA signs them as soon as every member trusts it, so
 * that applications can get new certificates before the old ones stop working.
 */
export function roleCertificateSigner(snapshot: ClusterSnapshot): CertificateAuthority {
  const { authority, authorityChange: change } = snapshot.state;
  if (change?.step !== "trust") return authority;
  const isTrustedByAll = describeChange(snapshot, change).members.every(({ waitsFor }) => waitsFor === null);
  return isTrustedByAll ? change.other : authority;
}

/**
 * Lists the valid role certificates that were signed by the CA that will be removed. Members renew their own
 * certificates automatically, but the owners of role certificates must request new ones.
 */
function outgoingRoleCertificates({ state }: ClusterSnapshot, change: CaRotation, wallMs: number) {
  const outgoingFingerprint = outgoingAuthority(change);
  return (state.roleCertificates ?? [])
    .filter(
      ({ authority, expiresAtMs, revoked }) =>
        authority === outgoingFingerprint && expiresAtMs > wallMs && revoked === undefined,
    )
    .map(({ role, serial, expiresAtMs }) => ({
      role,
      serial,
      expiresAt: new Date(expiresAtMs).toISOString(),
    }));
}

type ChangeDocument = NonNullable<AuthorityDocument["change"]>;

function describeChange(
  snapshot: ClusterSnapshot,
  change: CaRotation,
): Omit<ChangeDocument, "endingRoleCertificates"> {
  return {
    operation: change.operationId,
    step: change.step,
    isHeld: change.isHeld === true,
    isGoingBack: change.cancelledBy !== undefined,
    members: snapshot.state.members.map(({ id, name }) => {
      const certificates = reportedCertificatesOf(snapshot, id);
      const why = whyRotationWaitsForMember(change, certificates);
      return {
        member: name,
        trusted: [...(certificates?.trusted ?? [])],
        issuer: certificates?.issuer ?? null,
        waitsFor: why === null ? null : WAIT_REASON_TEXTS[why],
      };
    }),
  };
}

/**
 * Returns what a member reports about its certificates.
 * @returns null if the member is unreachable or has no status, and undefined if its status has no such
 * report.
 */
function reportedCertificatesOf(
  snapshot: ClusterSnapshot,
  id: ClusterSnapshot["selfId"],
): CertificatesStatus | null | undefined {
  const status = statusOf(snapshot, id);
  return status === null || isUnreachable(snapshot, id) ? null : status.certificates;
}

/**
 * Returns a warning while the CA is being replaced. The warning names the phase and the members that the next
 * step waits for.
 */
export function describeAuthorityChange(snapshot: ClusterSnapshot): Warning[] {
  const change = snapshot.state.authorityChange;
  if (change == null) return [];
  const awaitedMembers = describeChange(snapshot, change).members.flatMap(({ member, waitsFor }) =>
    waitsFor === null ? [] : [`${member} (${waitsFor})`],
  );
  const waitClause = awaitedMembers.length === 0 ? "" : `; it waits for ${awaitedMembers.join(", ")}`;
  return [
    {
      code: "authority-changing",
      reporters: [],
      text: `The cluster's certificate authority is being replaced (phase: ${caRotationPhaseOf(change)})${waitClause}`,
      hint: "'guacamole certificates show' shows each member. A member that stays down blocks the next step until it is removed.",
    },
  ];
}

/** Returns the time at which a certificate expires, or null if the certificate cannot be parsed. */
function expiryOf(certificatePem: string): string | null {
  try {
    return new Date(new X509Certificate(certificatePem).validTo).toISOString();
  } catch {
    return null;
  }
}
