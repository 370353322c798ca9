/**
 * The rules of each kind of operation. Two operations exclude each other if one owns a resource that the other owns or shares (`admit.ts`).
 * Claims are computed from the state and the phase, and never stored. They are answers of `apply`: a change needs a new feature level.
 */
import type { MemberId } from "../../base/ids.ts";
import { rehearserOf } from "../major-upgrade/major-upgrade.ts";
import type { ClusterState, Operation } from "../state.ts";
import type { OperationKind } from "./operation-kind.ts";

/**
 * `major`: all servers and their data, which an upgrade stops and replaces. `backups`: a server to copy, and an archive that fits it.
 * `server:ID` is owned by whoever takes that member's PostgreSQL away, and `host:ID` by its removal or an upgrade's rehearsal.
 * The others run one at a time.
 */
type Resource =
  | "major"
  | "backups"
  | "primary-role"
  | `${"server" | "host"}:${MemberId}`
  | `the ${"restart" | "upgrade" | "CA" | "rehearsal"}`;

export interface Claims {
  readonly owns?: readonly Resource[];
  readonly shares?: readonly Resource[];
}

interface OperationRules {
  /** In a sentence, after "the". */
  readonly name: string;
  claims(operation: Pick<Operation, "memberId" | "phase">, state: ClusterState): Claims;
  /** These kinds begin despite its claims. Then it `ends` as failed, or `goes-on` and copes by itself. */
  readonly yieldsTo?: { readonly [Kind in OperationKind]?: "ends" | "goes-on" };
  /** A sentence for whoever it holds back, with ID and MEMBER to fill in. Null: it soon ends by itself, also if its member is lost. */
  readonly wayOut: string | null;
  /** Like a failover, it begins whatever runs. */
  readonly neverAsks?: true;
  /** Its member's supervisor can stop the work. */
  readonly isCancellableWork?: true;
  /** It reads backups or the archive, or changes which of them are needed. So none expires meanwhile. */
  readonly readsBackups?: true;
  /** It fails when this site gives way to the other one. */
  readonly needsPrimary?: true;
}

/** The phase in which a restart asks for its next member. A stored phase may be a member's name, which has no space. */
export const NEXT_STEP = "next step";

/** The phase of an adoption from the promotion to the first clone. */
export const ONLY_COPY = "cloning";

const CANCEL = "'guacamole operation cancel ID' ends it.";
const CANCEL_EARLY =
  "Until the primary shuts down, 'guacamole operation cancel ID' ends it, unless that primary holds a lease (as with async durability).";

/** The rules of work that reads backups or the archive on one host, and that cannot outlast a change of the major. */
const OF_RESTORE: Omit<OperationRules, "name"> = {
  claims: ({ memberId }) => ({ shares: ["major", `host:${memberId}`] }),
  yieldsTo: { remove: "ends" },
  wayOut: CANCEL,
  isCancellableWork: true,
  readsBackups: true,
};

