/** Builders for decisions' tests: a whole small cluster in a line or two. No assertions here. */

import type { ClusterId, Epoch, Generation, LogIndex, MemberId, TimelineId } from "../../src/base/ids.ts";
import type { Lsn } from "../../src/base/lsn.ts";
import { FEATURE_LEVEL } from "../../src/cluster/feature-level.ts";
import type { Member } from "../../src/cluster/member.ts";
import { DEFAULT_TAGS } from "../../src/cluster/member.ts";
import type {
  FencingState,
  MemberStatus,
  Observation,
  PostgresStatus,
  PrimaryStatus,
  StandbyStatus,
} from "../../src/cluster/observation.ts";
import {
  type EpochState,
  newestSyncStandbysId,
  type SyncStandbys,
} from "../../src/cluster/safety/epoch-state.ts";
import { renderSynchronousStandbyNames } from "../../src/cluster/safety/synchronous-standby-names.ts";
import { type ClusterSpec, NEW_CLUSTER_SPEC, TIMING_PROFILES } from "../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../src/cluster/state.ts";
import type { ClusterView } from "../../src/decision/cluster-view.ts";
import type { MemberView } from "../../src/decision/member-view.ts";

export const SYSTEM = "7000000000000000001";
export const NOW_MS = 100_000;

/** The rules of a new cluster, with a heartbeat timeout of one second. */
export const SHORT_SPEC: ClusterSpec = {
  ...NEW_CLUSTER_SPEC,
  timing: { ...NEW_CLUSTER_SPEC.timing, suspectMs: 1_000 },
};

/** The rules of `--timing lan`. They are only for a test whose subject is that profile. */
export const LAN_SPEC: ClusterSpec = { ...NEW_CLUSTER_SPEC, timing: TIMING_PROFILES.lan };

export function id(name: string): MemberId {
  return `00000000-0000-4000-8000-${name.slice(1).padStart(12, "0")}` as MemberId;
}
export const epoch = (value: number): Epoch => value as Epoch;
export const timeline = (value: number): TimelineId => value as TimelineId;
export const lsn = (value: number): Lsn => value as Lsn;

export function member(name: string, extra: Partial<Member> = {}): Member {
  return {
    id: id(name),
    name,
    kind: "data",
    apiAddress: `${name}:8008`,
    peerAddress: `${name}:8009`,
    postgresAddress: `${name}:5432`,
    tags: DEFAULT_TAGS,
    data: "ready",
    ...extra,
  };
}

export function cohort(k: number, ...names: readonly string[]): SyncStandbys {
  return { k, standbyIds: names.map(id) };
}

export function reign(extra: Partial<EpochState> = {}): EpochState {
  return {
    epoch: epoch(1),
    primaryId: id("m1"),
    appointedAt: { timeline: timeline(1), lsn: lsn(50) },
    appointedAtWallMs: 0,
    reason: "first-primary",
    cohort: cohort(1, "m2", "m3"),
    pendingCohort: null,
    inheritedRules: [],
    timelines: [{ timeline: timeline(1), epoch: epoch(0) }],
    lineage: { timeline: timeline(2), ancestors: [{ timeline: timeline(1), endLsn: lsn(50) }] },
    fence: null,
    ...extra,
  };
}

/** Three data members, m1 reigns over m2 and m3, everything initialised. */
export function clusterState(extra: Partial<ClusterState> = {}): ClusterState {
  return {
    clusterId: "00000000-0000-4000-8000-00000000c1c1" as ClusterId,
    name: "test",
    featureLevel: FEATURE_LEVEL,
    generation: 1 as Generation,
    spec: SHORT_SPEC,
    authority: { certificatePem: "", privateKeyPem: "" },
    members: [member("m1"), member("m2"), member("m3")],
    tokens: [],
    joinTokens: [],
    initialization: {
      memberId: id("m1"),
      operationId: "op",
      options: { encoding: "UTF8", locale: "C.UTF-8" },
    },
    systemIdentifier: SYSTEM,
    reign: reign(),
    switchover: null,
    operations: [],
    failoverCount: 0,
    switchoverCount: 0,
    ...extra,
  };
}

export function standby(extra: Partial<StandbyStatus> = {}): StandbyStatus {
  return {
    kind: "standby",
    systemIdentifier: SYSTEM,
    timeline: timeline(2),
    receivedLsn: lsn(100),
    replayedLsn: lsn(100),
    walReceiver: { upstream: "m1:5432", status: "streaming" },
    ...extra,
  };
}

/** A standby that receives nothing any more. */
export function pledgedStandby(receivedLsn = 100, extra: Partial<StandbyStatus> = {}): StandbyStatus {
  return standby({
    walReceiver: null,
    receivedLsn: lsn(receivedLsn),
    replayedLsn: lsn(receivedLsn),
    ...extra,
  });
}

