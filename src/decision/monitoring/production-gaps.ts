/**
 * Finds what a cluster still lacks for production use, for `guacamole doctor`. None of these gaps is a
 * warning, because a test cluster needs none of these things.
 */
import { STANZA_NAME_PATTERN } from "../../cluster/backup/backup-tool.ts";
import { hasProtection, membersWithArchivingOff } from "../../cluster/backup/protections.ts";
import { findPlainTextRule } from "../../cluster/hba/plain-text.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { isJobPending } from "../backup/decide-job.ts";

export const PRODUCTION_GAP_CODES = [
  "rehearsed-backup",
  "somebody-told",
  "tls",
  "failure-domains",
  "remote-superuser",
  "open-database",
  "databases-unchecked",
] as const;

export interface ProductionGap {
  readonly code: (typeof PRODUCTION_GAP_CODES)[number];
  readonly text: string;
  /** The shell command that closes the gap. Words in capitals are placeholders. */
  readonly command: string;
  /** What else the operator has to do or know. Null if the command is enough. */
  readonly note: string | null;
}

const SCHEDULE_OPTIONS = "--full '0 2 * * *' --rehearse '0 4 * * sun'";
/** The smallest number of failure domains with which a majority survives the loss of any one. */
const FAILURE_DOMAINS_MIN = 3;

/**
 * Returns the cluster's gaps.
 * @param statuses the last status of each member that has reported.
 */
export function productionGaps(
  state: ClusterState,
  statuses: readonly MemberStatus[],
): readonly ProductionGap[] {
  // A drill cluster is discarded afterwards, and must not write to the backups of the running cluster.
  if (state.isDrill === true) return [];
  return [
    backupGap(state, statuses),
    notificationGap(statuses),
    tlsGap(state),
    failureDomainGap(state),
  ].filter((gap) => gap !== null);
}

function backupGap(state: ClusterState, statuses: readonly MemberStatus[]): ProductionGap | null {
  const gap = (why: string, command: string, note: string | null = null): ProductionGap => ({
    code: "rehearsed-backup",
    text: `No backup has been shown to be restorable: ${why}.`,
    command,
    note,
  });
  const { spec, jobs, following, name } = state;
  const isScheduled = spec.backups?.schedule !== undefined;
  const tools = statuses.flatMap(({ backupTool }) => backupTool ?? []);
  // The statuses are checked too, because `archive_command` may be set in PostgreSQL's own files and not in
  // the spec.
  const isArchivingObserved =
    statuses.some(({ archive }) => archive !== undefined) && membersWithArchivingOff(state).length === 0;
  const isArchiving = isArchivingObserved || hasProtection(state, "archive");
  // The remedy is not `guacamole backup set`, which would move the archive away from the backups that need
  // it.
  if (isArchiving && !hasProtection(state, "restore-command"))
    return gap(
      "WAL is archived, but no restore_command is set",
      "guacamole config set restore_command='COMMAND'",
      "It has to read what your archive_command writes.",
    );
  if (!isArchiving) {
    const [archiveOption, note] = tools.includes("pg_basebackup")
      ? ["--archive-dir DIRECTORY", "Every host must have mounted that directory."]
      : [
          `--archive-stanza ${STANZA_NAME_PATTERN.test(name) ? name : "NAME"}`,
          "Each host needs pgBackRest, and the repository in /etc/pgbackrest.conf.",
        ];
    const schedules = isScheduled ? "" : ` ${SCHEDULE_OPTIONS}`;
    return gap("WAL is not archived", `guacamole backup set ${archiveOption}${schedules} --restart`, note);
  }
  if (statuses.some(({ pendingRestart }) => pendingRestart?.includes("archive_mode")))
    return gap("archive_mode waits for a restart", "guacamole restart");
  if (tools.length > 0 && tools.every((tool) => tool === "none"))
    return gap(
      "no host has a backup destination",
      "systemctl restart guacamole",
      "First set [postgres] backup-dir, or [backup] tool and stanza, in guacamole.toml on each host.",
    );
  const scheduleGap = isScheduled
    ? null
    : gap("no backups are scheduled", `guacamole backup set ${SCHEDULE_OPTIONS}`);
  // A standby cluster cannot run a restore test before it is promoted.
  if (following != null) return scheduleGap;
  const lastBackup = jobs?.backup?.succeeded;
  const { succeeded: passedRestoreTest, failed: failedRestoreTest } = jobs?.rehearsal ?? {};
  const isRunning = state.operations.some(
    ({ kind, status }) => (kind === "backup" || kind === "rehearsal") && status === "running",
  );
  // The schedule comes first, because the first backup gets an automatic restore test only if the cluster has
  // a schedule.
  if (lastBackup === undefined && passedRestoreTest === undefined && scheduleGap !== null) return scheduleGap;
  const hasVisibleBackup = statuses.some(({ archive }) => archive?.check?.newestBackupAtMs != null);
  const lacksBackup =
    isJobPending({ state, statuses }, "backup") || (lastBackup === undefined && !hasVisibleBackup);
  if (!lacksBackup && passedRestoreTest !== undefined && failedRestoreTest === undefined) return null;
  if (isRunning) return gap("a backup or a restore test is still running", "guacamole operation list");
  if (lacksBackup) return gap("none can be recovered up to the present", "guacamole backup create");
  return gap(
    failedRestoreTest === undefined ? "no restore test has run" : "the last restore test failed",
    "guacamole backup rehearse",
    failedRestoreTest === undefined
      ? null
      : `'guacamole operation show ${failedRestoreTest.operationId}' says why.`,
  );
}

