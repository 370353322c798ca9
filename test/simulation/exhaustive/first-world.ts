/** Builds the world in which a search begins: m1 is the primary of epoch 1, and every standby streams and has all WAL. */
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import { DEFAULT_TAGS } from "../../../src/cluster/member.ts";
import { NEW_CLUSTER_SPEC } from "../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { clusterState, cohort, member, promises, reign, timeline } from "../../support/situation.ts";
import { canonical } from "./canonical.ts";
import { afterPlan, checked, NEW_WATCH, planOf } from "./member.ts";
import { FIRST_RECORDS, type Server, start, stopped } from "./postgres.ts";
import { lsnOf } from "./status.ts";
import { stepsOf, withHost } from "./steps.ts";
import { type Bounds, type Host, nameOf, type World } from "./world.ts";

function firstState({
  members,
  hasWitness,
  k,
  firstRule,
  degrades,
  zones,
  noFailover,
}: Bounds): ClusterState {
  const names = Array.from({ length: members }, (_, number) => nameOf(number));
  const dataMembers = names.map((name, number) =>
    member(name, {
      tags: {
        ...DEFAULT_TAGS,
        isNoFailover: name === noFailover,
        ...(zones && { zone: zones[number] as string }),
      },
    }),
  );
  const witnesses = hasWitness ? [member(nameOf(members), { kind: "witness", data: "none" })] : [];
  const onQuorumLoss = degrades ? "degrade" : "block";
  return clusterState({
    featureLevel: FEATURE_LEVEL,
    members: [...dataMembers, ...witnesses],
    spec: {
      ...NEW_CLUSTER_SPEC,
      durability: {
        mode: "quorum",
        synchronousStandbys: k,
        onQuorumLoss,
        ...(zones && { acrossZones: true }),
      },
    },
    reign: reign({
      cohort: cohort(firstRule?.k ?? k, ...(firstRule?.standbys ?? names.slice(1))),
      appointedAt: { timeline: timeline(1), lsn: lsnOf(1) },
      lineage: { timeline: timeline(2), ancestors: [{ timeline: timeline(1), endLsn: lsnOf(1) }] },
    }),
  });
}

function firstServer(self: number, { members }: Bounds): Server {
  const data = { records: FIRST_RECORDS, timeline: 2, ancestors: [{ timeline: 1, end: 1 }] };
  const server = stopped({ self, ...data, needsWalUpTo: null, damagedAt: null, isShutDown: false });
  if (self >= members) return { ...server, mode: "witness" };
  const standby = start(server, { upstream: null, rule: null }, null);
  return self === 0 ? { ...standby, mode: "primary", promotion: { epoch: 1, takenTimeline: 0 } } : standby;
}

/** Lets the member give its server the settings that it wants. */
function configured(host: Host): Host {
  const plan = planOf(host, true);
  return plan.actions.length === 0
    ? host
    : configured(checked(canonical(afterPlan(host, plan, Infinity, null, null))));
}

/** Returns the host as if its server had started with the settings that it has. */
function startedWithRule(host: Host): Host {
  const stored = host.stored && { settings: host.stored.settings, epoch: host.stored.epoch };
  return checked(canonical({ ...host, stored, watch: NEW_WATCH }));
}

export function firstWorld(bounds: Bounds): World {
  const known = canonical(firstState(bounds));
  const hosts = known.members.map((_, self) => {
    const host = {
      server: firstServer(self, bounds),
      promises: promises(),
      stored: null,
      known,
      watch: NEW_WATCH,
      ruleReport: null,
    };
    if (self === 0) return configured(checked(canonical(host)));
    return bounds.standbysLackRule
      ? checked(canonical(host))
      : startedWithRule(configured(checked(canonical(host))));
  });
  const world = {
    log: canonical([known]),
    hosts,
    clients: canonical({ acknowledged: FIRST_RECORDS, contradictedBy: null, firstEpoch: 1 }),
    budget: canonical({
      commits: bounds.commits,
      ruleChanges: bounds.ruleChanges,
      faults: bounds.faults.count,
    }),
    delayedStatus: null,
  };
  return (bounds.opening ?? []).reduce(
    (before, words) => {
      const step = stepsOf(before, bounds).find(({ text }) => text.startsWith(words));
      if (step === undefined) throw new Error(`the opening cannot go on with '${words}'`);
      return step.world;
    },
    withHost(world, hosts[0] as Host),
  );
}
