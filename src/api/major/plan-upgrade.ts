/** What can be said of an upgrade before any host is asked. */

import { formatDuration } from "../../base/duration.ts";
import { doubtOfMember } from "../../cluster/failover/known-data.ts";
import { replayObjection } from "../../cluster/failover/replay-objection.ts";
import type { UpgradePlan } from "../../cluster/major/major-upgrade.ts";
import { type Member, shouldRun } from "../../cluster/member.ts";
import { whyUntested } from "../../cluster/members/tested-majors.ts";
import { namesOf, type Parameters } from "../../cluster/parameters/parameters.ts";
import { delayOf, whyNeverPrimary } from "../../cluster/replication/delays.ts";
import { isLeased, synchronousStandbysOf } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import {
  type ClusterSnapshot,
  isUnreachable,
  statusOf,
  writability,
} from "../../decision/cluster-snapshot.ts";
import { checksOf } from "../backup/describe-restorable.ts";
import { ApiProblem, invalidField, outcomeProblem } from "../http/problem.ts";
import { namedMember, requireReign } from "../http/read-snapshot.ts";
import { requireAdmitted } from "../http/submit.ts";
import { type UpgradeRequest, WAY_BACK_SECONDS } from "./upgrade-documents.ts";

/** @throws {ApiProblem} 409 `upgrade-refused` with every reason, or 422. */
export function planUpgrade(
  snapshot: ClusterSnapshot,
  request: UpgradeRequest,
): { readonly plan: UpgradePlan; readonly notes: readonly string[] } {
  const { state } = snapshot;
  const { to, dryRun, rehearse, wayBackSeconds = WAY_BACK_SECONDS } = request;
  if (dryRun === true && rehearse === true) throw invalidField("rehearse", "cannot be given with dryRun");
  const { epoch, primaryId } = requireReign(snapshot, "to upgrade");
  if (state.wayBack != null) throw outcomeProblem({ ok: false, code: "way-back-open" });
  requireAdmitted(state, { kind: "upgrade", memberId: primaryId, phase: "checking" });
  const cloned = [...new Set(request.clone ?? [])].map((name) => namedMember(state, name));
  if (cloned.some(({ id, kind }) => id === primaryId || kind !== "data"))
    throw invalidField("clone", "names the primary, or a witness");
  const standbys = state.members.filter(
    (member) => member.kind === "data" && member.id !== primaryId && !cloned.includes(member),
  );
  const from = isUnreachable(snapshot, primaryId) ? 0 : (statusOf(snapshot, primaryId)?.postgresMajor ?? 0);
  const archive = archiveIn(state, request);
  const needed = isLeased(state.spec)
    ? 0
    : Math.min(synchronousStandbysOf(state.spec), standbys.length + cloned.length);
  const objections = [
    ...aboutCluster(snapshot, from, to),
    ...standbys.flatMap((member) => {
      const why = whyNotRelinked(snapshot, member);
      return why === null
        ? []
        : [`${member.name} ${why}: --clone ${member.name} gives it a new copy afterwards`];
    }),
    ...(standbys.length < needed
      ? [`commits need ${needed} standby${needed === 1 ? "" : "s"} that take${needed === 1 ? "s" : ""} part`]
      : []),
  ];
  if (objections.length > 0)
    throw new ApiProblem({
      status: 409,
      code: "upgrade-refused",
      detail: `The cluster cannot be upgraded now: ${objections.join("; ")}.`,
      hint: "Nothing was changed.",
    });
  const able = standbys.filter((member) => whyNeverPrimary(state.spec, member) === null);
  const kept = wayBackSeconds > 0 && standbys.length > needed ? able.at(-1) : undefined;
  const plan: UpgradePlan = {
    goal: dryRun === true ? "check" : rehearse === true ? "rehearse" : "upgrade",
    from,
    to,
    epoch,
    primaryId,
    standbyIds: standbys.map(({ id }) => id),
    keeps: kept === undefined ? null : { memberId: kept.id, forMs: 1_000 * wayBackSeconds },
    ...(archive === null ? {} : { archive }),
    ...(request.giveUpReplication === true ? { givesUpReplication: true } : {}),
    ...(checksOf(snapshot).some(({ backupCount }) => (backupCount ?? 0) > 0) ? { hasBackups: true } : {}),
    ...(request.interrupt === true ? { interrupts: true } : {}),
  };
  const wayBack =
    kept !== undefined
      ? `${kept.name} will stay stopped for ${formatDuration(1_000 * wayBackSeconds)} as the way back, so the cluster has one standby less until then`
      : `there will be no way back${wayBackSeconds > 0 ? ": that takes a standby which commits can do without, and which may become primary" : ""}`;
  const clones = cloned.map(
    ({ name }) => `${name} will get a new copy, and needs PostgreSQL ${to} for it, which is not checked`,
  );
  return { plan, notes: [wayBack, ...clones] };
}

