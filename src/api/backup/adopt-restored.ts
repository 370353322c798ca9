/** Makes restored data the cluster's, by a failover to the member that has it. */
import type { Position } from "../../base/lsn.ts";
import { RESTORE } from "../../cluster/backup/calls.ts";
import { highestTimeline } from "../../cluster/backup/histories.ts";
import type { RestoreQuestion, RestoreReport } from "../../cluster/backup/restore.ts";
import { doubtOfMember } from "../../cluster/failover/known-data.ts";
import type { Member } from "../../cluster/member.ts";
import type { Reign } from "../../cluster/state.ts";
import { statusOf } from "../../decision/cluster-snapshot.ts";
import { archiveNow } from "../../job-launch/archive-now.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, conflict } from "../http/problem.ts";
import { dispatcherOf, readSnapshot, requireReign } from "../http/read-snapshot.ts";
import { changeRequestOf, PROPOSE_DEADLINE_MS, type RequestCaller, submit } from "../http/submit.ts";

/** PostgreSQL starts with the restored data. */
const START_MS_MAX = 60_000;
const POLL_MS = 100;
/** How long the leader may take to appoint the restored member. */
const ACCEPTED_MS = 300_000;

/**
 * Returns once the member is appointed, or the leader takes long to do so.
 *
 * Before a restore all hosts have often just been started again, so a failover may run already. If that one appoints another member, the
 * restored data replaces that member's, too: the operator has decided which data counts, not which primary it follows.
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
  const untilMs = ports.clock.nowMs() + ACCEPTED_MS;
  while (true) {
    await requireMajority(ports);
    const snapshot = readSnapshot(ports);
    const { epoch, primaryId } = requireReign(snapshot, "to replace");
    const doubted = doubtOfMember(snapshot, member.id);
    // The supervisor knows by itself whether restored data is still in place.
    const doubt = doubted?.kind === "restored" ? undefined : doubted?.why;
    const { dataId } = statusOf(snapshot, member.id)?.promises ?? {};
    const question: RestoreQuestion = {
      kind: "adopt-restored",
      epoch,
      // Should another epoch begin after this look, it takes another number, and the loss is not accepted.
      takenTimeline: highestTimeline(snapshot.state),
      ...(doubt === undefined ? {} : { doubt }),
      clusterId: snapshot.state.clusterId,
      ...(dataId === undefined ? {} : { dataId }),
      ...(member.data === "replace" ? { isGivenUp: true } : {}),
    };
    const report = await askToRestore(ports, member, question);
    onChange();
    const position = await awaitRestored(ports, member);
    // A later restore may want the last moments of the history that ends here.
    if (statusOf(snapshot, primaryId)?.archive !== undefined) await archiveNow(dispatcherOf(ports));
    const isAccepted = await acceptLoss(ports, caller, member, { epoch, position });
    const next = await awaitSome(ports, () => reignAfter(ports, epoch));
    if (next?.primaryId === member.id) {
      await giveUpOthers(ports, caller, member);
      return report;
    }
    if (next === null && isAccepted) return report;
    if (ports.clock.nowMs() > untilMs)
      throw conflict(
        "restore-refused",
        `The cluster did not switch to the restored data on ${member.name}, because the primary keeps changing. The restored data is kept.`,
        "'guacamole status' shows why. Then run the same command again.",
      );
  }
}

/** The member's data changes places before the cluster is asked. @throws {ApiProblem} 503 */
async function requireMajority(ports: ApiPorts): Promise<void> {
  if ((await ports.consensus()?.barrier(PROPOSE_DEADLINE_MS))?.kind === "reached") return;
  throw new ApiProblem({
    status: 503,
    code: "no-leader",
    detail: "The cluster cannot switch to the restored data without a Raft leader. That data is kept.",
    hint: "A majority must be up. If the others are lost for good, see 'guacamole recover --help'.",
  });
}

/** @returns false if another reign has begun since. */
async function acceptLoss(
  ports: ApiPorts,
  caller: RequestCaller,
  { id: memberId, name }: Member,
  shown: { readonly epoch: Reign["epoch"]; readonly position: Position },
): Promise<boolean> {
  const expiresAtMs = ports.clock.wallMs() + ACCEPTED_MS;
  const change = { kind: "accept-loss", ...shown, memberId, expiresAtMs, isRestored: true } as const;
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

function reignAfter(ports: ApiPorts, epoch: Reign["epoch"]): Reign | null {
  const { reign } = readSnapshot(ports).state;
  return reign === null || reign.epoch === epoch ? null : reign;
}

/** @throws {ApiProblem} 409 with what the member's supervisor refuses. */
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

/** @returns how far its WAL goes, as its member sees it. */
async function awaitRestored(ports: ApiPorts, member: Member): Promise<Position> {
  const isStarted = () => {
    const status = statusOf(readSnapshot(ports), member.id);
    const postgres = status?.isRestored === true ? status.postgres : null;
    return postgres?.kind === "standby" && postgres.isReplayingOwnWal !== true
      ? { timeline: postgres.timeline, lsn: postgres.receivedLsn }
      : null;
  };
  const position = await awaitSome(ports, isStarted);
  if (position !== null) return position;
  throw new ApiProblem({
    status: 504,
    code: "restore-not-started",
    detail: `PostgreSQL does not start on ${member.name} with the restored data. The cluster keeps running on its current data.`,
    hint: "'guacamole status' shows why. Then run the same command again.",
  });
}

/** Other members may have restored data too, or wait for a directory that is lost. It is decided about with this one's: they are cloned like all others. */
async function giveUpOthers(ports: ApiPorts, caller: RequestCaller, member: Member): Promise<void> {
  const snapshot = readSnapshot(ports);
  const others = snapshot.state.members.filter(
    ({ id, data }) =>
      id !== member.id &&
      data !== "replace" &&
      (statusOf(snapshot, id)?.reason === "data-directory-missing" ||
        statusOf(snapshot, id)?.foundRestore !== undefined ||
        doubtOfMember(snapshot, id)?.kind === "other"),
  );
  for (const { id } of others) {
    const changeRequest = changeRequestOf(ports, caller);
    const operationId = changeRequest.commandId;
    await submit(ports, changeRequest, { kind: "reinitialize-member", memberId: id, operationId });
  }
}

/** Null: it took too long. */
async function awaitSome<T>(ports: ApiPorts, look: () => T | null): Promise<T | null> {
  const untilMs = ports.clock.nowMs() + START_MS_MAX;
  while (ports.clock.nowMs() < untilMs) {
    const seen = look();
    if (seen !== null) return seen;
    await ports.clock.sleep(POLL_MS);
  }
  return null;
}
