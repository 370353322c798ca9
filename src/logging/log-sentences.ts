/**
 * Readable sentences for the log lines that have no sentence of their own. The sentence states what happened,
 * and the line's `error`, `problem` or `why` field gives the cause.
 */
import type { LogFields } from "../base/log.ts";

/**
 * The first pattern that matches the end of the event's name applies. In a sentence, `{name}` is replaced by
 * the line's field of that name.
 */
const SENTENCES = Object.entries({
  "^member.started": "guacamole {version} has started.",
  "(consensus.fa.*|fatal|start-failed|raft.removed|disk.(full|room)|undecided|not-drained)": "{message}",
  "wal-directory.not-kept": "{message}",
  "member.stopping": "guacamole is stopping on this host.",
  "peer.listening": "Listening for other members on {listen}.",
  "audit.change": "A client has made a change: {request}.",
  "audit.refused": "A client's request was refused: {request}.",
  "peer.connected": "Connected to the member {peer}.",
  "peer.unreachable": "Cannot reach guacamole on the member {peer} at {address}.",
  "(peer|certificate|link)[.-](refused|malformed)": "A connection to this member was refused or dropped.",
  "raft.role": "This member is a Raft {role}. Raft leader: {peer}.",
  "raft.(handing-over|transfer-refused)": "This member tried to pass the Raft leadership to {peer}.",
  "^(snapshot..*(ted|damaged|not-sent)|state.not-told)":
    "Synchronizing the cluster state with {peer} failed.",
  "state.differs": "The cluster state of {peer} differs from the majority's.",
  "(proposal-refused|not-recorded|operation.not-ended)": "A change was not recorded in the cluster state.",
  "former-member.stops": "{member}, a member from before the recovery, is stopping.",
  "former-members.sessions-ended": "Sessions of removed members were terminated.",
  "member.not-replaced": "A recovered cluster told this member to stop. It has refused, and keeps running.",
  "member.stranded": "PostgreSQL on this host was stopped, because its disk hangs.",
  "(action|reload|request).failed": "guacamole could not complete a step or a request on this host.",
  "member.replay-freed": "Commits waited for WAL replay on this standby, so guacamole unblocked it.",
  "member.room-made": "A session was terminated, so that guacamole or a standby can connect.",
  "member.checkpoint-skipped": "The checkpoint before the shutdown failed, and is skipped.",
  "member.hang-up-failed": "Stale PostgreSQL connections could not be closed.",
  "member.full-size-probe-failed":
    "PostgreSQL at {upstream} did not answer a probe with large packets. The network's MTU may be wrong, or that server is starting or stopping.",
  "member.not-erased": "This removed member could not erase the cluster's secrets from its disk.",
  "(key|directory).closed":
    "A key or data directory was open to other users. Its permissions were tightened.",
  "member.lease-(refused|lost)": "The primary's lease was not renewed. PostgreSQL stops if it expires.",
  "lease.ended": "The lease has expired, so PostgreSQL on this host no longer runs as primary.",
  "lease.not-ended": "The lease has expired, but PostgreSQL on this host could not be stopped yet.",
  "pledge.ends-promotion": "PostgreSQL is stopped during its promotion, because a newer failover has begun.",
  "promote.signalled": "PostgreSQL was told to promote.",
  "postmaster.exited": "PostgreSQL has exited.",
  "stop.(escalated|killed-all)": "PostgreSQL did not shut down in time, and is stopped by force.",
  "start.falls-back": "PostgreSQL does not start with the new settings. The previous ones are tried.",
  "start.without-hold-cancel": "PostgreSQL starts without the module that holds cancel requests.",
  "limits.raised": "PostgreSQL starts with higher limits, which its WAL or its primary requires: {to}.",
  "config.rejected": "PostgreSQL rejects the edited postgresql.conf, so the edit is not applied.",
  "alter-system.undone": "ALTER SYSTEM was undone for {names}. Use 'guacamole config set'.",
  "alter-system.left": "ALTER SYSTEM overrides the cluster's settings on this host: {names}.",
  rewritten: "A file that guacamole manages was edited manually, and has been rewritten.",
  "control-data.unreadable": "PostgreSQL's control file could not be read.",
  "file.damaged": "One of guacamole's own files is damaged.",
  "watchdog.(unusable|not-.*)": "The watchdog device could not be used.",
  "supervisor.(started|connected|listening)":
    "The supervisor, which starts and stops PostgreSQL, is running.",
  "supervisor.lost": "The connection to the supervisor, which starts and stops PostgreSQL, was lost.",
  "supervisor.(not-replaced|goes-on)": "The supervisor could not be replaced. The old one keeps running.",
  "supervisor.member.(hung|.*started)": "guacamole hangs or has exited. The supervisor tries to restart it.",
  "rules.not-installed": "New pg_hba.conf rules could not be checked or written. That is tried again.",
  "directory-covered": "Another file system was mounted over {directory}.",
  "supervisor.data-moved": "The data directory now leads to {directory}. A new supervisor will use it.",
  "connections.ended": "{ended} connections to guacamole's ports were closed, because there were too many.",
  "disk.low": "The disk of {path} is running out of space.",
  "clone.started": "Cloning the data directory.",
  "clone.removes-first": "The old data directory is removed before the clone is complete.",
  "(settings-not-copied|archive-not-made)":
    "The clone continues without some settings, or without an archive.",
  "rewind.started": "Running pg_rewind.",
  "wal.vanished": "Files were deleted from pg_wal while PostgreSQL was running.",
  "wal.completed": "WAL files were shorter than a segment, and were filled up.",
  "wal.brief-copied": "{wal} was copied from a later timeline's file, because a standby may need it.",
  "wal.brief-not-copied": "A WAL file could not be copied. A standby that needs it will be cloned.",
  "wal.short-repaired": "WAL files that were shorter than a segment were removed or extended.",
  "wal.unarchived-damaged":
    "{wal} is damaged and cannot be archived, so the archive keeps a gap. Take a new backup.",
  "data.sync-failed": "The disk has failed to write one of PostgreSQL's files, so PostgreSQL is stopped.",
  "wal.spare-was-written": "WAL files that were set aside as unused contain WAL, and are kept.",
  "(wal-not-kept|not-put-back|unarchived-not-kept)": "WAL files could not be preserved.",
  "wal.lost-to-archive": "The WAL archive has a gap between {after} and {before}. Take a new backup.",
  "(not-archived|gap-refused|wal-not-closed)": "A WAL file could not be archived.",
  "archive.foreign": "The archive has a different file under the name {wal}.",
  "archive.not-returned": "restore_command did not return {wal}.",
  "stanza.unusable": "pgBackRest's stanza {stanza} cannot be used.",
  "backup.state-left-out": "The backup has the data, but not guacamole's cluster state.",
  "backup.failed": "The backup failed.",
  "recover.failed": "The recovery from a backup failed.",
  "stop.failed": "PostgreSQL did not shut down cleanly.",
  "rehearsal.failed": "The restore test failed.",
  "restore.failed": "The restore failed.",
  "restore.found": "The data directory was replaced or restored outside guacamole.",
  "restore.in-place": "The restored data has replaced the data directory.",
  "upgrade.given-up": "The major version upgrade was abandoned.",
  "link.troubled": "The link to the other site does not work.",
  "site.role-dropped": "The other site's role was dropped, because the link was removed.",
  "(slots|declared).failed": "A managed role, database or replication slot could not be changed.",
  "declared.drift-corrected": "The managed {kind} {name} differed from the spec, and was corrected.",
  "break-glass.ended": "The break-glass access of {role} has ended.",
  "break-glass.left-behind": "After the break-glass access of {role}, these roles are privileged: {names}.",
  "certificates?[.-](not-taken|not-renewed|own-unusable)":
    "A TLS certificate could not be renewed or loaded.",
  "identity.no-keys": "The signing keys of the identity provider {provider} could not be fetched.",
  "hook.failed": "The hook {hook} failed.",
  "notify.lost": "A receiver refused a notification but accepted a later one, so it is not sent again.",
  "(notify.failed|syslog-away|manager.not-told)": "A message to a webhook, hook, syslog or systemd failed.",
  "log.dropped": "{lines} log lines were dropped, because they came faster than they were read.",
  "pooler.ended": "PgBouncer has exited, and is restarted.",
  "pooler.(problem|not-started|not-kept)": "PgBouncer could not be started, configured or checked.",
  "pooler.follows-alone": "guacamole is not responding, so the supervisor points PgBouncer at {primary}.",
  "pooler.pause-expired": "PgBouncer was paused for too long, and is resumed.",
  "pooler.(port-closed|readers-only)": "PgBouncer on this host accepts no clients for the primary.",
  "pooler.clients-ended": "{count} clients of PgBouncer were disconnected.",
  "pooler.budget-used-up": "{waiting} clients of PgBouncer are waiting for a server connection.",
  "pooler.held-up": "Open transactions keep PgBouncer from pausing: {by}.",
  "founding.(needs-a-person|not-let-in|failed|.*revoked)":
    "The automatic setup of the cluster needs attention.",
  "kubernetes.(.*not-.*|spec-notices)": "A Kubernetes Service or the chart's settings need attention.",
  "kubernetes.sessions-ended":
    "This former primary has ended {ended} sessions, which may have come through the Service {service}.",
  "loop.awaits-postgres": "The background task '{loop}' waits until PostgreSQL accepts its sessions.",
  "loop.failed": "The background task '{loop}' failed, and is retried.",
  "loop.recovered": "The background task '{loop}' works again.",
  "(not-removed|not-trimmed|(spare|file)-left|retention.failed)":
    "Files that are no longer needed could not be removed.",
  "not-(kept|noted|synced|written|linked)": "guacamole could not save one of its own records.",
  "(unknown|unreadable|unasked|unseen|not-(asked|read|watched|checked|measured|verified))":
    "A routine check could not be made.",
  "(failed|invalid|malformed|dropped|lost|record-left|problem|not-.*)":
    "A step of guacamole's own work failed.",
}).map(([pattern, sentence]) => ({ pattern: new RegExp(`${pattern}$`), sentence }));

/**
 * Returns the sentence for a log line. Returns undefined for a routine step, for which the event's name says
 * enough.
 */
export function sentenceOf(event: string, fields: LogFields): string | undefined {
  const ownSentence = fields["text"] ?? fields["warning"] ?? fields["remark"];
  if (typeof ownSentence === "string") return ownSentence;
  const sentence = SENTENCES.find(({ pattern }) => pattern.test(event))?.sentence;
  return sentence?.replace(/\{(\w+)\}/g, (_, name: string) => String(fields[name] ?? "unknown"));
}
