/**
 * Checks that a cluster heals (F8). From a given world, with one host lost for good or none, healthy steps alone must lead to a writable
 * primary. Those steps have no bounds, and run in a fixed order. Other orders are tried only as far as the search itself reaches them.
 */
import { commitRulesOf } from "../../../src/cluster/safety/epoch-state.ts";
import { isWritable } from "../../../src/cluster/safety/writable.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { canonical, memoized } from "./canonical.ts";
import { brokenLawOf } from "./laws.ts";
import { decisionOf } from "./leader.ts";
import { checked } from "./member.ts";
import { acknowledgedBy, type Server, stopped } from "./postgres.ts";
import { statusOf } from "./status.ts";
import { intentsOf, planMoves, serverMoves, withEntry, withHost } from "./steps.ts";
import {
  type Bounds,
  type Host,
  keyOf,
  latestOf,
  memberIdOf,
  nameOf,
  primaryOf,
  reignOf,
  type Step,
  type World,
} from "./world.ts";

/** A cluster that needs more steps than this fails over in circles. */
const STEPS_MAX = 200;
const NO_FAULTS = canonical([]);
const NO_BUDGET = canonical({ commits: 0, ruleChanges: 0, faults: 0 });

const informed = memoized((host: Host, known: ClusterState) => checked(canonical({ ...host, known })));
const logOf = memoized((state: ClusterState) => [state]);
const switchedOff = memoized((host: Host): Host => ({ ...host, server: stopped(host.server) }));

/** Returns the world in which every member has read the whole log. */
function caughtUp(world: World): World {
  const state = latestOf(world);
  const hosts = world.hosts.map((host) => informed(host, state));
  return { ...world, log: logOf(state), hosts, budget: NO_BUDGET, delayedStatus: null };
}

const acknowledgesAll = memoized((host: Host, state: ClusterState): boolean => {
  const { server } = host;
  const isServing = isWritable(state, memberIdOf(server.self), statusOf(host).postgres);
  return (
    isServing &&
    server.promotion?.epoch === reignOf(state).epoch &&
    acknowledgedBy(server).length === server.records.length
  );
});

/** The leader goes last, because each of its timeouts is over when it is asked. */
function nextHealthyStep(world: World, lost: number | null): Step | null {
  const state = latestOf(world);
  const serverAt = (number: number | null): Server | null => world.hosts[number ?? -1]?.server ?? null;
  const living = world.hosts.filter(({ server }) => server.self !== lost);
  const hearsPrimary = serverAt(primaryOf(state))?.mode === "primary";
  const moves = [
    ...living.flatMap((host) => serverMoves(host, serverAt(host.server.receiver))),
    ...living.flatMap((host) =>
      intentsOf(host, world.log, Infinity, hearsPrimary)
        .flatMap((intent) => planMoves(NO_FAULTS, 0, intent, serverAt(intent.source)))
        .filter((move) => move.host !== host),
    ),
  ];
  const [move] = moves;
  if (move !== undefined) return { text: move.text, world: withHost(world, move.host) };
  const entry = decisionOf(
    state,
    ...world.hosts.map((host) => (host.server.self === lost ? null : statusOf(host))),
  );
  return entry && { text: entry.text, world: caughtUp(withEntry(world, entry)) };
}

/** Returns whether the design promises that the cluster goes on without this host. */
function shouldSurvive(world: World, lost: number, { members, k, degrades }: Bounds): boolean {
  if (world.hosts[lost]?.server.mode === "witness") return true;
  // With `block`, commits wait if fewer than k standbys are left beside the next primary.
  if (members - 2 < k && degrades !== true) return false;
  // After two appointments without a settled rule in between, only a member that an old rule names may be known to have its commits.
  const settled = world.log.findLast((state) => reignOf(state).inheritedRules.length === 0) as ClusterState;
  const reign = reignOf(latestOf(world));
  if (reign.epoch - reignOf(settled).epoch > 1) return false;
  // A primary whose commits needed no standby may have the only copy of them.
  return !commitRulesOf(reign).some((rule) => rule.k === 0);
}

export interface Stall {
  readonly why: string;
  readonly steps: readonly Step[];
}

/** Remembers the worlds that are known to heal, because most of them soon meet on the way. */
export class ProgressCheck {
  readonly #bounds: Bounds;
  readonly #healing = new Set<string>();

  constructor(bounds: Bounds) {
    this.#bounds = bounds;
  }

  /** Returns how this world fails to heal, or null if it heals whichever host is lost. */
  stallOf(world: World): Stall | null {
    const start = caughtUp(world);
    const stall = this.#heal(start, null);
    if (stall !== null) return stall;
    for (const [lost, host] of start.hosts.entries()) {
      if (!shouldSurvive(world, lost, this.#bounds)) continue;
      const loss = {
        text: `FAULT: the host ${nameOf(lost)} is lost for good`,
        world: host.server.mode === "witness" ? start : withHost(start, switchedOff(host)),
      };
      const stallAfterLoss = this.#heal(loss.world, lost);
      if (stallAfterLoss !== null) return { ...stallAfterLoss, steps: [loss, ...stallAfterLoss.steps] };
    }
    return null;
  }

  #heal(start: World, lost: number | null): Stall | null {
    const [steps, keys]: [Step[], string[]] = [[], []];
    for (let world = start; ;) {
      const key = `${lost} ${keyOf(world)}`;
      if (this.#healing.has(key)) break;
      if (keys.includes(key) || steps.length > STEPS_MAX)
        return { why: "the cluster goes in circles, and never becomes writable", steps };
      keys.push(key);
      const brokenLaw = brokenLawOf(world);
      if (brokenLaw !== null) return { why: brokenLaw, steps };
      const state = latestOf(world);
      if (acknowledgesAll(world.hosts[primaryOf(state)] as Host, state)) break;
      const step = nextHealthyStep(world, lost);
      if (step === null) return { why: "nobody has a step left, and the cluster is not writable", steps };
      steps.push(step);
      world = step.world;
    }
    for (const key of keys) this.#healing.add(key);
    return null;
  }
}