function* aboutCluster(snapshot: ClusterSnapshot, from: number, to: number) {
  const { state } = snapshot;
  const { isWritable, reason } = writability(snapshot);
  if (!isWritable) yield `it accepts no writes (${reason})`;
  else if (from === 0) yield "guacamole does not report on the primary now";
  else if (to <= from) yield `it runs PostgreSQL ${from}, and ${to} is not newer`;
  const untested = whyUntested(to);
  if (untested !== null) yield untested;
  if (state.link != null)
    yield "a second site cannot follow across majors. Run 'guacamole site unlink', and link a new one afterwards";
  const primary = state.reign === null ? null : statusOf(snapshot, state.reign.primaryId);
  if (primary?.archiveFailure !== undefined)
    yield `the archive does not take ${primary.archiveFailure.wal}, and would never get the old major's last WAL`;
  if ((primary?.declared?.pausedSubscriptions ?? []).length > 0)
    yield "subscriptions are paused after a restore. Resume or drop them first";
}

/** The end of a sentence that starts with its name. Null: it takes part. */
function whyNotRelinked(snapshot: ClusterSnapshot, member: Member): string | null {
  const status = statusOf(snapshot, member.id);
  if (!shouldRun(member)) return "is stopped, or being removed";
  if (delayOf(snapshot.state.spec, member.name) !== null)
    return "is delayed, and its older state cannot be kept";
  if (status === null || isUnreachable(snapshot, member.id)) return "does not answer";
  const { postgres } = status;
  const isSound = member.data === "ready" && doubtOfMember(snapshot, member.id) === null;
  if (postgres.kind !== "standby" || postgres.walReceiver?.status !== "streaming" || !isSound)
    return "does not stream";
  return postgres.isPaused === true ? "has paused its replay" : replayObjection(postgres);
}

/** Null: the commands stay. @throws {ApiProblem} 422 */
function archiveIn(
  { spec }: ClusterState,
  { archiveCommand, restoreCommand }: UpgradeRequest,
): Parameters | null {
  const { cluster = {}, ...others } = spec.postgres?.parameters ?? {};
  if (archiveCommand === undefined && restoreCommand === undefined) {
    // The hosts' checks see no command then.
    if (cluster["archive_command"] && /^(off|false|no|0)$/i.test(cluster["archive_mode"] ?? ""))
      throw invalidField(
        "archiveCommand",
        "is needed, unless you reset archive_command: with archive_mode on, two majors would mix",
      );
    return null;
  }
  if (archiveCommand === undefined) throw invalidField("archiveCommand", "is needed with restoreCommand");
  if (restoreCommand === undefined)
    throw invalidField(
      "restoreCommand",
      "is needed: with it the checks see whether the new archive is empty",
    );
  if (archiveCommand === cluster["archive_command"] || restoreCommand === cluster["restore_command"])
    throw invalidField("archiveCommand", "and restoreCommand must name another place than the present ones");
  if (namesOf(others).includes("archive_command"))
    throw invalidField(
      "archiveCommand",
      "would be overridden: unset archive_command for roles and members first",
    );
  return {
    archive_command: archiveCommand,
    restore_command: restoreCommand,
  };
}
