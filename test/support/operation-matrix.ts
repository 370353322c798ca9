/** Each operation in each of its phases at this release's feature level, and the answers to a second one. */
import { defined } from "../../src/base/assert.ts";
import type { ClusterId } from "../../src/base/ids.ts";
import { apply } from "../../src/cluster/apply.ts";
import type { Change, Outcome } from "../../src/cluster/command.ts";
import { FEATURE_LEVEL } from "../../src/cluster/feature-level.ts";
import type { HostOperationKind, OperationKind } from "../../src/cluster/history/operation-kind.ts";
import { NO_SITE_DECISIONS } from "../../src/cluster/site/link.ts";
import type { ClusterState } from "../../src/cluster/state.ts";
import { appointed, epoch, fenced, id, position, promoted } from "./first-release/life.ts";
import {
  advanced,
  type Begin,
  commandOf,
  FIRST,
  LATER_PHASES,
  OPERATIONS,
  SERVING,
  stateAfter,
} from "./operation-steps.ts";

export interface Course {
  /** What must have happened, so that it can begin. */
  readonly before?: (about: number) => readonly Change[];
  readonly begin: Begin;
  readonly phases?: Readonly<Record<string, readonly Change[]>> | undefined;
}

export const SERVING_NOW: readonly Change[] = SERVING.map((change) =>
  change.kind === "form" ? { ...change, featureLevel: FEATURE_LEVEL } : change,
);

const WEST = {
  clusterId: "west" as ClusterId,
  name: "west",
  apiAddresses: [],
  postgresAddresses: [],
  trustedPem: "",
};
const LINKED: readonly Change[] = [
  { kind: "add-link", linkId: "link", secret: "secret" },
  { kind: "update-link", linkId: "link", other: WEST },
];
const CEDED: readonly Change[] = [
  fenced(1, "switchover", 1),
  { kind: "cede", epoch: epoch(1), lsn: position(1, 4_096).lsn },
];
const handover: Begin = (operationId, _, reign) => ({
  kind: "begin-handover",
  operationId,
  epoch: epoch(reign),
  mark: null,
});

function asOf040(name: string): Course {
  return { begin: defined(OPERATIONS[name], name), phases: LATER_PHASES[name] };
}

function onHost(operationKind: HostOperationKind): Begin {
  return (operationId, about) => ({
    ...{ kind: "begin-host-operation", operationId, operationKind },
    ...{ memberId: id(about), detail: "", attempt: operationId },
  });
}

function ended(operationId: string): Change {
  return { kind: "finish-operation", operationId, status: "succeeded", message: "done" };
}

/** An upgrade that has ended, and keeps m4 as the way back. */
function upgraded(): readonly Change[] {
  const begun = asOf040("upgrade").begin("op-upgrade", 1, 1);
  const changes = [begun, ...Object.values(LATER_PHASES["upgrade"] ?? {}).flat(), ended("op-upgrade")];
  return changes.map((change) => {
    if (change.kind === "advance-upgrade") return { ...change, operationId: "op-upgrade" };
    if (change.kind !== "begin-upgrade") return change;
    return { ...change, plan: { ...change.plan, keeps: { memberId: id(4), forMs: 60_000 } } };
  });
}

/** The initialization is the end of `SERVING`, and a recovery has ended when it is listed. */
export const COURSES: Readonly<Record<Exclude<OperationKind, "initialize" | "recover">, Course>> = {
  switchover: asOf040("switchover"),
  restart: asOf040("restart"),
  stop: { begin: asOf040("stop").begin },
  start: {
    before: (about) => [asOf040("stop").begin("op-stop", about, 1), ended("op-stop")],
    begin: (operationId, about) => ({ kind: "start-member", operationId, memberId: id(about) }),
  },
  reinitialize: asOf040("reinit"),
  remove: asOf040("remove"),
  upgrade: asOf040("upgrade"),
  rollback: {
    before: upgraded,
    begin: (operationId) => ({ kind: "begin-rollback", operationId }),
    phases: { committed: [advanced({ to: "commit" })] },
  },
  handover: {
    before: () => LINKED,
    begin: handover,
    phases: {
      ceded: CEDED,
      taken: [
        {
          kind: "hear-site",
          linkId: "link",
          report: { ...NO_SITE_DECISIONS, servedAt: 0, tookAt: 2, wasOffered: true },
        },
      ],
    },
  },
  promotion: {
    before: () => [...LINKED, handover("op-handover", 1, 1), ...CEDED],
    begin: (operationId) => ({ kind: "reclaim", operationId, term: 2, loss: "some" }),
    phases: { appointed: [appointed(1, 1, [2, 3, 4]), promoted(2)] },
  },
  "authority-change": asOf040("authority"),
  backup: asOf040("backup"),
  rehearsal: asOf040("rehearsal"),
  restore: asOf040("restore"),
  "restore-adopt": asOf040("restore-adopt"),
  "restore-find": { begin: onHost("restore-find") },
  "restore-open": { begin: onHost("restore-open") },
  "restore-forget": asOf040("restore-forget"),
};

export type Kind = keyof typeof COURSES;

export const KINDS = Object.keys(COURSES) as Kind[];

/** m1 is the primary of four members. */
export function served(...changes: readonly Change[]): ClusterState {
  return stateAfter(apply, [...SERVING_NOW, ...changes]);
}

/** By a name for each phase, the state in which the operation `FIRST` about m2 is in it. */
export function phasesOf(kind: Kind): ReadonlyMap<string, ClusterState> {
  const { before, begin, phases } = COURSES[kind];
  const changes = [...(before?.(2) ?? [])];
  const begun = [begin(FIRST, 2, served(...changes).reign?.epoch ?? 1)];
  return new Map(
    Object.entries({ begun, ...phases }).map(([phase, more]) => {
      changes.push(...more);
      return [phase, served(...changes)];
    }),
  );
}

/** @param about the number of a member. */
export function answerTo(state: ClusterState, kind: Kind, about: number): Outcome {
  return apply(state, commandOf(COURSES[kind].begin("op-second", about, state.reign?.epoch ?? 1), 99))
    .outcome;
}
