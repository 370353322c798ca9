/**
 * Computes the checks of a readiness test: what a standby cluster would lack as the primary site. The same
 * list serves `status` on both sites, a site switchover and a promotion. All functions are pure.
 */
import type { MemberId } from "../../base/ids.ts";
import type { Result } from "../../base/result.ts";
import { type Member, shouldRun } from "../member.ts";
import { whyNeverPrimary } from "../replication/delays.ts";
import { isLogical } from "../replication/logical-slots.ts";
import type { ClusterState } from "../state.ts";
import { certificateVerdict } from "./certificate-check.ts";
import { type HandoverNeeds, type Host, lacking, SET_LOGICAL, troubleKey } from "./readiness.ts";
import { limitsBelow } from "./site-limits.ts";
import { type Check, SEPARATE_ARCHIVE, type StorageTrial, type Verdict } from "./trials.ts";

/** The results of the last test of the site's storage. */
export interface StorageFindings {
  readonly hosts: ReadonlyMap<MemberId, Result<StorageTrial, string>>;
  /**
   * The primary site's result of searching its archive for the hosts' test files. Null if it was not asked.
   */
  readonly theirs: Result<StorageTrial, string> | null;
}

/** Everything that the Raft leader of the standby cluster knows for a readiness test. */
export interface TrialView {
  readonly state: ClusterState;
  readonly hosts: ReadonlyMap<MemberId, Host>;
  readonly storage: StorageFindings;
  /**
   * The primary site's requirements, as last received. Null if the source is not a linked site, or has not
   * reported them.
   */
  readonly needs: HandoverNeeds | null;
  readonly wallMs: number;
}

const TEXT_LENGTH_MAX = 900;
const UNHEARD: Verdict = { state: "untried", why: "it does not answer" };

/** Returns the members that a site switchover or a promotion may make primary. */
export function possibleWriters({ members, spec }: ClusterState): readonly Member[] {
  return members.filter(
    (member) => member.kind === "data" && shouldRun(member) && whyNeverPrimary(spec, member) === null,
  );
}

/** Runs all checks. The result has at most one entry for each subject. */
export function checksOf(view: TrialView): readonly Check[] {
  const subjects = {
    archive,
    [SEPARATE_ARCHIVE]: separateArchive,
    backups,
    keys,
    poolers,
    certificates,
    limits,
    databases,
    comparison,
  };
  return Object.entries(subjects).flatMap(([subject, check]) => {
    const found = check(view);
    if (found === null) return [];
    const text = found.text.replaceAll(/\s+/g, " ").slice(0, TEXT_LENGTH_MAX).toWellFormed();
    return [{ subject, state: found.state, text }];
  });
}

/** The outcome of one check. Null if neither site uses the feature. */
type Line = Omit<Check, "subject"> | null;

const lacks = (text: string): Line => ({ state: "lacking", text });
const writerOf = ({ state }: TrialView) => state.link?.other?.name ?? "the source";

/**
 * Judges each member that may become primary, and returns the worst verdict with the names of the members
 * that have it.
 * @param what the subject of the sentence, such as "The archive".
 */
function onEach(view: TrialView, what: string, judge: (member: Member) => Verdict | null, wayOut = ""): Line {
  const found = possibleWriters(view.state).flatMap((member) => {
    const verdict = judge(member);
    return verdict === null ? [] : [{ name: member.name, ...verdict }];
  });
  const state = (["lacking", "untried", "ready"] as const).find((each) =>
    found.some((verdict) => verdict.state === each),
  );
  if (state === undefined) return null;
  const worst = found.filter((each) => each.state === state);
  const told = [...Map.groupBy(worst, ({ why }) => why.replace(/\.$/, ""))].map(
    ([why, hosts]) => `on ${hosts.map(({ name }) => name).join(", ")}: ${why}`,
  );
  const how = { lacking: "would not do the job", untried: "went untested", ready: "passed" }[state];
  const rest = state === "lacking" && wayOut !== "" ? ` ${wayOut}` : "";
  return { state, text: `${what} of ${view.state.name} ${how} ${told.join("; ")}.${rest}` };
}

/**
 * Returns a function that gives a member's verdict from the last storage test.
 * @param missing the verdict for a host that has no such storage, or null if it needs none.
 */
