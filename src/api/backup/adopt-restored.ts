/**
 * Switches the cluster to restored data, by a failover with accepted data loss to the member that has that
 * data.
 */
import type { Position } from "../../base/lsn.ts";
import { RESTORE } from "../../cluster/backup/calls.ts";
import { highestTimeline } from "../../cluster/backup/histories.ts";
import type { RestoreQuestion, RestoreReport } from "../../cluster/backup/restore.ts";
import { whyMemberDataUnknown } from "../../cluster/failover/known-data.ts";
import type { Member } from "../../cluster/member.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { statusOf } from "../../decision/cluster-snapshot.ts";
import { archiveNow } from "../../job-launch/archive-now.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, conflict } from "../http/problem.ts";
import { jobLaunchPortsOf, readSnapshot, requireEpochState } from "../http/read-snapshot.ts";
import { changeRequestOf, PROPOSE_DEADLINE_MS, type RequestCaller, submit } from "../http/submit.ts";

/**
 * The limit for each wait: for PostgreSQL to start with the restored data, and for the next epoch to begin.
 */
const WAIT_MS_MAX = 60_000;
const POLL_MS = 100;
/**
 * How long the accepted data loss remains valid, and so how long the leader may take to choose the restored
 * member as the successor.
 */
const ACCEPTED_LOSS_VALID_MS = 300_000;

/**
 * Returns once the member is the primary of a new epoch, or once the data loss is accepted and the leader is
 * slow to choose the member.
 *
 * Before a restore, all hosts have often just been restarted, so a failover may already be running. If that
 * failover chooses another member, the restored data replaces that member's data too: the operator has
 * decided which data is valid, not which primary it follows.
 */
export async function adoptRestored(
  ports: ApiPorts,
  caller: RequestCaller,
  member: Member,
  onChange: () => void,
): Promise<RestoreReport | null> {
  if (member.stopped !== undefined)
    throw conflict(
      "member-stopped",
      `PostgreSQL on ${member.name} is stopped, so it cannot become primary. Nothing was changed.`,
      `Run 'guacamole member start ${member.name}' first.`,
    );
  const untilMs = ports.clock.nowMs() + ACCEPTED_LOSS_VALID_MS;
  while (true) {
    await requireMajority(ports);
    const snapshot = readSnapshot(ports);
    const { epoch, primaryId } = requireEpochState(snapshot, "to replace");
    const dataDoubt = whyMemberDataUnknown(snapshot, member.id);
    // A doubt of the kind `restored` is not passed on, because the supervisor knows by itself whether
    // restored data is still in place.
    const doubt = dataDoubt?.kind === "restored" ? undefined : dataDoubt?.why;
    const { dataId } = statusOf(snapshot, member.id)?.promises ?? {};
    const question: RestoreQuestion = {
      kind: "adopt-restored",
      epoch,
      // If another epoch begins after this snapshot, its primary takes a further timeline number. The data
      // loss is then not accepted, and the loop starts over.
      takenTimeline: highestTimeline(snapshot.state),
      ...(doubt === undefined ? {} : { doubt }),
      clusterId: snapshot.state.clusterId,
      ...(dataId === undefined ? {} : { dataId }),
      ...(member.data === "replace" ? { isGivenUp: true } : {}),
    };
    const report = await askToRestore(ports, member, question);
    onChange();
    const position = await awaitRestored(ports, member);
    // The primary archives its WAL first, because a later restore may need the last moments of the history
    // that is about to be replaced.
    if (statusOf(snapshot, primaryId)?.archive !== undefined) await archiveNow(jobLaunchPortsOf(ports));
    const isAccepted = await acceptLoss(ports, caller, member, { epoch, position });
    const nextEpoch = await pollUntilNonNull(ports, () => epochStateAfter(ports, epoch));
    if (nextEpoch?.primaryId === member.id) {
      await reinitializeWaitingMembers(ports, caller, member);
      return report;
    }
    if (nextEpoch === null && isAccepted) return report;
    if (ports.clock.nowMs() > untilMs)
      throw conflict(
        "restore-refused",
        `The cluster did not switch to the restored data on ${member.name}, because the primary keeps changing. The restored data is kept.`,
        "'guacamole status' shows why. Then run the same command again.",
      );
  }
}

/**
 * Checks that a Raft majority is reachable. This comes first, because the member swaps its data directory
 * before the cluster commits anything.
 * @throws {ApiProblem} 503
 */
