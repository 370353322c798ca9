/**
 * Checks whether the clients of the writing site would accept the certificate of a host in the standby
 * cluster, and whether that host would accept their client certificates.
 */
import { parseIpAddress } from "../../base/ip-network.ts";
import type { CertificatesStatus } from "../identity/certificates-status.ts";
import type { CustomTlsInUse } from "../identity/custom-tls.ts";
import type { Member } from "../member.ts";
import type { Verdict } from "./readiness-results.ts";

/** What the clients of the writing site can rely on in that site's certificates. */
export interface CertificateNeeds {
  /**
   * The owner's root CA that the clients trust. Null if the primary presents a certificate of the cluster's
   * own CA.
   */
  readonly root: { readonly name: string; readonly keyId: string | null } | null;
  /**
   * The names that the certificates of all of the site's hosts share, apart from the hosts' own names. Such a
   * name may be moved to whichever site accepts writes.
   */
  readonly names: readonly string[];
  /** Whether the primary's certificate names its host, so that clients can verify the host name. */
  readonly isHostNamed: boolean;
  /** The SHA-256 fingerprints of the owner's CAs that issue the certificates with which clients log in. */
  readonly clientAuthorities: readonly string[];
}

/**
 * Derives what clients can rely on from the certificates of the writing site.
 * @param hosts every host that may become primary, with the current primary first.
 */
export function certificateNeedsOf(
  hosts: readonly { readonly member: Member; readonly inUse: CustomTlsInUse | undefined }[],
): CertificateNeeds {
  const [primary] = hosts;
  const { root = null, names = [] } = primary?.inUse?.shown?.path ?? {};
  const isCommon = (name: string) =>
    hosts.every(
      ({ member, inUse }) =>
        inUse?.shown?.path?.names?.includes(name) && !anyNameMatchesHost([name], hostOf(member)),
    );
  return {
    root,
    names: names.filter(isCommon),
    isHostNamed: primary !== undefined && anyNameMatchesHost(names, hostOf(primary.member)),
    clientAuthorities: (primary?.inUse?.clientAuthorities ?? []).map(({ sha256 }) => sha256),
  };
}

function hostOf({ postgresAddress }: Member): string {
  return postgresAddress.replace(/:\d+$/, "").replaceAll(/[[\]]/g, "").toLowerCase();
}

/**
 * Checks whether one of a certificate's names matches the host. An IP address has several spellings, and a
 * wildcard stands for one label.
 */
function anyNameMatchesHost(names: readonly string[], host: string): boolean {
  const address = parseIpAddress(host)?.join();
  if (address !== undefined) return names.some((name) => parseIpAddress(name)?.join() === address);
  return names.includes(host) || names.includes(host.replace(/^[^.]+/, "*"));
}

/**
 * Judges whether a host's certificates would suit the clients of the writing site. The host's own `problems`
 * include certificates that have expired or are about to.
 * @param needs undefined if there is nothing to compare the certificates with.
 */
export function certificateVerdict(
  member: Member,
  { problems, postgres }: CertificatesStatus,
  needs: CertificateNeeds | undefined,
  writingSiteName: string,
  wallMs: number,
): Verdict {
  if (member.asksPassword === true && postgres === undefined)
    return { state: "untried", why: "it has not reported which certificates PostgreSQL uses" };
  const presented = postgres?.shown ?? null;
  const { root, names } = presented?.path ?? {};
  const requiredRoot = needs?.root ?? null;
  const findings = [...problems];
  if (presented !== null && presented.endsAtMs <= wallMs)
    findings.push("PostgreSQL's certificate has expired");
  if (requiredRoot !== null && presented === null)
    findings.push(
      `PostgreSQL presents the cluster's certificate, which clients that trust only ${requiredRoot.name} refuse. Set [postgres] certificate-file and key-file`,
    );
  if (requiredRoot !== null && root !== undefined) {
    const hasOtherKey =
      root.keyId !== null && requiredRoot.keyId !== null && root.keyId !== requiredRoot.keyId;
    if (root.name !== requiredRoot.name || hasOtherKey)
      findings.push(
        `PostgreSQL's certificate is issued by a different CA (${root.name}) than that of ${writingSiteName} (${requiredRoot.name})`,
      );
  }
  const commonNames = needs?.names ?? [];
  const missingNames =
    names === undefined ? [] : commonNames.filter((name) => !anyNameMatchesHost(names, name));
  // It is not known which name clients use, so any one of the names is enough.
  if (
    needs?.isHostNamed === true &&
    names !== undefined &&
    missingNames.length === commonNames.length &&
    !anyNameMatchesHost(names, hostOf(member))
  )
    findings.push(
      `PostgreSQL's certificate does not name ${[hostOf(member), ...commonNames].join(" or ")}, so clients with sslmode=verify-full refuse it`,
    );
  const trustedAuthorities = (postgres?.clientAuthorities ?? []).map(({ sha256 }) => sha256);
  if (needs?.clientAuthorities.some((each) => !trustedAuthorities.includes(each)) === true)
    findings.push(
      `PostgreSQL does not trust a CA that issues client certificates for ${writingSiteName}. Set [postgres] client-ca-file`,
    );
  const [why] = findings;
  if (why !== undefined) return { state: "lacking", why };
  if (requiredRoot !== null && root === undefined)
    return { state: "untried", why: "it has not reported their CA" };
  return {
    state: "ready",
    why:
      requiredRoot === null
        ? `they are valid. Clients that verify the server must trust ${root?.name ?? "this site's CA ('guacamole certificates ca')"}`
        : `they are valid, and chain to ${requiredRoot.name}${missingNames.length === 0 ? "" : `. Unlike those of ${writingSiteName} they do not name ${missingNames.join(", ")}`}`,
  };
}
