/** The lists of revoked role certificates for PostgreSQL on this host (`peer/revocation-list.ts`). */

import { trustedAuthorities } from "../../cluster/identity/trusted-authorities.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { fingerprint } from "../../peer/certificates.ts";
import { revocationListsIn, serialsRevokedBy, signRevocations } from "../../peer/revocation-list.ts";

export type AgreedRevocations = Pick<ClusterState, "authority" | "authorityChange" | "roleCertificates">;

/** The lists for PostgreSQL. */
export interface RevocationLists {
  /** PEM, with one list per trusted CA. Null: there are none, and no certificate is refused. */
  readonly pem: string | null;
  /** They contain all revocations of the cluster state. */
  readonly isWhole: boolean;
}

/**
 * If there is one list, every trusted CA needs one, because members' certificates are checked too. So without all of them there is no
 * list at all: accepting a revoked certificate for a moment is better than losing replication.
 */
export class Revocations {
  /** The contents of the last lists. */
  #settled: string | null = null;

  /**
   * Lists with the right contents are kept, because each signature gives another text.
   *
   * @param trusted certificates, PEM.
   * @param present existing lists, PEM.
   * @param isNeeded other CAs have lists, so the cluster's need one even if it is empty.
   * @throws if the key of a CA cannot be read.
   */
  async lists(
    agreed: AgreedRevocations,
    trusted: readonly string[],
    present: string | null,
    wallMs: number,
    isNeeded = false,
  ): Promise<RevocationLists> {
    // Expired certificates are refused anyway, by the same clock.
    const revoked = (agreed.roleCertificates ?? []).flatMap((each) =>
      each.revoked === undefined || each.expiresAtMs <= wallMs
        ? []
        : [{ serial: each.serial, authority: each.authority, atMs: each.revoked.atMs }],
    );
    if (revoked.length === 0 && !isNeeded) return { pem: null, isWhole: true };
    const known = trustedAuthorities(agreed);
    const authorities = [...trusted, ...known.map(({ certificatePem }) => certificatePem)];
    const wanted = [...authorities, ...revoked.map(({ serial }) => serial)].join("\n");
    if (wanted === this.#settled && present !== null) return { pem: present, isWhole: true };
    const signers = new Map(known.map((each) => [fingerprint(each.certificatePem), each] as const));
    const names = trusted.map(fingerprint);
    // Only this host's disk knows one of the CAs yet. The cluster state with its key will arrive soon.
    const isWhole = names.every((name) => signers.has(name));
    const lists: string[] = [];
    for (const [at, authorityPem] of trusted.entries()) {
      const there = await listOf(authorityPem, present ?? "");
      const signer = signers.get(names[at] ?? "");
      const ofIt = revoked.filter(({ authority }) => authority === names[at]);
      const isSaid = there?.serials === ofIt.map(({ serial }) => serial).join(" ");
      if (there !== null && (isSaid || signer === undefined)) lists.push(there.text);
      else if (signer === undefined) return { pem: null, isWhole };
      else lists.push(await signRevocations(signer, ofIt));
    }
    this.#settled = isWhole ? wanted : null;
    return { pem: lists.join(""), isWhole };
  }
}

async function listOf(authorityPem: string, lists: string) {
  for (const text of revocationListsIn(lists)) {
    const serials = await serialsRevokedBy(text, authorityPem);
    if (serials !== null) return { text, serials: serials.join(" ") };
  }
  return null;
}
