/**
 * Makes this host the only member of a new cluster, using the cluster state in a backup of the lost cluster.
 */

import type { ClusterId, LogIndex, MemberId } from "../base/ids.ts";
import { accept } from "../cluster/applied.ts";
import { apply } from "../cluster/apply.ts";
import type { Change, Command } from "../cluster/command.ts";
import { encodeCommand } from "../cluster/command-codec.ts";
import { FEATURE_LEVEL } from "../cluster/feature-level.ts";
import { commonNameOf } from "../cluster/identity/common-name.ts";
import type { Member } from "../cluster/member.ts";
import { initialStateOf } from "../cluster/members/apply-setup.ts";
import { recoveryChange } from "../cluster/members/recover-group.ts";
import { countDeclared } from "../cluster/roles/declared.ts";
import type { TimelineLineage } from "../cluster/safety/epoch-state.ts";
import { DEFAULT_SPEC } from "../cluster/spec/spec.ts";
import { withSpecVersion } from "../cluster/spec/spec-history.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { MemberProcessOptions } from "../host/member-options.ts";
import {
  certificateHostsOf,
  createStoreWithTlsFiles,
  type Membership,
  memberFromConfig,
} from "../host/members/membership.ts";
import { createAuthority, createKeyAndRequest, signMemberRequest } from "../peer/certificates.ts";
import { createGroupWithState, restoreGroup } from "../store/recover.ts";
import { newId } from "../system/system-random.ts";
import { copiedState } from "./copied-state.ts";
import { RECOVERY_RULES, withSnapshotFile } from "./recover-command.ts";

export interface LostClusterState {
  readonly snapshot: Uint8Array;
  readonly state: ClusterState;
  /**
   * The timeline history of the recovered data according to the archive, including promotions after the
   * backup.
   */
  readonly history: TimelineLineage;
  /** The newest epoch that this host's supervisor knows of. */
  readonly promisedEpoch: number;
  /**
   * Whether the operator has confirmed that the new cluster replaces the lost one, so that this is not a
   * drill.
   */
  readonly isConfirmed: boolean;
  /** Null unless the new cluster is a copy, which runs beside the original. */
  readonly copy: CopyPlan | null;
}

export type CopyPlan = Pick<ClusterState, "clusterId" | "name" | "ownStorage">;

/**
 * Prepares this host's membership in the new cluster. Nothing is written until the result's `store` is
 * called.
 * @throws {Error} with the reason if the membership cannot be prepared.
 */
export async function prepareRecoveredMembership(
  { config, clock, log }: MemberProcessOptions,
  { snapshot, state: original, history, promisedEpoch, isConfirmed, copy }: LostClusterState,
): Promise<Membership<null>> {
  const clusterId = copy?.clusterId ?? (newId() as ClusterId);
  const [memberId, wallMs] = [newId() as MemberId, clock.wallMs()];
  const newcomer = { member: { ...memberFromConfig(config, memberId), data: "ready" as const }, history };
  const former = isConfirmed ? { isConfirmed } : {};
  const request = { clusterId, memberId, makePrimary: true, wallMs, promisedEpoch, newcomer, former };
  const before = copy === null ? original : await formCopy(original, copy, newcomer.member, wallMs);
  const commands: Command[] = [];
  let state = before;
  const applyChange = (change: Change): void => {
    const command: Command = { id: newId(), atMs: wallMs, by: "local", change };
    const { state: after, outcome, error } = apply(state, command);
    if (error !== undefined) throw error;
    if (!outcome.ok || after === null) throw new Error(`the backup's state refuses '${command.change.kind}'`);
    state = after;
    commands.push(command);
  };
  applyChange(recoveryChange(before, copy === null ? request : { ...request, isDrill: true }));
  reportOnlyDriftChanges(state).forEach(applyChange);
  const { csrPem, privateKeyPem } = await createKeyAndRequest(commonNameOf(memberId));
  const subject = { memberId, name: config.name, hosts: certificateHostsOf(config), clusterId };
  const signed = await signMemberRequest(state.authority, csrPem, subject, wallMs);
  if (!signed.ok) throw new Error(signed.error);
  const tls = { caPem: state.authority.certificatePem, certificatePem: signed.value, privateKeyPem };
  const followUp = () => commands.map((command) => encodeCommand(command));
  const store = () =>
    createStoreWithTlsFiles(config, memberId, tls, (databasePath) => {
      const group = { databasePath, clusterId, memberId, followUp, rules: RECOVERY_RULES };
      // The snapshot has the original's secrets, so it never gets into a copy's database.
      if (copy !== null) createGroupWithState(group, before);
      else
        withSnapshotFile(config.dataDir, snapshot, (snapshotPath) =>
          restoreGroup({ ...group, snapshotPath }),
        );
      log.info("member.formed", { clusterId, memberId, clusterName: state.name });
    });
  return { memberId, readyFromIndex: 0 as LogIndex, recoveryEpoch: 1, told: null, store };
}

/** Forms a new cluster in memory, and gives it what a copy inherits from the original. */
async function formCopy(
  original: ClusterState,
  copy: CopyPlan,
  member: Member,
  wallMs: number,
): Promise<ClusterState> {
  const authority = await createAuthority(copy.clusterId, wallMs);
  const formed = initialStateOf({
    ...copy,
    spec: DEFAULT_SPEC,
    authority,
    member,
    featureLevel: FEATURE_LEVEL,
  });
  // A new cluster has this release's feature level. The command is refused if the original has it too.
  const change = { kind: "raise-feature-level", level: FEATURE_LEVEL } as const;
  const command: Command = { id: newId(), atMs: wallMs, by: "local", change };
  const { state: raised, error } = apply(original, command);
  if (error !== undefined) throw error;
  const state = copiedState(raised ?? original, { ...formed, ...copy });
  // The spec's history begins with this version, as in any new cluster.
  return withSpecVersion(null, command, accept(state)).state ?? state;
}

/**
 * Returns the changes that make guacamole only report differences between the declared objects and the
 * catalog, instead of correcting them. The replayed WAL may contain newer passwords than the declarations, or
 * a database that the declarations would drop.
 */
function reportOnlyDriftChanges({ spec: { declared }, generation }: ClusterState): readonly Change[] {
  if (countDeclared(declared ?? null) === 0) return [];
  return [
    { kind: "declare", generation, changes: { drift: "report" } },
    { kind: "note-declared", revision: generation + 1 },
  ];
}