function storageOn({ storage }: TrialView, part: "archive" | "backups", missing: Verdict | null) {
  return ({ id }: Member): Verdict | null => {
    const tried = storage.hosts.get(id);
    if (tried?.ok === true) return tried.value[part] ?? missing;
    const others = [...storage.hosts.values()].filter((each) => each.ok);
    const isUnused = others.length > 0 && others.every(({ value }) => value[part] === undefined);
    if (missing === null && isUnused) return null;
    return tried === undefined ? UNHEARD : { state: "untried", why: tried.error };
  };
}

function archive(view: TrialView): Line {
  const why = `WAL archiving is not in effect, and ${writerOf(view)} archives nothing once it is the standby cluster. Turn it on with 'guacamole backup set' (--archive-dir or --archive-stanza) on ${view.state.name}, and then 'guacamole restart --pending-only'`;
  const missing = view.needs?.hasArchive === true ? ({ state: "lacking", why } as const) : null;
  return onEach(view, "The archive", storageOn(view, "archive", missing));
}

function separateArchive(view: TrialView): Line {
  const { state, storage, needs } = view;
  const { theirs } = storage;
  const [own, other] = [state.name, writerOf(view)];
  const tried = [...storage.hosts.values()].flatMap((each) => (each.ok ? each.value : []));
  const untried = (why: string): Line => ({
    state: "untried",
    text: `It is not known whether ${own} and ${other} share an archive: ${why}.`,
  });
  if (state.link == null)
    return tried.some((each) => each.archive !== undefined) ? untried("the source is no linked site") : null;
  if (theirs?.ok === false) return untried(theirs.error);
  if (theirs?.value.hasFile === true) return lacks(sharedArchive(own, other));
  if (theirs?.value.hasFile === false)
    return theirs.value.usesPush !== true && tried.some((each) => each.usesPush === true)
      ? untried(`${other} runs a release before 0.6.0, which cannot find the test file`)
      : { state: "ready", text: `${other} and ${own} have separate WAL archives, as a test file showed.` };
  const why =
    theirs === null ? `${own} could not write a test file` : `${other} has a custom archive_command`;
  return needs?.hasArchive === true ? untried(why) : null;
}

/** Returns the sentences, with the remedy, for two sites that share a WAL archive. */
export function sharedArchive(follower: string, writer: string): string {
  return `${follower} and ${writer} share an archive: a file that ${follower} wrote into its own has shown up in that of ${writer}. After a promotion both could store different WAL under the same names. Give ${follower} a directory, a stanza or a repository of its own.`;
}

function backups(view: TrialView): Line {
  const { state, needs } = view;
  const hasSchedule = state.spec.backups?.schedule !== undefined;
  if (needs?.hasSchedule === true && !hasSchedule)
    return lacks(
      `${state.name} has no backup schedule, and that of ${writerOf(view)} is suspended once it is the standby cluster. Set one on ${state.name} with 'guacamole backup set --full SCHEDULE'.`,
    );
  const found = onEach(view, "The backup location", storageOn(view, "backups", null));
  return found === null && (hasSchedule || needs?.hasBackups === true)
    ? lacks(`No host of ${state.name} has a backup location. Set [backup] in guacamole.toml there.`)
    : found;
}

function keys(view: TrialView): Line {
  const { state, needs, storage } = view;
  const hasKey = (state.spec.backups?.publicKeys ?? []).length > 0;
  const ciphers = [...storage.hosts.values()].flatMap((each) =>
    each.ok ? (each.value.isEncrypted ?? []) : [],
  );
  const flaws = [
    ...(!hasKey && needs?.hasStateKey === true
      ? [
          `Backups of ${state.name} would lack the cluster state, which those of ${writerOf(view)} have. Add a key to backups.publicKeys there.`,
        ]
      : []),
    ...(storage.theirs?.ok === true && storage.theirs.value.isEncrypted === true && ciphers.includes(false)
      ? [
          `pgBackRest's repository is encrypted on ${writerOf(view)}, and not on ${state.name}. Create one with repo-cipher-type there.`,
        ]
      : []),
  ];
  if (flaws.length > 0) return lacks(flaws.join(" "));
  const had = [
    ...(hasKey ? ["a public key for the cluster state in backups"] : []),
    ...(ciphers.includes(true) ? ["the passphrase that opens its repository"] : []),
  ];
  return had.length === 0 ? null : { state: "ready", text: `${state.name} has ${had.join(", and ")}.` };
}

