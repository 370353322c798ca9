/** How far poolers can verify the servers. PgBouncer has one way of verifying, and one list of CAs, for all of them. */
import { hashJson } from "../../base/json-hash.ts";
import { trustedAuthorities } from "../identity/trusted-authorities.ts";
import type { ShownTrust } from "../member.ts";
import type { ClusterState } from "../state.ts";
import { ACCESS_FEATURE_LEVEL, type PoolerAccess } from "./pooler-access.ts";

/** Of a server that shows its member's certificate. */
export const MEMBERS_OWN: ShownTrust = { roots: [], isNamed: true, untilMs: null };

/** `not-said`: its member has not recorded it, which needs the feature level. */
export type Unverified = "not-said" | "no-root" | "expires" | "not-named";

export interface ServersTrust {
  /** `ca`: any server that one of the CAs has signed for is taken. */
  readonly verifies: "name" | "ca" | "nothing";
  readonly roots: readonly string[];
  readonly obstacles: readonly { readonly member: string; readonly why: Unverified }[];
}

/** Poolers stop verifying before a certificate expires, whatever the hosts' clocks say: clients that do not verify go on then, too. */
const MARGIN_MS = 3_600_000;

/** By the weakest of them. */
export function serversTrustOf(
  { members, featureLevel }: Pick<ClusterState, "members" | "featureLevel">,
  wallMs: number,
): ServersTrust {
  const own = members.filter(({ asksPassword }) => asksPassword === true);
  const obstacles = own.flatMap(({ name, shows }) => {
    const why = featureLevel < ACCESS_FEATURE_LEVEL ? "not-said" : whyUnverified(shows, wallMs);
    return why === null ? [] : [{ member: name, why }];
  });
  const isCaKnown = obstacles.every(({ why }) => why === "not-named");
  return {
    verifies: obstacles.length === 0 ? "name" : isCaKnown ? "ca" : "nothing",
    roots: [...new Set(own.flatMap(({ shows }) => shows?.roots ?? []))],
    obstacles,
  };
}

/**
 * PgBouncer cannot verify the name of a server that it is given by address. An owner's CA signs for strangers too, so whoever disturbs DNS
 * must not be able to switch that check off. The cluster's CA alone is what members trust, too.
 */
export function poolersNeedNames(
  state: Pick<ClusterState, "members" | "featureLevel">,
  wallMs: number,
): boolean {
  const { verifies, roots } = serversTrustOf(state, wallMs);
  return verifies === "name" && roots.length > 0;
}

type ServerCas = Pick<PoolerAccess, "caPem" | "namelessCaPem">;

/** The CAs by which every pooler is to verify the servers. */
export function serverCasOf(state: ClusterState, wallMs: number): ServerCas {
  const { verifies, roots } = serversTrustOf(state, wallMs);
  const pem = [...trustedAuthorities(state).map(({ certificatePem }) => certificatePem), ...roots]
    .sort()
    .join("");
  return { caPem: verifies === "name" ? pem : null, ...(verifies === "ca" ? { namelessCaPem: pem } : {}) };
}

/** A pooler reports this of the CAs that PgBouncer has read. */
export function trustIdOf({ caPem, namelessCaPem }: ServerCas): string {
  return hashJson({ caPem, namelessCaPem }).slice(0, 16);
}

function whyUnverified(shows: ShownTrust | undefined, wallMs: number): Unverified | null {
  if (shows === undefined) return "not-said";
  if (shows.untilMs !== null && wallMs >= shows.untilMs - MARGIN_MS) return "expires";
  if (shows.roots === null) return "no-root";
  return shows.isNamed ? null : "not-named";
}

/** What verifies the certificates of both. */
export function trustOfBoth(one: ShownTrust, other: ShownTrust): ShownTrust {
  const ends = [one.untilMs, other.untilMs].filter((each) => each !== null);
  return {
    roots: one.roots === null || other.roots === null ? null : [...new Set([...one.roots, ...other.roots])],
    isNamed: one.isNamed && other.isNamed,
    untilMs: ends.length === 0 ? null : Math.min(...ends),
  };
}

/** Whether poolers that go by `known` take a certificate that needs `needed`. */
export function takes(known: ShownTrust, needed: ShownTrust): boolean {
  const { roots } = known;
  if (roots === null) return true;
  return needed.roots?.every((root) => roots.includes(root)) === true && (needed.isNamed || !known.isNamed);
}
