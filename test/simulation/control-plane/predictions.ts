/**
 * The law of the prediction (F38 in `roadmap/0002-failover.md`). At a drawn moment every running member is asked what happens if one member
 * is lost. Then that member is lost, and nobody helps. The seed decides the history, so it is played again for each member.
 */
import { defined } from "../../../src/base/assert.ts";
import { DEFAULT_QUORUM } from "../../../src/cluster/spec/spec.ts";
import { leaseMsOf } from "../../../src/cluster/state.ts";
import type { ExplainedLoss } from "../../../src/decision/failover/explain.ts";
import { needsLease } from "../../../src/decision/safety/quorum.ts";
import { Chance } from "./chance.ts";
import { type Host, isAlive, losePower } from "./host.ts";
import { Simulation } from "./simulation.ts";
import type { Theme, World } from "./world.ts";

const THEMES: readonly Theme[] = ["all", "patient", "cascades", "outsider", "stops", "cohorts"];
const QUIET_STEPS = 300;
const STEPS_WITH_FAULTS_MAX = 500;
const HEALING_MS_MAX = 600_000;
/** No member can know of a fault before a check has met it and the leader has passed that on. */
const NOTICE_MS = 4_000;
/** After this time, and one heartbeat timeout, the leader has done all that it does about a lasting defect. */
const SETTLING_MS = 5_000;
const HEARD_MS = 600;
/** A promise is false if no commit is acknowledged in this time, which is enough for a promotion that stalls and a second one. */
const PROMISE_MS = 90_000;
/** A warning is needless if a commit is acknowledged in this time after the heartbeat timeout. */
const WARNING_MS = 12_000;
/** A sound standby can have this much more WAL than its last status shows. */
const WAL_IN_FLIGHT_MAX = 20;

/** Defects that last until somebody comes, which none of the random faults does. */
const DEFECTS = {
  none: () => {},
  "full disk": (_, { postgres, supervisor }) => {
    postgres.isDiskStuck = true;
    supervisor.isDiskFull = true;
  },
  "stalled disk": (_, { postgres }) => {
    postgres.isDiskStuck = true;
  },
  firewall: (_, { postgres }) => {
    postgres.isBehindFirewall = true;
  },
  "lost host": ({ world }, host) => lose(world, host),
  "frozen member": (_, { process }) => process?.freeze(),
  "no promotion": (simulation, { id }) =>
    simulation.agree({ kind: "set-member-tags", memberId: id, tags: { isNoFailover: true } }),
  pause: (simulation) => simulation.togglePause(),
} satisfies Record<string, (simulation: Simulation, standby: Host) => void>;

export type Defect = keyof typeof DEFECTS;

/** What a history's seed has drawn, apart from the history itself. */
export interface Moment {
  readonly theme: Theme;
  readonly size: number;
  readonly mayDegrade: boolean;
  readonly stepsWithFaults: number;
  /** In a settled cluster all random faults are over, and the defect is old. */
  readonly isSettled: boolean;
  readonly defect: Defect;
}

export class Tally {
  /** Promises, and warnings in settled clusters, that were compared with what happened. */
  promises = 0;
  warnings = 0;
  unknown = 0;
  /** Warnings amid faults that end by themselves, so that writes may return all the same. */
  unsettledWarnings = 0;
}

export function drawMoment(seed: number): Moment {
  const chance = new Chance(seed * 7_919);
  return {
    theme: chance.pick(THEMES),
    size: chance.is(0.25) ? 5 : 3,
    mayDegrade: chance.is(0.25),
    stepsWithFaults: chance.below(STEPS_WITH_FAULTS_MAX),
    isSettled: chance.is(0.5),
    defect: chance.is(0.3) ? "none" : chance.pick(Object.keys(DEFECTS) as Defect[]),
  };
}

