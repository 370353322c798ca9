/** Whether the clients of the writing site would accept a host of the following one, and it them. */
import { parseIpAddress } from "../../base/ip-network.ts";
import type { CertificatesStatus } from "../identity/certificates-status.ts";
import type { OwnTlsInUse } from "../identity/own-tls.ts";
import type { Member } from "../member.ts";
import type { Verdict } from "./trials.ts";

/** What clients of the writing site can rely on. */
export interface CertificateNeeds {
  /** The CA of the owner's that they trust. Null: the primary shows the cluster's certificate. */
  readonly root: { readonly name: string; readonly keyId: string | null } | null;
  /** Those that the certificates of all its hosts have, beside their own: one of them may be moved to the writing site. */
  readonly names: readonly string[];
  /** The primary's certificate names its host, so its clients can verify that. */
  readonly isHostNamed: boolean;
  /** SHA-256 of the owner's CAs whose certificates log clients in. */
  readonly clientAuthorities: readonly string[];
}

/** @param all every host that may be primary, the present one first. */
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

/** An address has several spellings, and a wildcard stands for one label. */
function covers(names: readonly string[], host: string): boolean {
  const address = parseIpAddress(host)?.join();
  if (address !== undefined) return names.some((name) => parseIpAddress(name)?.join() === address);
  return names.includes(host) || names.includes(host.replace(/^[^.]+/, "*"));
}

/** `problems` has those that have expired, or are about to. @param needs absent: there is nothing to compare with. */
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
  // Which name clients use is not known, so one of them is enough.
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
