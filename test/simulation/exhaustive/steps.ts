/** Lists every step that can come next in a world: of a server, of a member, of the leader, of an operator, and each fault. */
import { failoverRecordOf } from "../../../src/cluster/failover/failover-history.ts";
import type { MemberStatus } from "../../../src/cluster/observation.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import type { Plan } from "../../../src/decision/plan.ts";
import { canonical, memoized } from "./canonical.ts";
import { type FaultName, HOST_FAULTS } from "./faults.ts";
import { afterAcceptedLoss, afterAcknowledging } from "./laws.ts";
import { decisionsOf, type Entry, entryOf } from "./leader.ts";
import { afterPlan, checked, planOf } from "./member.ts";
import * as postgres from "./postgres.ts";
import { endOf, statusOf } from "./status.ts";
import { describeAction } from "./supervisor.ts";
import {
  type Bounds,
  type Budget,
  type Host,
  latestOf,
  memberIdOf,
  nameOf,
  numberOf,
  primaryOf,
  reignOf,
  type Step,
  unplayedEpochOf,
  type World,
} from "./world.ts";

/** A step that changes one host. */
export interface Move {
  readonly text: string;
  readonly host: Host;
  readonly faultCount: number;
}

const withServer = memoized((host: Host, server: postgres.Server): Host => ({ ...host, server }));
const withReceiver = memoized(postgres.withReceiver);
const withSender = memoized(postgres.withSender);
const spend = memoized(
  (budget: Budget, what: keyof Budget, count: number): Budget => ({
    ...budget,
    [what]: budget[what] - count,
  }),
);

const serverAt = ({ hosts }: Pick<World, "hosts">, number: number | null): postgres.Server | null =>
  number === null ? null : (hosts[number]?.server ?? null);

/** Returns the world with this host, and with what follows at once: connections, the standbys' reports, and acknowledgements. */
export function withHost(world: World, changed: Host): World {
  const before = { hosts: world.hosts.with(changed.server.self, changed) };
  const servers = before.hosts.map(({ server }) => {
    const source = serverAt(before, server.receiver ?? server.upstream);
    return source === null ? server : withReceiver(server, source);
  });
  let { clients } = world;
  const hosts = before.hosts.map((host, number) => {
    let server = servers[number] as postgres.Server;
    if (server.mode === "primary") {
      for (const standby of servers) server = withSender(server, standby);
      clients = afterAcknowledging(clients, server);
    }
    return server === host.server && host !== changed ? host : checked(withServer(host, server));
  });
  return { ...world, hosts, clients };
}

/** Returns what a server does by itself, if it is given the time. */
export const serverMoves = memoized((host: Host, source: postgres.Server | null): readonly Move[] => {
  const { server } = host;
  const received = source && postgres.receive(server, source);
  const isReplayBehind = server.replayed < server.records.length;
  const outcomes: Record<string, postgres.Server | null | false> = {
    "replays a record": postgres.canReplay(server) && postgres.replayTo(server, server.replayed + 1),
    "receives a record":
      received && (isReplayBehind ? received : postgres.replayTo(received, received.records.length)),
    "accepts sessions": postgres.openEarly(server),
    "completes its promotion": server.mode === "promoting" && postgres.completePromotion(server),
    "completes its shutdown": server.mode === "stopping" && postgres.stopped({ ...server, isShutDown: true }),
    "can stream again": server.isCutOff && { ...server, isCutOff: false },
    "answers its member again": server.isUnresponsive && { ...server, isUnresponsive: false },
    "has its old WAL receiver exit": server.receiver !== null &&
      server.receiver !== server.upstream && { ...server, receiver: null },
    "has its checkpointer reload":
      server.rule !== null && !server.doCommitsWait && postgres.checkpoint(server),
  };
  for (const sender of server.senders)
    outcomes[`has its WAL sender for ${nameOf(sender.standby)} reload`] =
      postgres.isLate(sender, server) && postgres.reloadSender(server, sender);
  return Object.entries(outcomes).flatMap(([text, next]) =>
    next ? [{ text: `${nameOf(server.self)} ${text}`, host: { ...host, server: next }, faultCount: 0 }] : [],
  );
});

const commitMove = memoized(
  (host: Host): Move => ({
    text: `${nameOf(host.server.self)} writes a commit`,
    host: { ...host, server: postgres.write(host.server) },
    faultCount: 0,
  }),
);