/** @throws {InvariantBroken} for a false promise, and for a needless warning or a needless "unknown" in a settled cluster. */
export function checkPredictions(seed: number, tally: Tally, moment = drawMoment(seed)): void {
  const thawed = new Set<Host>();
  let simulation: Simulation | null = liveUntil(seed, moment, thawed);
  const { world } = simulation;
  // Only the primary's member sees that a standby has stopped storing WAL.
  if ([...thawed].some(({ id }) => id === world.latest.reign?.primaryId)) return;
  const askers = world.hosts.filter(isAlive).filter((host) => world.isMember(host));
  const { members, reign, switchover } = world.latest;
  // A defect may have set off a switchover, during which the cluster is not settled.
  const isSettled = moment.isSettled && switchover == null && reign?.inheritedRules.length === 0;
  const others = members.filter(({ id }) => id !== reign?.primaryId);
  // Each member costs another run. Of more than three, the seed picks two besides the primary.
  const picked = [seed, seed + 1].map((at) => others[at % others.length]);
  const lostMembers = members.filter((member) => !others.includes(member) || picked.includes(member));
  const questions = lostMembers.map(({ id }) => ({
    id,
    answers: askers.map(({ name, process }) => ({ by: name, ...process.explain([id]) })),
  }));
  for (const { id, answers } of questions) {
    const isCompared = ({ writes }: Answer) => writes === "available" || isSettled;
    for (const { writes } of answers) {
      if (writes === "available") tally.promises += 1;
      else if (writes === "unknown") tally.unknown += 1;
      else if (isSettled) tally.warnings += 1;
      else tally.unsettledWarnings += 1;
    }
    if (!answers.some(isCompared)) continue;
    simulation ??= liveUntil(seed, moment);
    const host = simulation.world.hosts.find((each) => each.id === id);
    if (host !== undefined) compare(simulation, host, answers.filter(isCompared), { ...moment, isSettled });
    simulation = null;
  }
}

type Answer = ExplainedLoss & { readonly by: string };

/** @param thawed gets the members that were frozen in the last seconds, and so have noticed nothing. */
function liveUntil(seed: number, moment: Moment, thawed = new Set<Host>()): Simulation {
  const simulation = new Simulation(seed, moment.size, "none", moment.theme);
  const { world } = simulation;
  for (let step = 0; step < QUIET_STEPS; step += 1) simulation.step(false);
  if (moment.mayDegrade) {
    const spec = {
      ...world.latest.spec,
      durability: { ...DEFAULT_QUORUM, onQuorumLoss: "degrade" as const },
    };
    simulation.agree({ kind: "change-spec", generation: world.latest.generation, spec });
  }
  for (let step = 0; step < moment.stepsWithFaults; step += 1) simulation.step(true);
  // Nothing shows that a later start or rewind will fail.
  for (const { supervisor } of world.hosts)
    Object.assign(supervisor, { failingStarts: 0, breaksRewind: false });
  if (moment.isSettled) {
    simulation.heal();
    const isAtRest = () => simulation.isWhole() && world.leader.process?.decision?.reason === "steady";
    if (!runUntil(simulation, isAtRest, HEALING_MS_MAX)) world.broken("F8", "the cluster does not heal");
    // In a healed world somebody ends a pause, and nothing else is left for people to do.
    world.isHealed = true;
    world.keepsPauses = moment.defect === "pause";
  }
  const standbys = world.hosts.filter(
    (host) => world.isMember(host) && host.id !== world.latest.reign?.primaryId,
  );
  if (standbys.length > 0) {
    const standby = world.chance.pick(standbys);
    world.note(`lasting defect: ${moment.defect}, at ${standby.name}`);
    DEFECTS[moment.defect](simulation, standby);
  }
  const { suspectMs } = world.latest.spec.timing;
  // A defect of a standby shows only while the primary sends it WAL.
  runUntil(simulation, () => !world.hosts.some(({ postgres }) => postgres.isFrozen), NOTICE_MS);
  const noteFrozen = () => {
    for (const host of world.hosts) if (host.process?.isFrozen) thawed.add(host);
    return false;
  };
  runUntil(simulation, noteFrozen, moment.isSettled ? suspectMs + SETTLING_MS : NOTICE_MS);
  runUntil(simulation, () => (moment.isSettled ? areAllHeard(world) : true) && isLogAtRest(world), NOTICE_MS);
  return simulation;
}

