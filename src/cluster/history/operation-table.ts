/**
 * The rules for each kind of operation. An operation claims resources, and two operations exclude each other
 * if one owns a resource that the other owns or shares (`admit.ts`).
 *
 * Claims are computed from the cluster state and the operation's phase, and are never stored. They determine
 * the outcome of `apply`, so a change to them needs a new feature level.
 */
import type { MemberId } from "../../base/ids.ts";
import { trialUpgradeMemberOf } from "../major-upgrade/major-upgrade.ts";
import type { ClusterState, Operation } from "../state.ts";
import type { OperationKind } from "./operation-kind.ts";

/**
 * Something that an operation can claim.
 *
 * - `major` stands for all servers and their data, which a major upgrade stops and replaces.
 * - `backups` stands for a server to copy, and a WAL archive that fits it.
 * - `primary-role` is owned by an operation that changes the primary.
 * - `server:ID` is owned by an operation that takes that member's PostgreSQL out of service.
 * - `host:ID` is owned by the removal of that member, or by a trial upgrade on its host.
 * - Each resource that starts with `the` lets only one operation of its kind run at a time.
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
  /** The operation's name, as it follows "the" in a sentence. */
  readonly name: string;
  claims(operation: Pick<Operation, "memberId" | "phase">, state: ClusterState): Claims;
  /**
   * The kinds of operations that may start despite this operation's claims. With `ends`, this operation then
   * fails. With `goes-on`, it continues and handles the situation itself.
   */
  readonly yieldsTo?: { readonly [Kind in OperationKind]?: "ends" | "goes-on" };
  /**
   * A sentence that tells the caller of a blocked operation how to end this one. It may contain the
   * placeholders ID and MEMBER. Null if this operation soon finishes by itself, even if its member is lost.
   */
  readonly wayOut: string | null;
  /** If set, the operation starts regardless of other operations, as a failover does. */
  readonly neverAsks?: true;
  /** If set, the supervisor of the operation's member can stop the work when the operation is cancelled. */
  readonly isCancellableWork?: true;
  /**
   * If set, the operation reads backups or the WAL archive, or changes which of them are needed. So no backup
   * expires while it runs.
   */
  readonly readsBackups?: true;
  /** If set, the operation fails when this site is demoted to a standby cluster of the other site. */
  readonly needsPrimary?: true;
}

/**
 * Before a rolling restart moves on to its next member, it checks for conflicts with other operations under
 * this phase name. The name contains a space, because a stored phase may be a member's name, which has no
 * space.
 */
export const NEXT_STEP_PHASE = "next step";

/**
 * The phase of `restore-adopt` from the promotion of the restored data until the first clone of it is
 * complete. In this phase, one member has the only copy of that data.
 */
export const ONLY_COPY_PHASE = "cloning";

const CANCEL_REMEDY = "'guacamole operation cancel ID' ends it.";
const EARLY_CANCEL_REMEDY =
  "Until the primary shuts down, 'guacamole operation cancel ID' ends it, unless that primary holds a lease (as with async durability).";

/**
 * The rules for operations that read backups or the WAL archive on one host, and that cannot outlast a change
 * of PostgreSQL's major version.
 */
const RESTORE_RULES: Omit<OperationRules, "name"> = {
  claims: ({ memberId }) => ({ shares: ["major", `host:${memberId}`] }),
  yieldsTo: { remove: "ends" },
  wayOut: CANCEL_REMEDY,
  isCancellableWork: true,
  readsBackups: true,
};

export const OPERATION_RULES: { readonly [Kind in OperationKind]: OperationRules } = {
  initialize: {
    name: "initialization",
    // Once there is a primary, the operation does not claim its member's server, because another member can
    // take over.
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
    wayOut: EARLY_CANCEL_REMEDY,
    needsPrimary: true,
  },
  handover: {
    name: "handover",
    // Once the other site has taken over, the operation only waits for that site, which may be lost. So it
    // owns nothing in that phase.
    claims: ({ phase }) =>
      phase === "taken"
        ? { shares: ["major"] }
        : { owns: ["primary-role"], shares: ["major", "the restart"] },
    wayOut: `${EARLY_CANCEL_REMEDY} Later, if the other site is lost, 'guacamole site promote' does.`,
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
    // A removal may start during an upgrade. If the upgrade needs the removed member, the upgrade is undone.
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
    // A clone yields to `restore-adopt`, because it may be waiting for a primary that only the restored data
    // can bring back.
    yieldsTo: { remove: "ends", stop: "ends", "restore-adopt": "goes-on" },
    wayOut: CANCEL_REMEDY,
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
      const restartingId = restart?.step?.memberId ?? (phase === NEXT_STEP_PHASE ? memberId : null);
      const stepResources =
        restartingId === null ? [] : (["primary-role", `server:${restartingId}`] as const);
      return { owns: ["the restart"], shares: ["major", ...stepResources] };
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
    // A start yields to a new clone and to a removal, because these are the remedies for a server that does
    // not start.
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
    // A backup yields to an upgrade. If the servers stop during the backup, it merely fails and is repeated.
    yieldsTo: { remove: "ends", upgrade: "goes-on" },
    wayOut: CANCEL_REMEDY,
    isCancellableWork: true,
  },
  rehearsal: {
    name: "rehearsal",
    claims: ({ memberId }) => ({ owns: ["the rehearsal"], shares: ["backups", `host:${memberId}`] }),
    yieldsTo: { remove: "ends", upgrade: "goes-on" },
    wayOut: CANCEL_REMEDY,
    isCancellableWork: true,
    readsBackups: true,
  },
  restore: { ...RESTORE_RULES, name: "restore" },
  "restore-find": { ...RESTORE_RULES, name: "search of the WAL" },
  // This operation runs for as long as the temporary copy exists, so that `guacamole status` shows the copy.
  "restore-open": { ...RESTORE_RULES, name: "temporary copy" },
  "restore-adopt": {
    name: "adoption of restored data",
    // After the promotion, the operation does not claim its member's server. If that host is then lost, the
    // restore is repeated on another member, and the lost member must be able to get a new clone.
    claims: ({ memberId, phase }) => ({
      shares: phase === ONLY_COPY_PHASE ? ["major"] : ["major", `server:${memberId}`],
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

/**
 * Returns the claims of a major upgrade or its rollback. After the upgrade is committed or undone, it waits
 * for a primary that accepts writes. That may need a clone, a start or a restore, so the upgrade does not own
 * `major` in those phases.
 */
function upgradeClaims(
  { phase }: Pick<Operation, "phase">,
  { upgrade, switchover, reign }: ClusterState,
): Claims {
  // A check or a trial upgrade only reads the cluster's data, and a trial upgrade may take hours, so neither
  // owns `major`. The trial's copy needs the free disk space of one host.
  if (upgrade?.goal === "check" || upgrade?.goal === "rehearse") {
    if (phase !== "rehearsing") return { owns: ["the upgrade"] };
    const trialMemberId = trialUpgradeMemberOf(upgrade);
    return { owns: ["the upgrade", `host:${trialMemberId}`], shares: [`server:${trialMemberId}`] };
  }
  if (!["undoing", "starting", "completing"].includes(phase))
    return { owns: ["the upgrade", "major", "backups"] };
  const isStopping = switchover !== null && switchover.operationId === upgrade?.operationId;
  return {
    owns: isStopping ? ["the upgrade", "primary-role"] : ["the upgrade"],
    shares: reign === null ? [] : [`server:${reign.primaryId}`],
  };
}
