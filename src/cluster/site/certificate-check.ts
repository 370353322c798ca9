/**
 * Checks whether the clients of the writing site would accept the certificate of a host in the standby
 * cluster, and whether that host would accept their client certificates.
 */
import { parseIpAddress } from "../../base/ip-network.ts";
import type { CertificatesStatus } from "../identity/certificates-status.ts";
import type { OwnTlsInUse } from "../identity/own-tls.ts";
import type { Member } from "../member.ts";
import type { Verdict } from "./trials.ts";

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
 * @param all every host that may become primary, with the current primary first.
 */
export function certificateNeedsOf(
  all: readonly { readonly member: Member; readonly inUse: OwnTlsInUse | undefined }[],
): CertificateNeeds {
  const [primary] = all;
  const { root = null, names = [] } = primary?.inUse?.shown?.path ?? {};
  const isCommon = (name: string) =>
    all.every(
      ({ member, inUse }) => inUse?.shown?.path?.names?.includes(name) && !covers([name], hostOf(member)),
    );
  return {
    root,
    names: names.filter(isCommon),
    isHostNamed: primary !== undefined && covers(names, hostOf(primary.member)),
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
function covers(names: readonly string[], host: string): boolean {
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
  writer: string,
  wallMs: number,
): Verdict {
  if (member.asksPassword === true && postgres === undefined)
    return { state: "untried", why: "it has not reported which certificates PostgreSQL uses" };
  const shown = postgres?.shown ?? null;
  const { root, names } = shown?.path ?? {};
  const theirs = needs?.root ?? null;
  const flaws = [...problems];
  if (shown !== null && shown.endsAtMs <= wallMs) flaws.push("PostgreSQL's certificate has expired");
  if (theirs !== null && shown === null)
    flaws.push(
      `PostgreSQL presents the cluster's certificate, which clients that trust only ${theirs.name} refuse. Set [postgres] certificate-file and key-file`,
    );
  if (theirs !== null && root !== undefined) {
    const hasOtherKey = root.keyId !== null && theirs.keyId !== null && root.keyId !== theirs.keyId;
    if (root.name !== theirs.name || hasOtherKey)
      flaws.push(
        `PostgreSQL's certificate is issued by a different CA (${root.name}) than that of ${writer} (${theirs.name})`,
      );
  }
  const common = needs?.names ?? [];
  const missing = names === undefined ? [] : common.filter((name) => !covers(names, name));
  // It is not known which name clients use, so any one of the names is enough.
  if (
    needs?.isHostNamed === true &&
    names !== undefined &&
    missing.length === common.length &&
    !covers(names, hostOf(member))
  )
    flaws.push(
      `PostgreSQL's certificate does not name ${[hostOf(member), ...common].join(" or ")}, so clients with sslmode=verify-full refuse it`,
    );
  const trusted = (postgres?.clientAuthorities ?? []).map(({ sha256 }) => sha256);
  if (needs?.clientAuthorities.some((each) => !trusted.includes(each)) === true)
    flaws.push(
      `PostgreSQL does not trust a CA that issues client certificates for ${writer}. Set [postgres] client-ca-file`,
    );
  const [why] = flaws;
  if (why !== undefined) return { state: "lacking", why };
  if (theirs !== null && root === undefined) return { state: "untried", why: "it has not reported their CA" };
  return {
    state: "ready",
    why:
      theirs === null
        ? `they are valid. Clients that verify the server must trust ${root?.name ?? "this site's CA ('guacamole certificates ca')"}`
        : `they are valid, and chain to ${theirs.name}${missing.length === 0 ? "" : `. Unlike those of ${writer} they do not name ${missing.join(", ")}`}`,
  };
}