const faultMoves = memoized(
  (
    kinds: readonly FaultName[],
    oldestState: ClusterState,
    host: Host,
    source: postgres.Server | null,
  ): readonly Move[] =>
    Object.entries(HOST_FAULTS).flatMap(([name, { text, strike }]) => {
      const next = kinds.includes(name as FaultName)
        ? canonical(strike(host, { source, oldestState }))
        : null;
      return next === null || next === host
        ? []
        : [{ text: `FAULT: ${nameOf(host.server.self)} ${text}`, host: next, faultCount: 1 }];
    }),
);

/** A member that has read the log up to some entry, and its plan. */
export interface Intent {
  readonly host: Host;
  readonly plan: Plan;
  /** The number of the server that the plan copies. */
  readonly source: number | null;
}

/**
 * Returns what the member may intend, on any state of the log from its last one on. Of several states with the same effect only the
 * oldest is taken, because the member can still go on from there to the others.
 */
export const intentsOf = memoized(
  (
    host: Host,
    log: readonly ClusterState[],
    unplayedEpoch: number,
    hearsPrimary: boolean,
  ): readonly Intent[] => {
    const intents: Intent[] = [];
    for (const known of log.slice(log.indexOf(host.known))) {
      if (reignOf(known).epoch >= unplayedEpoch) break;
      const informed = checked(canonical({ ...host, known }));
      const plan = planOf(informed, hearsPrimary);
      const isSameReport = (other: Host) => other.ruleReport === informed.ruleReport;
      const isIdle = plan.actions.length === 0 && isSameReport(host);
      if (isIdle || intents.some((each) => each.plan === plan && isSameReport(each.host))) continue;
      const [source = null] = plan.actions.flatMap((each) =>
        each.kind === "rewind" || each.kind === "clone" ? numberOf(each.source.host) : [],
      );
      intents.push({ host: informed, plan, source });
    }
    return intents;
  },
);

/** Returns how a plan can turn out: as intended, interrupted after any action, with one process that is late, or with both. */
export const planMoves = memoized(
  (
    kinds: readonly FaultName[],
    faultsLeft: number,
    { host, plan }: Intent,
    source: postgres.Server | null,
  ): readonly Move[] => {
    const { actions } = plan;
    const counts = [
      actions.length,
      ...(kinds.includes("interruptedPlan") ? [...actions.keys()].slice(1) : []),
    ];
    const mishaps = [null, ...kinds.filter((kind): kind is postgres.Mishap => kind in postgres.MISHAPS)];
    const moves = new Map<Host, Move>();
    for (const mishap of mishaps)
      for (const count of counts) {
        const faults = [
          ...(count < actions.length ? ["its plan is interrupted"] : []),
          ...(mishap === null ? [] : [postgres.MISHAPS[mishap]]),
        ];
        const next = canonical(afterPlan(host, plan, count, source, mishap));
        if (faults.length > faultsLeft || moves.has(next)) continue;
        const done = actions.slice(0, count).map(describeAction).join(", ") || "reads the log";
        const text = `${nameOf(host.server.self)} ${done}${faults.map((fault) => `; FAULT: ${fault}`).join("")}`;
        moves.set(next, { text, host: next, faultCount: faults.length });
      }
    return [...moves.values()];
  },
);

const appended = memoized((log: readonly ClusterState[], state: ClusterState) => [...log, state]);

/** Returns the world with this entry in its log. Clients give up commits only if an operator has consented, and the history says so. */
export function withEntry(world: World, { kind, state }: Entry): World {
  const [before, next] = [latestOf(world), { ...world, log: appended(world.log, state) }];
  const { epoch } = reignOf(state);
  const isConsented = kind === "appoint" && before.acceptedLoss?.epoch === reignOf(before).epoch;
  if (!isConsented || failoverRecordOf(state, epoch)?.loss == null) return next;
  return {
    ...next,
    clients: afterAcceptedLoss(world.clients, serverAt(world, primaryOf(state)) as postgres.Server, epoch),
  };
}

