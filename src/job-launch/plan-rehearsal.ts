/**
 * Launches restore tests. This code chooses the backup and the host, and has the primary create a restore
 * point. The chosen host's supervisor does the rest.
 */
import { ok } from "../base/result.ts";
import { timelineOfWal } from "../cluster/backup/archive.ts";
import { askingAgain } from "../cluster/backup/ask-again.ts";
import { BACKUPS, REHEARSAL } from "../cluster/backup/calls.ts";
import type { RehearsalQuestion, RehearsalRequest } from "../cluster/backup/rehearsal.ts";
import { expectationOf } from "../cluster/backup/restore-plan.ts";
import type { Member } from "../cluster/member.ts";
import {
  type Copy,
  checkListed,
  checkNotExpiring,
  chooseForRehearsal,
  LATEST,
  type Listing,
  rehearsalHosts,
  restoreCommandIn,
} from "../decision/backup/choose-copy.ts";
import { statusOf } from "../decision/cluster-snapshot.ts";
import { type Decided, noPrimary, refused } from "../decision/refused.ts";
import { archiveNow } from "./archive-now.ts";
import type { Dispatcher, PlannedJob } from "./dispatcher.ts";

/** The feature level from which every member supports restore tests. */
const LEVEL = 6;
/**
 * How long to wait until the restore point is archived. A busy primary has other WAL segments to archive
 * first.
 */
const ARCHIVED_MS_MAX = 45_000;
/**
 * How often a host is asked for its list of backups, at most. Together the calls take half of the minute that
 * an API response may take.
 */
const LIST_CALLS_MAX = 3;

/**
 * Chooses the backup and the host for a restore test, and changes nothing. The returned job's `begin` answers
 * with the id of the test's operation.
 */
export async function planRehearsal(
  ports: Dispatcher,
  request: { readonly member?: Member | undefined; readonly backup?: string | undefined },
): Promise<Decided<PlannedJob<string> & Copy>> {
  const snapshot = ports.snapshot();
  const { state } = snapshot;
  if (state.featureLevel < LEVEL)
    return refused(
      "feature-level-low",
      "Some members run a release that does not support restore tests.",
      "'guacamole upgrade' shows each member's release.",
    );
  if (state.reign === null) return noPrimary(snapshot, "that could make a restore point");
  const command = restoreCommandIn(state);
  if (!command.ok) return command;
  if (statusOf(snapshot, state.reign.primaryId)?.postgres.kind !== "primary")
    return none("A restore test needs a restore point, but no primary is known to be running.");
  const hosts = request.member === undefined ? rehearsalHosts(snapshot) : [request.member];
  if (hosts.length === 0)
    return none("No standby is available for the restore test.", "Name any host with --member.");
  const listings = await listBackups(ports, hosts);
  const listed = checkListed(listings);
  if (!listed.ok) return listed;
  const copy = chooseForRehearsal(ports.snapshot().state, listings, request.backup);
  if (!copy.ok) return copy;
  const given = { restoreCommand: command.value, checks: state.spec.backups?.rehearsal?.checks ?? [] };
  return ok({
    ...copy.value,
    begin: async ({ operationId }) =>
      operationId === undefined
        ? none("The cluster has no Raft leader to record the result.")
        : begin(ports, copy.value, { operationId, ...given }),
  });
}

/**
 * Asks all the hosts for their lists of backups in parallel. Until one host has returned a list, a host whose
 * call timed out is asked again, up to `callsMax` calls in all.
 */
export function listBackups(
  { ask, clock }: Pick<Dispatcher, "ask" | "clock">,
  hosts: readonly Member[],
  callsMax = LIST_CALLS_MAX,
): Promise<readonly Listing[]> {
  let hasList = false;
  const askPatiently = askingAgain(ask, clock, (calls) => !hasList && calls < callsMax);
  return Promise.all(
    hosts.map(async (member) => {
      const answer = await askPatiently(member.id, BACKUPS, { isNew: false });
      hasList ||= answer.ok && answer.value !== null;
      return { member, answer };
    }),
  );
}

function none(detail: string, hint = "'guacamole status' shows why."): Decided<never> {
  return refused("rehearsal-refused", detail, hint);
}

async function begin(
  ports: Dispatcher,
  { member, backup: { name, bytes, startWal, endedAtMs }, source }: Copy,
  given: Pick<RehearsalRequest, "operationId" | "restoreCommand" | "checks">,
): Promise<Decided<string>> {
  const ask = async (question: RehearsalQuestion) => {
    const answer = await ports.ask(member.id, REHEARSAL, question);
    return answer.ok
      ? answer
      : none(`${member.name} cannot run the restore test: ${answer.error}.`, "Try another --member.");
  };
  const running = await ask({ kind: "describe-rehearsal" });
  if (!running.ok) return running;
  if (running.value?.operationId === given.operationId) return ok(given.operationId);
  const kept = checkNotExpiring(ports.snapshot().state, source);
  const point = kept.ok ? await makeRestorePoint(ports) : kept;
  if (!point.ok) return point;
  const rehearsal = { ...point.value, ...given, backup: { name, bytes, startWal, endedAtMs }, source };
  const begun = await ask({ kind: "begin-rehearsal", rehearsal });
  return begun.ok ? ok(given.operationId) : begun;
}

/**
 * Has the primary create a restore point, and waits until the point is archived. The restore test is refused
 * if the point does not reach the archive in time.
 */
async function makeRestorePoint(
  ports: Dispatcher,
): Promise<Decided<Pick<RehearsalRequest, "point" | "history" | "takenTimeline" | "systemIdentifier">>> {
  const point = `guacamole-rehearsal-${ports.newId()}`;
  const { closed: end, lack } = await archiveNow(ports, { point, waitMs: ARCHIVED_MS_MAX });
  if (lack !== null)
    return refused(
      "archive-behind",
      `The restore point for the test is not known to be archived: ${lack}.`,
      "'guacamole status' shows the primary and the archive.",
    );
  if (end === undefined)
    return none(
      "The primary does not archive its WAL, so no backup can be recovered up to the present.",
      "Set archive_mode and archive_command, and make a new backup.",
    );
  const expected = expectationOf(ports.snapshot().state, LATEST, null);
  const timeline = timelineOfWal(end.wal);
  if (expected.history?.timeline !== timeline)
    return none("The primary has changed while the restore point was made.", "Run the command again.");
  return ok({ ...expected, point: { name: point, timeline, lsn: end.lsn } });
}