/** The name by which a primary knows this member's standby. */
export function standbyName(memberName: string): string {
  return `guacamole:${memberName}`;
}

/** A primary with these members' standbys streaming and the rule of `k` of them in effect. */
export function primary(
  k: number,
  streaming: readonly string[],
  extra: Partial<PrimaryStatus> = {},
): PrimaryStatus {
  const names = streaming.map(standbyName);
  return {
    kind: "primary",
    systemIdentifier: SYSTEM,
    timeline: timeline(2),
    writtenLsn: lsn(100),
    ancestors: [{ timeline: timeline(1), endLsn: lsn(50) }],
    checkpointTimeline: timeline(2),
    synchronous: { names: renderSynchronousStandbyNames(k, names), sinceLsn: lsn(90) },
    standbys: names.map((name, pid) => ({
      pid,
      name,
      state: "streaming",
      flushedLsn: lsn(100),
      replayedLsn: lsn(100),
      syncState: k === 0 ? "async" : "quorum",
    })),
    isProvisioned: true,
    ...extra,
  };
}

export interface Seen {
  readonly postgres: PostgresStatus;
  readonly promises?: Partial<FencingState>;
  /** Milliseconds since it was heard. Default 10. */
  readonly silentMs?: number;
  readonly isConnected?: boolean;
  readonly isRebuilt?: boolean;
  /** What else its status says. */
  readonly more?: Partial<MemberStatus>;
}

export function promises(extra: Partial<FencingState> = {}): FencingState {
  return {
    newestEpoch: epoch(1),
    pledgedEpoch: epoch(0),
    walEpoch: epoch(1),
    timelines: [{ timeline: timeline(1), epoch: epoch(0) }],
    ...extra,
  };
}

export function status(name: string, seen: Seen): MemberStatus {
  return {
    memberId: id(name),
    bootId: `boot-${name}`,
    life: 1,
    sequence: 1,
    logIndex: 0 as LogIndex,
    postgres: seen.postgres,
    promises: promises(seen.promises),
    isRebuilt: seen.isRebuilt ?? false,
    work: null,
    reason: "",
    detail: null,
    leading: null,
    version: "test",
    release: "test",
    featureLevel: FEATURE_LEVEL,
    upgradedAtMs: 0,
    ...seen.more,
  };
}

export function observation(name: string, seen: Seen): Observation {
  const heardAtMs = NOW_MS - (seen.silentMs ?? 10);
  return {
    status: status(name, seen),
    statusAtMs: heardAtMs,
    heardAtMs,
    isConnected: seen.isConnected ?? true,
  };
}

/** What the leader m2 sees. Members that are not named were never heard. */
export function clusterView(
  state: ClusterState,
  seen: Readonly<Record<string, Seen>>,
  extra: Partial<ClusterView> = {},
): ClusterView {
  return {
    state,
    selfId: id("m2"),
    observations: new Map(
      Object.entries(seen).map(([name, each]) => {
        const isReigning = state.reign?.primaryId === id(name);
        // It knew of the present cohort when it looked, unless the test says otherwise.
        const known =
          isReigning && state.reign !== null ? { cohortKnown: newestSyncStandbysId(state.reign) } : {};
        return [id(name), observation(name, { ...each, more: { ...known, ...each.more } })];
      }),
    ),
    voterIds: state.members.map((each) => each.id),
    nowMs: NOW_MS,
    nowWallMs: NOW_MS,
    leadingSinceMs: NOW_MS - 60_000,
    reignSinceMs: NOW_MS - 60_000,
    fenceSinceMs: null,
    lastFenceSinceMs: null,
    leaseUntilMs: 0,
    primaryLsn: null,
    formerLeaderId: null,
    ...extra,
  };
}

/** What m2 sees of a healthy host, while m1 reigns and has done so for ten seconds. */
export function memberView(extra: Partial<MemberView>): MemberView {
  return {
    state: clusterState(),
    selfId: id("m2"),
    postgres: standby(),
    promises: promises(),
    needsClone: null,
    hasStandbySignal: true,
    hasRule: true,
    lease: null,
    unansweredMs: null,
    startingMs: null,
    isDiskFull: false,
    hasAside: false,
    reignKnownMs: 10_000,
    fenceKnownMs: null,
    failedStarts: 0,
    settingsHash: null,
    hashSettings: (settings) => JSON.stringify(settings),
    local: { listenAddresses: "127.0.0.1", port: 5432, socketDirectory: "/run" },
    observations: new Map(),
    primary: observation("m1", { postgres: primary(1, ["m2", "m3"]) }),
    ...extra,
  };
}
