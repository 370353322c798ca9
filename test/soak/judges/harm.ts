/** Did the manager make it worse? Each harm of a round needs a cause in its script. Pure. */
import { Finding } from "../subject.ts";

/** A step's `Cause`, by the hosts' names, and with the time that it really took. */
export interface Happened {
  readonly kind:
    | "moves-primary"
    | "replaces-data"
    | "ends-pooled"
    | "restarts"
    | "breaks"
    | "clones"
    | "silences";
  readonly hosts: readonly string[];
  readonly ms: number;
}

/** What was seen of one server between the beginning of a round and its healing. */
export interface Suffered {
  readonly host: string;
  /** Such a standby restarts to learn of a new timeline. */
  readonly isDelayed: boolean;
  readonly endedSessions: readonly string[];
  readonly isRestarted: boolean;
  readonly isRewound: boolean;
  readonly isStreamEnded: boolean;
  /** How many were begun. */
  readonly clones: number;
}

export interface Evidence {
  readonly causes: readonly Happened[];
  /** The host of each timeline that took commits, in their order. */
  readonly reigns: readonly string[];
  readonly servers: readonly Suffered[];
  /** Sessions that a cause on any host may end, such as those through poolers. */
  readonly endedElsewhere: readonly string[];
  /** Witnesses too. */
  readonly members: number;
  /** The primary stops when it cannot renew its lease. */
  readonly hasLease: boolean;
}

/** @throws {Finding} under the name of the gravest harm without a cause. */
export function judgeHarm(evidence: Evidence): void {
  const harms = unexcused(evidence);
  if (harms[0] === undefined) return;
  const told = evidence.causes.map(({ kind, hosts, ms }) =>
    [kind, ...hosts, ...(kind === "silences" ? [`for ${(ms / 1000).toFixed(1)} s`] : [])].join(" "),
  );
  const seen = harms.map((each) => each.seen).join("; ");
  throw new Finding(
    `each ${harms[0].harm} has a cause`,
    `${seen}. The script: ${told.join(", ") || "no cause"}`,
  );
}

interface Harm {
  readonly harm: string;
  readonly seen: string;
}

/** The gravest first. */
function unexcused(evidence: Evidence): readonly Harm[] {
  const { reigns, servers, members } = evidence;
  const causes = excusing(evidence);
  if (causes.some(({ kind }) => kind === "replaces-data")) return [];
  const count = (...kinds: readonly Happened["kind"][]): number =>
    causes.filter(({ kind }) => kinds.includes(kind)).length;
  const struck = (...kinds: readonly Happened["kind"][]): readonly string[] =>
    causes.flatMap(({ kind, hosts }) => (kinds.includes(kind) ? hosts : []));
  const harms: Harm[] = [];
  const complain = (harm: string, seen: string): void => void harms.push({ harm, seen });

  // Those that are left cannot know whether the others have a new primary.
  const isMajorityGone = 2 * new Set(struck("breaks", "silences")).size >= members;
  const isLeaseLost = isMajorityGone && evidence.hasLease;
  const stopped = [
    ...struck("restarts", "breaks", "silences", "clones"),
    ...(isLeaseLost ? reigns.slice(0, 1) : []),
  ];
  const failovers = reigns.length - 1;
  if (failovers > count("moves-primary") + stopped.filter((host) => reigns.includes(host)).length)
    complain("failover", `the primary was ${reigns.join(", then ")}`);

  // A former primary comes back as a standby, and any server may have had WAL that the successor lacks.
  const mayRestart = ({ host, isRewound, isDelayed }: Suffered): boolean =>
    stopped.includes(host) ||
    reigns.slice(0, -1).includes(host) ||
    ((isRewound || isDelayed) && failovers > 0);
  const interruptions = count("moves-primary", "restarts", "breaks", "silences");
  for (const { host, clones, isRewound } of servers) {
    const ordered = struck("clones").filter((each) => each === host).length;
    // A rewind that is cut short leaves data that no server can start on.
    const isRewindCut = failovers > 0 && interruptions > 1;
    const allowed = ordered > 0 ? ordered + interruptions : isRewindCut ? interruptions - 1 : 0;
    if (clones > allowed) complain("clone", `${host} was cloned ${clones} times`);
    if (isRewound && failovers === 0) complain("rewind", `${host} was rewound`);
  }
  for (const server of servers)
    if (server.isRestarted && !mayRestart(server)) complain("restart", `${server.host} restarted`);
  for (const server of servers)
    if (server.endedSessions.length > 0 && !mayRestart(server) && !isMajorityGone)
      complain("ended session", `ended on ${server.host}: ${server.endedSessions.join(", ")}`);
  if (causes.length > 0) return harms;
  if (evidence.endedElsewhere.length > 0) complain("ended session", evidence.endedElsewhere.join(", "));
  const cut = servers.find(({ isStreamEnded }) => isStreamEnded);
  if (cut !== undefined) complain("ended stream", `the WAL receiver of ${cut.host} was ended`);
  return harms;
}

/** Silences up to this long, taken together, excuse nothing: the manual promises that they do no harm. */
const BORNE_MS = 5_000;

/** One silence may follow another so closely that nobody can tell them apart. */
function excusing({ causes }: Evidence): readonly Happened[] {
  const silentMs = causes.reduce((sum, { kind, ms }) => sum + (kind === "silences" ? ms : 0), 0);
  return causes.filter(({ kind }) => kind !== "silences" || silentMs > BORNE_MS);
}
