/** The changes that begin each operation of feature level 6, and take it through its phases. */
import { defined } from "../../src/base/assert.ts";
import type { apply } from "../../src/cluster/apply.ts";
import type { Change, Command } from "../../src/cluster/command.ts";
import type { UpgradeAdvance } from "../../src/cluster/major-upgrade/upgrade-changes.ts";
import type { ClusterState } from "../../src/cluster/state.ts";
import {
  ASKED,
  appointed,
  epoch,
  fenced,
  formed,
  id,
  initialized,
  joined,
  member,
  position,
  promoted,
  START_MS,
} from "./first-release/life.ts";

type Apply = typeof apply;

/** @param about the number of a member. */
export type Begin = (operationId: string, about: number, reign: number) => Change;

const STANDBYS = [2, 3, 4];
export const FIRST = "op-first";
const HOST_OPERATIONS = ["backup", "restore", "restore-adopt", "restore-forget", "rehearsal"] as const;

/** Four members, so that no operation is refused for lack of standbys. m1 is the primary. */
export const SERVING: readonly Change[] = [
  formed(6),
  ...STANDBYS.flatMap((number) => joined(member(number))),
  ...initialized(),
  appointed(1, 0, STANDBYS),
  promoted(1),
  ...STANDBYS.map((number): Change => ({ kind: "mark-data-ready", memberId: id(number) })),
  { kind: "finish-operation", operationId: "op-init", status: "succeeded", message: "it serves" },
];

export const OPERATIONS: Readonly<Record<string, Begin>> = {
  switchover: (operationId, about, reign) => ({
    kind: "begin-switchover",
    operationId,
    targetId: id(about),
    epoch: epoch(reign),
  }),
  restart: (operationId, about) => ({
    kind: "plan-restart",
    operationId,
    strategy: "auto",
    isPendingOnly: false,
    mayStall: false,
    timeoutMs: 60_000,
    targets: [{ memberId: id(about), instance: "server" }],
  }),
  stop: (operationId, about) => ({ kind: "stop-member", operationId, memberId: id(about) }),
  reinit: (operationId, about) => ({ kind: "reinitialize-member", operationId, memberId: id(about) }),
  remove: (operationId, about) => ({ kind: "remove-member", operationId, memberId: id(about) }),
  upgrade: (operationId, _about, reign) => ({
    kind: "begin-upgrade",
    operationId,
    plan: {
      goal: "upgrade",
      from: 17,
      to: 18,
      epoch: epoch(reign),
      primaryId: id(1),
      standbyIds: STANDBYS.map(id),
      keeps: null,
      archive: {},
    },
    notes: [],
  }),
  authority: (operationId, about) => ({
    kind: "replace-authority",
    operationId,
    memberId: id(about),
    presentPem: "first authority",
    presentFingerprint: "1".repeat(64),
    authority: { certificatePem: `authority of ${operationId}`, privateKeyPem: "key" },
    fingerprint: "2".repeat(64),
    isHeld: false,
  }),
  ...Object.fromEntries(
    HOST_OPERATIONS.map((operationKind): [string, Begin] => [
      operationKind,
      (operationId, about) => ({
        kind: "begin-host-operation",
        operationId,
        operationKind,
        memberId: id(about),
        detail: "by hand",
        attempt: "1",
      }),
    ]),
  ),
};

export function advanced(advance: UpgradeAdvance): Change {
  return { kind: "advance-upgrade", operationId: FIRST, advance, notes: [] };
}

const MADE = { systemIdentifier: "7400000000000000001", bundleHash: "00", tookMs: 900 };

/** What takes an operation from each phase to the next. */
export const LATER_PHASES: Readonly<Record<string, Readonly<Record<string, readonly Change[]>>>> = {
  switchover: { fenced: [fenced(1, "switchover", 2)], appointed: [appointed(2, 1, [3, 4])] },
  restart: {
    restarting: [
      {
        kind: "begin-restart-step",
        operationId: FIRST,
        memberId: id(2),
        instance: "server",
        method: "standby",
        epoch: epoch(1),
      },
    ],
    paused: [{ kind: "steer-restart", operationId: FIRST, wish: "pause" }],
  },
  stop: {
    ended: [{ kind: "finish-operation", operationId: FIRST, status: "succeeded", message: "stopped" }],
  },
  upgrade: {
    stopping: [advanced({ to: "stopping" })],
    upgrading: [fenced(1, "switchover", 1), advanced({ to: "upgrading", endLsn: position(1, 4_096).lsn })],
    relinking: [advanced({ to: "relinking", made: MADE })],
    committed: [advanced({ to: "commit" })],
    completing: [appointed(1, 2, STANDBYS), promoted(3), advanced({ to: "completing" })],
  },
  authority: { signing: [{ kind: "advance-authority", operationId: FIRST, step: "sign" }] },
};

export function commandOf(change: Change, number: number): Command {
  return { id: `c${number}`, atMs: START_MS + number * 1_000, by: "t-ann", asked: ASKED, change };
}

/** @throws {Error} if a change is refused: the phase would not be what its name says. */
export function stateAfter(rules: Apply, changes: readonly Change[]): ClusterState {
  const last = changes.reduce<ClusterState | null>((before, change, at) => {
    const { state, outcome } = rules(before, commandOf(change, at));
    if (!outcome.ok) throw new Error(`${JSON.stringify(change)} is refused: ${outcome.code}`);
    return state;
  }, null);
  return defined(last, "the cluster was formed");
}