/** The leader's suspicion may be wrong, so it can fence any epoch at any time. */
const fenceOf = memoized((state: ClusterState, target: number | null) => {
  const [reason, preferredId] = target === null ? ["member-lost", null] : ["switchover", memberIdOf(target)];
  return entryOf(state, canonical({ kind: "fence", epoch: reignOf(state).epoch, reason, preferredId }));
});

const consentOf = memoized((state: ClusterState, server: postgres.Server) => {
  const consent = {
    memberId: memberIdOf(server.self),
    position: endOf(server),
    expiresAtMs: Number.MAX_SAFE_INTEGER,
  };
  return entryOf(state, canonical({ kind: "accept-loss", epoch: reignOf(state).epoch, ...consent }));
});

const NO_BUDGET: Budget = canonical({ commits: 0, ruleChanges: 0, faults: 0 });

function logSteps(world: World, bounds: Bounds): readonly Step[] {
  const { kinds } = bounds.faults;
  const [state, { budget, delayedStatus }] = [latestOf(world), world];
  const steps: Step[] = [];
  const add = (entry: Entry | null, left: Budget) => {
    if (entry === null || reignOf(entry.state).epoch > bounds.epochs) return;
    const isOver = reignOf(entry.state).epoch === unplayedEpochOf(bounds);
    const rest = isOver
      ? { budget: spend(NO_BUDGET, "commits", -left.commits), delayedStatus: null }
      : { budget: left };
    steps.push({ text: entry.text, world: withEntry({ ...world, ...rest }, entry) });
  };
  const statuses: readonly MemberStatus[] = world.hosts.map((host) => statusOf(host));
  const withDelayed = delayedStatus && statuses.with(numberOf(delayedStatus.memberId), delayedStatus);
  for (const entry of [
    ...decisionsOf(state, ...statuses),
    ...(withDelayed ? decisionsOf(state, ...withDelayed) : []),
  ])
    if (entry.kind === "change-cohort")
      add(budget.ruleChanges > 0 ? entry : null, spend(budget, "ruleChanges", 1));
    else if (entry.kind !== "fence") add(entry, budget);
  const isFenced = reignOf(state).fence !== null;
  const mayFence = !isFenced && (reignOf(state).epoch < bounds.epochs || bounds.fencesLastEpoch === true);
  if (mayFence) add(fenceOf(state, null), budget);
  if (budget.faults === 0) return steps;

  const afterFault = spend(budget, "faults", 1);
  for (const host of world.hosts) {
    const { server } = host;
    if (server.mode === "witness") continue;
    if (kinds.includes("switchover") && mayFence) add(fenceOf(state, server.self), afterFault);
    if (kinds.includes("acceptedLoss") && isFenced && server.mode === "standby")
      add(consentOf(state, server), afterFault);
    if (kinds.includes("delayedStatus") && delayedStatus === null) {
      const text = `FAULT: the present status of ${nameOf(server.self)} is delayed`;
      steps.push({ text, world: { ...world, budget: afterFault, delayedStatus: statusOf(host) } });
    }
  }
  return steps;
}

/** @param bounds must be canonical. */
export function stepsOf(world: World, bounds: Bounds): readonly Step[] {
  const { budget, log } = world;
  const { kinds } = bounds.faults;
  const isOver = reignOf(latestOf(world)).epoch === unplayedEpochOf(bounds);
  // After the last appointment, it only matters what a former primary can still acknowledge.
  if (isOver && !world.hosts.some(({ server }) => postgres.mayBePrimary(server))) return [];
  const steps: Step[] = [];
  const add = ({ text, host, faultCount }: Move, left = budget) =>
    steps.push({ text, world: withHost({ ...world, budget: spend(left, "faults", faultCount) }, host) });
  for (const host of world.hosts) {
    const { mode, receiver } = host.server;
    if (mode === "witness") continue;
    const source = serverAt(world, receiver);
    if (mode === "primary" && budget.commits > 0) add(commitMove(host), spend(budget, "commits", 1));
    for (const move of serverMoves(host, source)) add(move);
    for (const intent of intentsOf(host, log, unplayedEpochOf(bounds), true))
      for (const move of planMoves(kinds, budget.faults, intent, serverAt(world, intent.source))) add(move);
    if (budget.faults > 0)
      for (const move of faultMoves(kinds, log[0] as ClusterState, host, source)) add(move);
  }
  return isOver ? steps : [...steps, ...logSteps(world, bounds)];
}