function notificationGap(statuses: readonly MemberStatus[]): ProductionGap | null {
  const receivers = statuses.flatMap((status) => status.receivers ?? []);
  const failingIds = new Set(receivers.flatMap(({ id, isFailingLong }) => (isFailingLong ? [id] : [])));
  if (receivers.some(({ id }) => !failingIds.has(id)) || statuses.some(({ isScraped }) => isScraped))
    return null;
  const code = "somebody-told";
  if (receivers.length > 0)
    return {
      code,
      text: "Problems are reported to nobody: no receiver accepts the notifications.",
      command: "guacamole notify test",
      note: "It shows the receivers' responses.",
    };
  return {
    code,
    text: "Problems are reported to nobody: no host has a webhook or an on-event hook, and nothing has been scraping the metrics.",
    command: "systemctl restart guacamole",
    note: "First set [notify] webhook-url in guacamole.toml on each host. Or have Prometheus scrape /metrics, with the alerts of 'guacamole monitoring rules'.",
  };
}

function tlsGap(state: ClusterState): ProductionGap | null {
  const rule = findPlainTextRule(state);
  if (rule === null) return null;
  const isMirroring = state.following != null && state.link != null;
  return {
    code: "tls",
    text: `TLS is not required: ${rule.text}.`,
    command: rule.command,
    note: `${isMirroring ? "Run it at the primary site, whose rules this site copies. " : ""}Clients without TLS are refused then.`,
  };
}

/**
 * Checks for three failure domains. Only the zone tags show which hosts fail together. A linked site is not
 * included, because no automatic failover promotes it.
 */
function failureDomainGap({ members }: ClusterState): ProductionGap | null {
  const remainingMembers = members.filter(({ isLeaving }) => isLeaving !== true);
  const zones = new Set(remainingMembers.flatMap(({ tags }) => tags.zone ?? []));
  if (zones.size >= FAILURE_DOMAINS_MIN) return null;
  const code = "failure-domains";
  const namesWithoutZone = remainingMembers
    .filter(({ tags }) => tags.zone === undefined)
    .map(({ name }) => name);
  if (zones.size + namesWithoutZone.length >= FAILURE_DOMAINS_MIN)
    return {
      code,
      text: `guacamole cannot tell whether there are three failure domains: no zone is set for ${namesWithoutZone.join(", ")}.`,
      command: namesWithoutZone.map((name) => `guacamole member set ${name} --zone ZONE`).join(" && "),
      note: "Hosts that can fail together get the same zone.",
    };
  const count = zones.size + namesWithoutZone.length;
  return {
    code,
    text: `There is no third failure domain: the members are in ${count === 1 ? "one place" : "two places"}, and the loss of one can leave no majority for a failover.`,
    command: "guacamole member add",
    note: "Run what it prints on a host in another place, and give that member its zone. A witness will do.",
  };
}
