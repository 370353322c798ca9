/**
 * Builds the certificate revocation lists (CRLs) with which this host's PostgreSQL refuses revoked role
 * certificates (`peer/revocation-list.ts`).
 */

import { trustedAuthorities } from "../../cluster/identity/trusted-authorities.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { fingerprint } from "../../peer/certificates.ts";
import { revocationListsIn, serialsRevokedBy, signRevocations } from "../../peer/revocation-list.ts";

/** The parts of the cluster state from which the revocation lists are built. */
export type RevocationState = Pick<ClusterState, "authority" | "authorityChange" | "roleCertificates">;

/** The revocation lists for this host's PostgreSQL. */
export interface RevocationLists {
  /**
   * The lists as PEM, with one list for each trusted CA. Null if there are no lists, in which case no
   * certificate is refused as revoked.
   */
  readonly pem: string | null;
  /** True if the lists contain all revocations of the cluster state. */
  readonly isWhole: boolean;
}

/**
 * Builds the revocation lists, and reuses them while their contents are unchanged.
 *
 * As soon as PostgreSQL has one list, it needs a list for every trusted CA, because it checks the members'
 * certificates too. So if the list of one CA is unavailable, this class returns no list at all. Accepting a
 * revoked certificate for a moment is better than losing replication.
 */
export class RevocationListBuilder {
  /**
   * The CAs and the revoked serial numbers for which the last complete lists were built. Null if there are no
   * such lists yet, or if the last lists were incomplete.
   */
  #lastContentKey: string | null = null;

  /**
   * Returns the revocation lists for the trusted CAs. An existing list with the right contents is reused,
   * because signing it again would give a different text.
   * @param trusted the certificates of the trusted CAs, as PEM.
   * @param present the existing lists, as PEM.
   * @param isNeeded true if PostgreSQL has lists of other CAs, so that the cluster's CAs need lists even if
   * they are empty.
   * @throws if the key of a CA cannot be read.
   */
  async buildLists(
    agreed: RevocationState,
    trusted: readonly string[],
    present: string | null,
    wallMs: number,
    isNeeded = false,
  ): Promise<RevocationLists> {
    // Expired certificates need no entry, because PostgreSQL refuses them anyway, by the same clock.
    const revoked = (agreed.roleCertificates ?? []).flatMap((each) =>
      each.revoked === undefined || each.expiresAtMs <= wallMs
        ? []
        : [{ serial: each.serial, authority: each.authority, atMs: each.revoked.atMs }],
    );
    if (revoked.length === 0 && !isNeeded) return { pem: null, isWhole: true };
    const clusterAuthorities = trustedAuthorities(agreed);
    const authorities = [...trusted, ...clusterAuthorities.map(({ certificatePem }) => certificatePem)];
    const contentKey = [...authorities, ...revoked.map(({ serial }) => serial)].join("\n");
    if (contentKey === this.#lastContentKey && present !== null) return { pem: present, isWhole: true };
    const signers = new Map(
      clusterAuthorities.map((each) => [fingerprint(each.certificatePem), each] as const),
    );
    const fingerprints = trusted.map(fingerprint);
    // A trusted CA has no signer if only this host's disk knows it so far. The cluster state with that CA's
    // key will arrive soon.
    const isComplete = fingerprints.every((name) => signers.has(name));
    const lists: string[] = [];
    for (const [at, authorityPem] of trusted.entries()) {
      const existingList = await findListSignedBy(authorityPem, present ?? "");
      const signer = signers.get(fingerprints[at] ?? "");
      const revokedByAuthority = revoked.filter(({ authority }) => authority === fingerprints[at]);
      const isUpToDate = existingList?.serials === revokedByAuthority.map(({ serial }) => serial).join(" ");
      if (existingList !== null && (isUpToDate || signer === undefined)) lists.push(existingList.text);
      else if (signer === undefined) return { pem: null, isWhole: isComplete };
      else lists.push(await signRevocations(signer, revokedByAuthority));
    }
    this.#lastContentKey = isComplete ? contentKey : null;
    return { pem: lists.join(""), isWhole: isComplete };
  }
}

/**
 * Finds the list that this CA has signed among `lists`, and returns its text and its serial numbers. Returns
 * null if there is none.
 */
async function findListSignedBy(authorityPem: string, lists: string) {
  for (const text of revocationListsIn(lists)) {
    const serials = await serialsRevokedBy(text, authorityPem);
    if (serials !== null) return { text, serials: serials.join(" ") };
  }
  return null;
}