/** No member can predict by a change that is still on its way to it. */
function isLogAtRest(world: World): boolean {
  return world.hosts.filter(isAlive).every(({ known }) => known >= world.end);
}

/** The model delays heartbeats by up to a second now and then, so a member may doubt another, or lack the newest rule. */
function areAllHeard(world: World): boolean {
  const running = world.hosts.filter(isAlive);
  return running.every((host) => {
    const { observations } = host.process.consensus;
    return running.every(({ id }) => world.hostMs(host) - (observations.get(id)?.heardAtMs ?? 0) < HEARD_MS);
  });
}

function compare(simulation: Simulation, lost: Host, answers: readonly Answer[], moment: Moment): void {
  const { world } = simulation;
  const { reign, spec, failoverCount } = world.latest;
  const primaryWal = () =>
    new Set(world.hosts.find(({ id }) => id === world.latest.reign?.primaryId)?.postgres.wal);
  const stored = primaryWal();
  const commits = simulation.acknowledged.filter((record) => stored.has(record));
  const wereCommitsBlocked = world.leader?.process?.decision?.reason === "quorum-lost";
  const hasTinyLagLimit = spec.durability.mode === "async" && spec.durability.maxLagBytes < WAL_IN_FLIGHT_MAX;
  lose(world, lost);
  // A primary that has a lease acknowledges commits until the lease ends, whoever is lost.
  if (reign?.primaryId !== lost.id && needsLease(world.latest))
    runUntil(simulation, () => false, leaseMsOf(world.latest));
  const written = simulation.writtenCount;
  const isPromised = answers.some(({ writes }) => writes === "available");
  const waitMs = isPromised ? PROMISE_MS : spec.timing.suspectMs + WARNING_MS;
  const haveWritesReturned = runUntil(
    simulation,
    () => (simulation.acknowledged.at(-1)?.id ?? 0) > written,
    waitMs,
  );
  const kept = primaryWal();
  const isCommitLost = haveWritesReturned && commits.some((record) => !kept.has(record));
  const isLossRecorded =
    world.latest.failoverCount > failoverCount && world.latest.failovers?.at(-1)?.loss != null;
  for (const answer of answers) {
    const fail = (what: string) => {
      const leader = defined(world.leader, "somebody was elected").process?.decision?.text;
      const { outcome, reason, detail } = answer;
      const said = JSON.stringify({ outcome, reason, detail, leader, ...moment });
      world.broken("F38", `${answer.by} on the loss of ${lost.name}: ${what} ${said}`);
    };
    if (answer.writes === "available" && !haveWritesReturned) fail("a false promise of writes");
    if (answer.writes === "available" && answer.loss === null && isCommitLost)
      fail("a false promise of no loss");
    if (!moment.isSettled) continue;
    const isLagByChance = hasTinyLagLimit && answer.reason === "successor-too-far-behind";
    if (answer.writes === "blocked" && haveWritesReturned && !wereCommitsBlocked && !isLagByChance)
      fail("a needless warning of blocked writes");
    if (answer.writes === "available" && answer.loss !== null && !isLossRecorded)
      fail("a needless warning of a loss");
    if (answer.writes === "unknown" && moment.defect === "none") fail("a needless 'unknown'");
  }
}

function lose(world: World, host: Host): void {
  world.note(`${host.name} is lost for good`);
  world.lost.add(host);
  if (host.isUp) losePower(host);
}

/** @returns whether the condition came true in that time. */
function runUntil(simulation: Simulation, isThere: () => boolean, durationMsMax: number): boolean {
  const { world } = simulation;
  for (const endMs = world.nowMs + durationMsMax; world.nowMs < endMs;) {
    if (isThere()) return true;
    simulation.step(false);
  }
  return isThere();
}