export const OPERATIONS: { readonly [Kind in OperationKind]: OperationRules } = {
  initialize: {
    name: "initialization",
    // Once there is a primary, another member can take over.
    claims: ({ memberId }, { reign }) => ({
      shares: reign === null ? ["major", `server:${memberId}`] : ["major"],
    }),
    wayOut: "'guacamole status' says what it waits for.",
  },
  switchover: {
    name: "switchover",
    claims: ({ memberId, phase }) => ({
      owns: phase === "promoting" ? [] : ["primary-role"],
      shares: ["major", `server:${memberId}`],
    }),
    yieldsTo: { rollback: "ends" },
    wayOut: CANCEL_EARLY,
    needsPrimary: true,
  },
  handover: {
    name: "handover",
    // Once it is taken, it only waits for the other site, which may be lost.
    claims: ({ phase }) =>
      phase === "taken"
        ? { shares: ["major"] }
        : { owns: ["primary-role"], shares: ["major", "the restart"] },
    wayOut: `${CANCEL_EARLY} Later, if the other site is lost, 'guacamole site promote' does.`,
    needsPrimary: true,
  },
  promotion: {
    name: "promotion",
    claims: ({ memberId, phase }) => ({
      shares: phase === "pledging" ? ["major", `server:${memberId}`] : ["major"],
    }),
    yieldsTo: { remove: "goes-on" },
    wayOut: "'guacamole status' says what it waits for, and the way out.",
    neverAsks: true,
    needsPrimary: true,
  },
  upgrade: {
    name: "upgrade",
    claims: upgradeClaims,
    // It is undone if it needs the member.
    yieldsTo: { rollback: "ends", remove: "goes-on" },
    wayOut: "Until the new data is the cluster's, 'guacamole operation cancel ID' ends it.",
  },
  rollback: {
    name: "rollback",
    claims: (rollback, state) =>
      rollback.phase === "ending"
        ? { owns: ["the upgrade", "primary-role", "the restart"], shares: [`server:${rollback.memberId}`] }
        : upgradeClaims(rollback, state),
    wayOut: "Until the old data is the cluster's, 'guacamole operation cancel ID' ends it.",
  },
  reinitialize: {
    name: "new clone",
    claims: ({ memberId }) => ({ owns: [`server:${memberId}`], shares: ["major"] }),
    // A clone may wait for a primary that only restored data brings back.
    yieldsTo: { remove: "ends", stop: "ends", "restore-adopt": "goes-on" },
    wayOut: CANCEL,
  },
  remove: {
    name: "removal",
    claims: ({ memberId }) => ({ owns: [`server:${memberId}`, `host:${memberId}`], shares: ["major"] }),
    wayOut: null,
  },
  recover: { name: "recovery", claims: () => ({}), wayOut: null, neverAsks: true },
  restart: {
    name: "restart",
    claims({ memberId, phase }, { restart }) {
      const restartingId = restart?.step?.memberId ?? (phase === NEXT_STEP ? memberId : null);
      const ofStep = restartingId === null ? [] : (["primary-role", `server:${restartingId}`] as const);
      return { owns: ["the restart"], shares: ["major", ...ofStep] };
    },
    yieldsTo: { rollback: "ends", remove: "goes-on" },
    wayOut: "'guacamole operation cancel ID' ends it, also if it is paused.",
    needsPrimary: true,
  },
  stop: {
    name: "stop",
    claims: ({ memberId }) => ({
      owns: [`server:${memberId}`],
      shares: ["major", "primary-role", "the restart"],
    }),
    yieldsTo: { start: "ends", rollback: "goes-on" },
    wayOut: "'guacamole member start MEMBER' ends it.",
  },
  start: {
    name: "start",
    claims: ({ memberId }) => ({ shares: ["major", `server:${memberId}`] }),
    // A server that does not start is cloned or removed.
    yieldsTo: { stop: "ends", reinitialize: "ends", remove: "ends" },
    wayOut: "'guacamole member stop MEMBER' ends it.",
  },
  "authority-change": {
    name: "replacement of the CA",
    claims: () => ({ owns: ["the CA"], shares: ["major"] }),
    wayOut:
      "'guacamole certificates resume' continues it if it is paused, and 'guacamole certificates cancel' ends it.",
  },
  backup: {
    name: "backup",
    claims: ({ memberId }) => ({ shares: ["backups", `host:${memberId}`] }),
    // If the servers stop under it, it only fails, and is made again.
    yieldsTo: { remove: "ends", upgrade: "goes-on" },
    wayOut: CANCEL,
    isCancellableWork: true,
  },
  rehearsal: {
    name: "rehearsal",
    claims: ({ memberId }) => ({ owns: ["the rehearsal"], shares: ["backups", `host:${memberId}`] }),
    yieldsTo: { remove: "ends", upgrade: "goes-on" },
    wayOut: CANCEL,
    isCancellableWork: true,
    readsBackups: true,
  },
  restore: { ...OF_RESTORE, name: "restore" },
  "restore-find": { ...OF_RESTORE, name: "search of the WAL" },
  // It runs for as long as the copy exists, so that `status` shows it.
  "restore-open": { ...OF_RESTORE, name: "temporary copy" },
  "restore-adopt": {
    name: "adoption of restored data",
    // If its host is lost after the promotion, the restore is repeated on another member, and this one is cloned.
    claims: ({ memberId, phase }) => ({
      shares: phase === ONLY_COPY ? ["major"] : ["major", `server:${memberId}`],
    }),
    yieldsTo: { remove: "ends" },
    wayOut: "It ends when a second member has the restored data: 'guacamole status' shows the clones.",
    readsBackups: true,
  },
  "restore-forget": {
    name: "removal of a restore's data",
    claims: ({ memberId }) => ({ shares: ["major", `host:${memberId}`] }),
    yieldsTo: { remove: "ends" },
    wayOut: null,
  },
};

/** After its commit or undo an upgrade waits for a primary that accepts writes. That may need a clone, a start or a restore. */
function upgradeClaims(
  { phase }: Pick<Operation, "phase">,
  { upgrade, switchover, reign }: ClusterState,
): Claims {
  // A trial only reads, and a rehearsal may take hours. Its copy needs the spare room of one host.
  if (upgrade?.goal === "check" || upgrade?.goal === "rehearse") {
    if (phase !== "rehearsing") return { owns: ["the upgrade"] };
    const id = rehearserOf(upgrade);
    return { owns: ["the upgrade", `host:${id}`], shares: [`server:${id}`] };
  }
  if (!["undoing", "starting", "completing"].includes(phase))
    return { owns: ["the upgrade", "major", "backups"] };
  const isStopping = switchover !== null && switchover.operationId === upgrade?.operationId;
  return {
    owns: isStopping ? ["the upgrade", "primary-role"] : ["the upgrade"],
    shares: reign === null ? [] : [`server:${reign.primaryId}`],
  };
}