async function requireMajority(ports: ApiPorts): Promise<void> {
  if ((await ports.consensus()?.barrier(PROPOSE_DEADLINE_MS))?.kind === "reached") return;
  throw new ApiProblem({
    status: 503,
    code: "no-leader",
    detail: "The cluster cannot switch to the restored data without a Raft leader. That data is kept.",
    hint: "A majority must be up. If the others are lost for good, see 'guacamole recover --help'.",
  });
}

/**
 * Commits the acceptance of the data loss, which lets the leader choose the member as the successor.
 * @returns false if another epoch has begun meanwhile.
 */
async function acceptLoss(
  ports: ApiPorts,
  caller: RequestCaller,
  { id: memberId, name }: Member,
  restoredState: { readonly epoch: EpochState["epoch"]; readonly position: Position },
): Promise<boolean> {
  const expiresAtMs = ports.clock.wallMs() + ACCEPTED_LOSS_VALID_MS;
  const change = { kind: "accept-loss", ...restoredState, memberId, expiresAtMs, isRestored: true } as const;
  try {
    await submit(ports, changeRequestOf(ports, caller), change);
    return true;
  } catch (error) {
    if (!(error instanceof ApiProblem)) throw error;
    if (error.parts.code === "stale-epoch") return false;
    throw new ApiProblem({
      ...error.parts,
      detail: `${name} has the restored data in place, but it is not known whether the cluster has switched to it (${error.parts.code}).`,
      hint: "Run the command again. 'guacamole restore status' shows where the member's previous data is kept.",
    });
  }
}

function epochStateAfter(ports: ApiPorts, epoch: EpochState["epoch"]): EpochState | null {
  const { reign } = readSnapshot(ports).state;
  return reign === null || reign.epoch === epoch ? null : reign;
}

/**
 * Sends a restore request to a member's host.
 * @throws {ApiProblem} 409 with the reason, if the call fails or the member's supervisor refuses.
 */
export async function askToRestore(
  ports: ApiPorts,
  member: Member,
  question: RestoreQuestion,
): Promise<RestoreReport | null> {
  const answer = await ports.ask(member.id, RESTORE, question);
  if (answer.ok) return answer.value;
  throw conflict(
    "restore-refused",
    `${member.name}: ${answer.error}.`,
    "'guacamole restore status' shows the state of each restore.",
  );
}

/**
 * Waits until PostgreSQL runs with the restored data.
 * @returns the end of the restored WAL, as the member reports it.
 */
async function awaitRestored(ports: ApiPorts, member: Member): Promise<Position> {
  const positionIfStarted = () => {
    const status = statusOf(readSnapshot(ports), member.id);
    const postgres = status?.isRestored === true ? status.postgres : null;
    return postgres?.kind === "standby" && postgres.isReplayingOwnWal !== true
      ? { timeline: postgres.timeline, lsn: postgres.receivedLsn }
      : null;
  };
  const position = await pollUntilNonNull(ports, positionIfStarted);
  if (position !== null) return position;
  throw new ApiProblem({
    status: 504,
    code: "restore-not-started",
    detail: `PostgreSQL does not start on ${member.name} with the restored data. The cluster keeps running on its current data.`,
    hint: "'guacamole status' shows why. Then run the same command again.",
  });
}

/**
 * Has the members reinitialized that would otherwise wait for an operator, because they have restored or
 * different data too, or have lost their data directory. Switching to this member's data settles those cases:
 * they are cloned like all other members.
 */
async function reinitializeWaitingMembers(
  ports: ApiPorts,
  caller: RequestCaller,
  member: Member,
): Promise<void> {
  const snapshot = readSnapshot(ports);
  const others = snapshot.state.members.filter(
    ({ id, data }) =>
      id !== member.id &&
      data !== "replace" &&
      (statusOf(snapshot, id)?.reason === "data-directory-missing" ||
        statusOf(snapshot, id)?.foundRestore !== undefined ||
        whyMemberDataUnknown(snapshot, id)?.kind === "other"),
  );
  for (const { id } of others) {
    const changeRequest = changeRequestOf(ports, caller);
    const operationId = changeRequest.commandId;
    await submit(ports, changeRequest, { kind: "reinitialize-member", memberId: id, operationId });
  }
}

/** Polls until the callback returns a value. Returns null after `WAIT_MS_MAX`. */
async function pollUntilNonNull<T>(ports: ApiPorts, read: () => T | null): Promise<T | null> {
  const untilMs = ports.clock.nowMs() + WAIT_MS_MAX;
  while (ports.clock.nowMs() < untilMs) {
    const value = read();
    if (value !== null) return value;
    await ports.clock.sleep(POLL_MS);
  }
  return null;
}