function poolers(view: TrialView): Line {
  const { state, hosts } = view;
  const having = state.members.filter((member) => member.hasPooler === true && shouldRun(member));
  if (having.length === 0)
    return state.link?.other?.hasPoolers === true
      ? lacks(
          `${writerOf(view)} has poolers, and ${state.name} has none. Set [pooler] in guacamole.toml on its hosts.`,
        )
      : null;
  const seen = having.map(({ id, name }) => ({ name, pooler: hosts.get(id)?.status.pooler }));
  const names = (some: typeof seen) => some.map(({ name }) => name).join(", ");
  const what = `The poolers of ${state.name}`;
  if (state.link == null)
    return { state: "untried", text: `${what} accept no logins, as the source is not a linked site.` };
  const failing = seen.flatMap(({ name, pooler }) =>
    pooler?.state === "failing" || pooler?.state === "down"
      ? `on ${name}: ${pooler.problem ?? pooler.state}`
      : [],
  );
  if (failing.length > 0) return lacks(`${what} are failing ${failing.join("; ").replace(/\.$/, "")}.`);
  const others = seen.filter(({ pooler }) => pooler?.state !== "read-only");
  return others.length > 0
    ? { state: "untried", text: `${what} have not served a query recently on ${names(others)}.` }
    : { state: "ready", text: `${what} serve queries on ${names(seen)}.` };
}

function certificates(view: TrialView): Line {
  return onEach(view, "The certificates", (member) => {
    const own = view.hosts.get(member.id)?.status.certificates;
    if (own === undefined) return UNHEARD;
    return certificateVerdict(member, own, view.needs?.certificates, writerOf(view), view.wallMs);
  });
}

function limits(view: TrialView): Line {
  const { state, hosts, needs } = view;
  if (needs === null) return null;
  if (needs.isLogical === true && !isLogical(state.spec)) return lacks(`On ${state.name}: ${SET_LOGICAL}.`);
  const judge = ({ id }: Member): Verdict => {
    const host = hosts.get(id);
    const own = host?.status.limits;
    if (host === undefined || own === undefined || (host.libraries === null && needs.libraries.length > 0))
      return { state: "untried", why: "PostgreSQL has not reported them" };
    const wanted = Object.fromEntries(Object.entries(own).map(([name, each]) => [name, each.wanted]));
    // A standby runs with the values that the WAL demands, whatever is configured, so the configured values
    // are checked too.
    const falling = limitsBelow(wanted, needs.limits)
      .filter((name) => limitsBelow(wanted, needs.wantedLimits ?? needs.limits).includes(name))
      .map((name) => `is set to ${name} = ${wanted[name]}, and the primary has ${needs.limits[name]}`);
    const [why] = [...lacking(host, needs), ...falling];
    return why === undefined
      ? { state: "ready", why: `they are at least those of ${writerOf(view)}` }
      : { state: "lacking", why: `it ${why}` };
  };
  const wayOut = "Set that there with 'guacamole config set NAME=VALUE --restart'.";
  return onEach(view, "The parameter limits and preloaded libraries", judge, wayOut);
}

function databases(view: TrialView): Line {
  return onEach(view, "The databases", ({ id }) => {
    const tried = view.hosts.get(id)?.status.databases;
    if (tried === undefined) return { state: "untried", why: "none was checked yet" };
    const troubles = tried.troubles.filter(
      (each) => view.needs?.troubles.includes(troubleKey(each)) !== true,
    );
    const unusable = troubles.find(({ kind }) => kind !== "version");
    if (unusable !== undefined)
      return {
        state: "lacking",
        why: `it cannot use the database ${unusable.database} (${unusable.why}), but is promoted if no other member can be`,
      };
    const names = [...new Set(troubles.map(({ database }) => database))].sort().join(", ");
    if (names !== "")
      return {
        state: "lacking",
        why: `its collation version differs from the one that the indexes were built with, so indexes on text may give wrong results until they are rebuilt, in ${names}`,
      };
    return {
      state: "ready",
      why: `${tried.isPartial === true ? "those checked so far" : "all"} can be used as on ${writerOf(view)}`,
    };
  });
}

/** Reports that the linked primary site has not sent its requirements, so that nothing could be compared. */
function comparison(view: TrialView): Line {
  if (view.needs !== null || view.state.link == null) return null;
  return {
    state: "untried",
    text: `${writerOf(view)} has not reported its configuration, so it is not known whether ${view.state.name} matches it.`,
  };
}
