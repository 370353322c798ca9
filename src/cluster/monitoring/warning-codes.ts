/**
 * The table of all warnings and alerts, by code. The API's schema, the metrics, the alert rules,
 * notifications and the page of remedies are generated from it, so a new code needs only one entry.
 */

/**
 * `critical` means that data or service is at risk now, so somebody should be woken. A `warning` can wait
 * until the morning. An `info` reports a state that may be intended.
 */
export const SEVERITIES = ["critical", "warning", "info"] as const;
export type Severity = (typeof SEVERITIES)[number];

export interface ProblemDefinition {
  readonly severity: Severity;
  readonly meaning: string;
  /**
   * The general remedy. The hint in `guacamole status` adds the specific names. Commands are written between
   * backquotes.
   */
  readonly remedy: string;
}

const withSeverity =
  (severity: Severity) =>
  (meaning: string, remedy: string): ProblemDefinition => ({ severity, meaning, remedy });
const critical = withSeverity("critical");
const warning = withSeverity("warning");
const info = withSeverity("info");

const POSTGRES_LOG_TEXT = "PostgreSQL's log (`$PGDATA.guacamole/postgresql.log`)";

/** The warnings of `guacamole status`, the API and the console. Each is also an alert and a notification. */
export const WARNINGS = {
  "not-writable": critical(
    "The cluster accepts no writes, or its commits are blocked.",
    "`guacamole explain` says what blocks the failover or the commits, and names the command that fixes it.",
  ),
  "member-unreachable": warning(
    "A member cannot be reached. It may be down, or only cut off from the Raft leader.",
    "`guacamole status` quotes why the last connection failed. If a certificate is refused, compare the clocks. Otherwise start its host, or see `journalctl -u guacamole` there. If guacamole runs there, check the network: `guacamole member hosts` shows which hosts reach each other. If the host is permanently lost, run `guacamole member replace NAME`.",
  ),
  "no-failover": warning(
    "If the primary, or the only voter of a pair, failed now, writes would not resume automatically.",
    "`guacamole explain --lost PRIMARY` says why: a member that is down, a standby that may not take over, or a pause (`guacamole resume`).",
  ),
  "majority-lost": critical(
    "The cluster has lost its quorum: too few members can reach each other. Failover and configuration changes are impossible.",
    "`guacamole status` quotes why the last connections failed. If a certificate is refused, compare the clocks. Otherwise start guacamole on the other hosts, or fix the network partition. If most hosts are permanently lost, see `guacamole recover force-new-group --help`.",
  ),
  "former-member-runs": critical(
    "A member of the cluster that this one was recovered from is still running. Two primaries may accept writes (split brain).",
    "`guacamole status` says why it has not stopped. If this is the cluster to keep, run `guacamole recover confirm CLUSTER`. Members that keep running, such as those of another recovery, must be stopped on their hosts.",
  ),
  "disk-full": critical(
    "A disk is full, or about to be.",
    "Enlarge it or free up space; `guacamole status` names the disk and its largest contents. Never delete files in `pg_wal`. If PostgreSQL has stopped, it restarts automatically.",
  ),
  "wal-vanished": critical(
    "Files were deleted from the running primary's `pg_wal`, and its repair has not finished. It may not start again until then.",
    "Keep the primary running. If the warning stays, no checkpoint succeeds, as when a prepared transaction was in the deleted WAL: copy the data out with `pg_dumpall`.",
  ),
  "site-not-streaming": warning(
    "The standby cluster receives no WAL, or is unreachable. If the primary cluster were lost, all commits since then would be lost with it. The warning also shows while the linked site runs too old a release.",
    "`guacamole site show` on both sites gives the cause. If the primary cluster is lost, `guacamole site promote` on the standby cluster shows the possible data loss.",
  ),
  "site-unready": warning(
    "The standby cluster has failed its readiness test for taking over. It lacks a working archive of its own, backups, a key, poolers, certificates or sufficient limits.",
    "`guacamole site show` on either site lists what is missing, and the fix. The test is repeated automatically. This warning never blocks `guacamole site promote`.",
  ),
  "unlinked-site-writes": critical(
    "A site that was unlinked from this one also accepts writes (split brain). Their data is diverging.",
    "If that is a mistake, move the clients to one site, save the data that exists only on the other, and stop the other's hosts. If the two are meant to be independent, run `guacamole confirm unlinked-site`.",
  ),
  "source-uncompared": warning(
    "This standby cluster has no permission to read its source's WAL files. If the source were restored from a snapshot, that could go unnoticed and leave incorrect data here.",
    "On the source, run the `GRANT` that `guacamole status` prints, and allow the login to connect to the database `postgres`. Replication continues in the meantime.",
  ),
  "service-astray": critical(
    "The Kubernetes Service for the primary may not point to the primary, so applications may be unable to reach it. Commits are safe.",
    "`guacamole status` shows the response of the Kubernetes API. The leader updates the Service as soon as it can. Until then, connect with the string from `guacamole dsn`.",
  ),
  "kubernetes-not-kept": warning(
    "A Service would not be updated at the next change, or the cluster does not match the Helm chart.",
    "`guacamole status` gives the cause: the Kubernetes API is unavailable, a permission is missing, the chart's spec is refused, or a pod has the volume of a removed member.",
  ),
  "disk-low": warning(
    "A disk is low on space.",
    "Enlarge it or free up space; `guacamole status` names the disk and its largest contents. If WAL takes the space, check `guacamole slot list` and the archive.",
  ),
  "backup-key-missing": warning(
    "Backups are scheduled, but do not include the cluster state. If all hosts were lost, so would be the spec, the tokens and the CA.",
    "Run `guacamole backup key create FILE`, and store that file separately from the hosts and the backups. If you already have a key, add its public key to `backups.publicKeys` of the spec. Then run `guacamole backup create`.",
  ),
  "commits-unguarded": warning(
    "A role or database lowers synchronous_commit, so a failover may lose its commits.",
    "Run `ALTER ROLE … RESET synchronous_commit`, or the same for the database. Open sessions keep the old value until they reconnect.",
  ),
  "cancels-unheld": warning(
    "A server runs without guacamole's module that holds cancel requests. A query timeout can then make a commit report success before a standby has it, and a failover can lose that commit.",
    "`guacamole status` says why. `guacamole restart --pending-only` loads the module into servers that were started without it. If it cannot be loaded, fix the cause, check it with `guacamole doctor` on that host, and run `guacamole member restart NAME`. `guacamole topology set --hold-cancels no` accepts the risk.",
  ),
  "read-only-by-default": warning(
    "default_transaction_read_only is on, and writes are refused.",
    "`guacamole status` says where it is set, and how to reset it. If it is intended, add it to the spec with `guacamole database set`.",
  ),
  "name-unresolved": warning(
    "A member cannot resolve another member's host name. It uses the address that the name last had, if it knows one.",
    "Fix DNS on that host, or add the names to `/etc/hosts`.",
  ),
  "primary-unreachable": warning(
    "A standby receives no WAL: it cannot connect to PostgreSQL on the primary or the standby leader, or its WAL receiver fails.",
    "`guacamole status` shows the error, which is often caused by a firewall, an address or a certificate. The standby keeps retrying.",
  ),
  wraparound: critical(
    "Transaction IDs are running out, and PostgreSQL stops writes to prevent a wraparound. A failover does not help.",
    "End the transaction or drop the slot that `guacamole status` names, and run `VACUUM` in that database.",
  ),
  "vacuum-held-back": warning(
    "An old transaction or a replication slot has kept VACUUM from removing dead rows for an hour. Tables and indexes are bloating.",
    "`guacamole status` names the session, prepared transaction, slot or standby, its member, and the statement that ends it.",
  ),
  "standby-name-shared": warning(
    "Two servers receive WAL under one standby's name, so commits do not wait for that standby.",
    "If a host was copied, stop guacamole and PostgreSQL on the copy. Give any other program another `application_name`.",
  ),
  "declared-otherwise": warning(
    "Roles, databases, publications, subscriptions or slots differ from their desired state in the spec.",
    "`guacamole role list` and `guacamole database list` show which ones differ and why, as do the lists of publications, subscriptions and slots.",
  ),
  "access-returned": warning(
    "Somebody took access from a managed role with SQL, and guacamole has reverted that. An old password may work again.",
    "Take the access away with the command that `guacamole status` names, such as `guacamole role password ROLE`. If the role is to keep it, run `guacamole confirm returned-access`.",
  ),
  "publication-stops-writes": warning(
    "PostgreSQL refuses each `UPDATE` or `DELETE` of a published table, because its replica identity does not suit the publication.",
    "`guacamole status` names the tables, with the `ALTER TABLE … REPLICA IDENTITY` for each. Alternatively, stop publishing updates and deletes.",
  ),
  "publisher-keeps-slot": warning(
    "A subscription was dropped while its publisher was unreachable. Its slot may still retain WAL there and fill the disk.",
    "guacamole drops the slot when the publisher is back, if it can prove that it is the same slot. Otherwise `guacamole status` prints the statement to run. If that server is permanently gone, run `guacamole confirm left-slots`.",
  ),
  "subscriptions-paused": warning(
    "A restore has paused subscriptions. Their publishers retain WAL in the meantime.",
    "Resynchronize their tables, or continue without the missing changes: `guacamole subscription resume DATABASE NAME`.",
  ),
  "subscription-stalled": warning(
    "A subscription is making no progress. Its publisher retains WAL in the meantime.",
    `\`guacamole subscription list\` shows its state, and the error is in ${POSTGRES_LOG_TEXT} on the primary.`,
  ),
  "subscription-unmet": warning(
    "A subscription differs from its desired state in the spec.",
    "`guacamole subscription list` says what is missing.",
  ),
  "subscription-lends-superuser": warning(
    "A subscription may run code on an ordinary role's table as the superuser, which lets that role run programs on the host.",
    "Remove the code from the tables that the warning names, or review it and make a superuser the owner of the tables and their functions. From PostgreSQL 16, a managed subscription runs unprivileged if no privileged role owns any of its tables. For published tables, subscribe with hosts and a role that is not a superuser.",
  ),
  "passwords-overlap": info(
    "After a rotation, the previous password of a role still works.",
    "Give all clients the new password. `guacamole role overlap --help` explains how to end or extend the overlap.",
  ),
  "rule-misses-login": warning(
    "A `pg_hba.conf` rule names a role whose password is rotated, so the rule does not match the role's new login.",
    "Use `guacamole hba change` to replace `app` with `+app` in the rules that `guacamole status` names.",
  ),
  "role-certificate-ended": warning(
    "The cluster's CA was replaced, and a role has no certificate from the new CA.",
    "Run `guacamole role certificate issue ROLE`. If nothing needs the certificate, run `guacamole role certificate revoke ROLE --all`.",
  ),
  "clone-failing": warning(
    "A member's clone or rewind has failed twice from the same source, or a completed clone is being replaced by another.",
    "`guacamole status` shows the cause. After a checksum failure on the primary, switch over to a healthy standby. `guacamole member reinit NAME` retries immediately.",
  ),
  "start-refused": critical(
    "PostgreSQL does not start on a member.",
    "`guacamole status` shows PostgreSQL's error. Fix the cause, such as a missing directory or a full disk, and PostgreSQL starts automatically. `guacamole config set` changes a parameter without a running server. If the server runs with its old parameters, run `guacamole restart --pending-only` afterwards.",
  ),
  "config-rejected": warning(
    "PostgreSQL rejects the `postgresql.conf` in a member's data directory, or a file that it includes. The last accepted version is used instead, if there is one.",
    "Correct the line that `guacamole status` names. PostgreSQL then reads the file automatically.",
  ),
  "rules-not-in-force": warning(
    "A member's PostgreSQL or pooler does not have the cluster's `pg_hba.conf` rules, or they could not be checked there. It may admit clients that the rules refuse, or refuse clients that they admit.",
    "`guacamole hba show` says which rules the member has, and why. Correct a rejected rule, or install a PostgreSQL that supports it and run `guacamole member restart NAME`. A client that a standby refuses does not try the next host of its connection string, so `guacamole member stop NAME` helps until then. A check that could not run is retried automatically.",
  ),
  "purge-deletes-data": warning(
    "A cluster in `/etc/postgresql` points to a member's data, WAL or a tablespace, and guacamole has no permission to change its files. `apt purge` or `pg_dropcluster` would delete the data.",
    "On that host, run the command that `guacamole status` prints. PostgreSQL keeps running.",
  ),
  "outside-preferred-zone": info(
    "The primary is not in its preferred zone.",
    "`guacamole status` says whether the failback is automatic, and what it is waiting for. `guacamole switchover --preferred-zone` moves the primary now.",
  ),
  "return-would-lose": warning(
    "The primary does not fail back to its preferred zone, because a switchover might empty unlogged tables or lose slots.",
    "`guacamole status` names them. `guacamole switchover --preferred-zone` switches over anyway, and `guacamole topology set --return-after never` keeps the primary where it is.",
  ),
  "preferred-zone-empty": warning(
    "No member of the preferred zone can become primary.",
    "Assign a member to it with `guacamole member set NAME --zone ZONE`, or choose another zone with `guacamole topology set --preferred-zone ZONE`.",
  ),
  "window-missed": warning(
    "A maintenance window has passed, and a restart is still pending.",
    "`guacamole status` says why. The next window tries again; `guacamole restart --pending-only` restarts now.",
  ),
  "superuser-locked-out": warning(
    "guacamole cannot log in as superuser. Failover works; changes to managed roles and break-glass access do not.",
    "Run the statement that `guacamole status` prints, as another superuser on the primary. If there is none, use single-user mode: see 'Repair the superuser' in docs/guide/troubleshooting.md.",
  ),
  "sessions-refused": critical(
    "PostgreSQL is running on a member, but refuses new sessions.",
    `Fix the cause shown in \`guacamole status\` and ${POSTGRES_LOG_TEXT}, then run \`guacamole member restart NAME\`.`,
  ),
  "server-full": critical(
    "PostgreSQL on a member has run out of connections, processes or memory. A failover would not help.",
    "Terminate unneeded sessions (`pg_stat_activity`), or raise the limit with `guacamole config set NAME=VALUE --restart`. For `max_connections` that needs no session, so it also works if superusers hold all connections. For another limit it may leave out the full server, and then names the `guacamole member restart` that is left to run. `guacamole status` says whether poolers hold the connections; if not, a connection pooler may help.",
  ),
  "connections-low": warning(
    "The primary has fewer connections left than its members may need.",
    "Terminate unneeded sessions (`pg_stat_activity`), or raise `max_connections` with `guacamole config set`. `guacamole status` says whether poolers hold the connections; if not, a connection pooler may help.",
  ),
  "wal-senders-low": warning(
    "Other consumers leave too few WAL senders for the standbys and a clone. The newest consumer is disconnected when a member finds no free sender.",
    "Stop unneeded consumers (`pg_stat_replication`), or raise `max_wal_senders` with `guacamole config set`.",
  ),
  "catalog-locked": warning(
    "Logins on the primary wait for a lock on a catalog. The server works, and is not replaced.",
    "Wait for the `VACUUM FULL`, `REINDEX` or transaction to finish, or terminate the process that `guacamole status` names.",
  ),
  "commits-lost": critical(
    "A `DEALLOCATE` of PHP's PDO, Perl's DBD::Pg or Rails has failed under transaction pooling. If it was in a transaction, that was rolled back and reported as committed, which is data loss.",
    "`guacamole status` names the role and the time. Move the role to session pooling with the command shown there, or turn off the driver's prepared statements. Check the application's writes from that time, then run `guacamole confirm lost-commits`.",
  ),
  "pooler-budget-used": warning(
    "Clients are waiting because the poolers have used up their connection budget. Transactions queue, and a new session waits up to two minutes for another to end.",
    "`guacamole pooler show` shows the budget and the pools. Raise `max_connections` with `guacamole config set`, lower the reserve with `guacamole pooler set --reserve`, or have applications keep fewer sessions.",
  ),
  "pooler-failing": warning(
    "A host's pooler is not running, fails queries, has closed its port because of such failures, or has not applied its settings. PostgreSQL is not affected.",
    "`guacamole pooler show` shows the cause. On that host, `guacamole doctor` checks the program and the port, and PgBouncer's log is `$PGDATA.guacamole/pooler.log`. guacamole retries automatically.",
  ),
  "pooler-mode-unchosen": warning(
    "No pool mode has been chosen, so the poolers keep the transaction pooling of an earlier release. PHP, Perl and Rails can then report transactions as committed that were rolled back.",
    "`guacamole pooler set --mode session` works with every driver, but a switchover then ends the sessions. `guacamole status` lists what transaction pooling breaks, with the workarounds. If your applications are compatible, choose `--mode transaction`, for all roles or with `--role` for one.",
  ),
  "pooler-host-refused": warning(
    "The `pg_hba.conf` rules do not admit a pooler's own host, so PostgreSQL refuses the logins that come through that pooler.",
    "`guacamole status` prints a command that admits the poolers, without admitting anyone who lacks a trusted certificate.",
  ),
  "pooler-role-refused": warning(
    "A pooler refuses a role that has clients or tries to log in, or has disconnected its clients after a password change.",
    "`guacamole status` shows the reason. If the role was locked on purpose, stop the clients that still try it. The warning clears when the role logs in again, or ten minutes after its last attempt.",
  ),
  "pooler-servers-unverified": warning(
    "Poolers cannot verify a PostgreSQL server that presents your own certificate. Anyone who can redirect the traffic between the hosts can read it.",
    "`guacamole status` says what each host lacks: the root CA after the certificates in `certificate-file`, or the host of `postgres.advertise` among the certificate's names.",
  ),
  "pooler-rule-unenforced": info(
    "A pooler cannot enforce a `pg_hba.conf` rule, so it refuses clients that PostgreSQL would admit.",
    "`guacamole hba show` shows how the pooler treats each such rule. Let those clients connect to PostgreSQL's own port, or give them a rule with names, a CIDR range and `scram-sha-256`.",
  ),
  "database-unusable": warning(
    "A database is unusable on a host that lacks a locale or an extension's library.",
    "Install it there, and run `guacamole member restart NAME`. Until then that member takes over only if no other one can, or if you name it. After an update of an extension's package on all hosts, run `ALTER EXTENSION … UPDATE`.",
  ),
  "pages-damaged": critical(
    "PostgreSQL on a member has read a page with a wrong checksum. Queries that need the page fail there. That member is the last choice for a new primary.",
    "Check the disk of that host, and replace its data with `guacamole member reinit NAME`. For the primary, switch over first. If you have repaired or dropped the damaged table or index, run `guacamole confirm damaged-pages`.",
  ),
  "collation-differs": warning(
    "A host's collation differs from the one that the indexes were built with, so they may return wrong results there.",
    "Give all hosts the same C library and ICU. If that is a new version, run `REINDEX DATABASE` on the primary, and then the statement that `guacamole status` prints.",
  ),
  "checksums-differ": info(
    "Only some members have data checksums. If the primary has them, a member without them needs a clone instead of a rewind, and also in a major version upgrade.",
    "Run `guacamole member stop NAME`, `pg_checksums --enable` on its data directory, and `guacamole member start NAME`. For the primary, switch over first.",
  ),
  "replay-paused": warning(
    "WAL replay is paused on a standby, so it serves stale data.",
    "Run `SELECT pg_wal_replay_resume()` there, or `guacamole member restart NAME`. If a limit such as `max_connections` is too low, only the restart helps. guacamole does it, one standby at a time, except on a delayed standby, in maintenance, while failover is paused, or if commits would wait.",
  ),
  "replay-held-up": warning(
    "A query is blocking WAL replay on a standby, which receives no WAL in the meantime.",
    "Cancel that query (`pg_stat_activity` there), or lower `max_standby_streaming_delay`.",
  ),
  "replay-stuck": warning(
    "A standby has replayed none of its WAL for 15 seconds, and neither a pause nor a query that PostgreSQL can cancel is the cause; or its next WAL record is damaged. It is of no use in a failover.",
    "A standby with damaged WAL is cloned again automatically, unless its replay is paused. Otherwise terminate its sessions that wait for `ClientWrite`, or check its data disk and its startup process; `guacamole member restart NAME` restarts replay.",
  ),
  "replay-slow": warning(
    "A standby has so much WAL left to replay that a failover would wait for more than five seconds. No commit is at risk.",
    "`guacamole status` shows the amount and the measured rate. Reduce the write load, or give that standby a faster disk, more memory or fewer queries. `guacamole explain` estimates the downtime of a failover.",
  ),
  "slot-unused": warning(
    "A member retains WAL for an inactive replication slot.",
    "Start its consumer, or drop the slot with the statement that `guacamole status` prints. If the slot must survive a failover, let guacamole manage it with `guacamole slot add`.",
  ),
  "slot-lost": warning(
    "PostgreSQL has removed WAL that a slot needed, or a managed logical slot is gone. Its consumer cannot continue.",
    "Replace the slot with the commands that `guacamole status` prints, and reinitialize the consumer. A higher `max_slot_wal_keep_size` allows longer outages. If nothing needs the slot: `guacamole slot remove NAME`.",
  ),
  "slot-not-copied": warning(
    "On a linked site, a standby or the other site has no complete copy of a logical slot. Its consumer could not continue there.",
    "Let the consumer keep reading; the copy is then complete within a minute. `guacamole slot list` shows each copy.",
  ),
  "slot-behind": warning(
    "A managed slot retains more than 1 GB of WAL, or is missing on a member.",
    "Start its consumer; `guacamole slot list` shows each slot. If nothing needs the slot, run `guacamole slot remove NAME`.",
  ),
  "member-far-behind": warning(
    "A member needs more than half of the WAL that another member can retain for it, or is stopped and more than 1 GB behind. Beyond the limit it needs the archive or a clone.",
    "Start the member, or let it catch up. More free space on the disk with `pg_wal` raises the limit.",
  ),
  "member-stopped": info(
    "An operator has stopped a member, so the cluster tolerates one failure fewer.",
    "Bring it back with `guacamole member start NAME` or `guacamole maintenance off NAME`.",
  ),
  "archive-failing": critical(
    "WAL archiving is failing, or has archived none of the waiting files for two minutes. WAL fills the disk, and the latest commits cannot be restored from a backup.",
    `${POSTGRES_LOG_TEXT} on the primary says why; \`guacamole config show archive_command\` shows the command.`,
  ),
  "archive-behind": warning(
    "WAL archiving works, but a file has waited for over five minutes, and the backlog is not about to clear. The RPO of the archive grows, and WAL fills the disk.",
    "Check the speed of the archive's storage, or slow down bulk loads. With pgBackRest, set `archive-async=y` and `compress-type=lz4`, and raise `process-max`.",
  ),
  "protection-ended": warning(
    "A change has turned off archiving, `restore_command`, a schedule, the retention or the backup keys, and nobody has confirmed it.",
    "`guacamole spec history` shows the change. Set the values again, or run `guacamole confirm SUBJECT` with the subject that `guacamole status` names.",
  ),
  "tokens-recovered": warning(
    "`recover from-backup` has restored API tokens, which work even if they were revoked after the backup.",
    "`guacamole status` lists these tokens. Revoke those that should not work, and run `guacamole confirm recovered-tokens`.",
  ),
  "retention-paused": warning(
    "Retention has been suspended since `recover from-backup`, so the backup and WAL storage is filling up.",
    "If the data is correct and no other cluster uses that storage, run `guacamole confirm recovered-retention`.",
  ),
  "archive-missing": warning(
    "A retention window or a restore test schedule is set, but WAL is not archived or cannot be fetched. Point-in-time recovery (PITR) is impossible.",
    "Set up WAL archiving, or turn both off with `guacamole backup set --keep off --rehearse off`.",
  ),
  "stanza-unusable": warning(
    "pgBackRest's stanza cannot be read, created or upgraded on a host, or belongs to another cluster. As the primary, that host might be unable to archive WAL.",
    "`guacamole status` shows pgBackRest's error. Mount the repository, fix pgBackRest's configuration, or name another stanza. guacamole retries automatically.",
  ),
  "archive-differs": critical(
    "The archive contains different WAL under the file names that this cluster writes, or refuses a timeline history file as if it did. A restore would go wrong at that point.",
    "If the archive belongs to this cluster alone, move the files that `guacamole status` names out of it. Otherwise give this cluster an archive of its own.",
  ),
  "backup-failed": warning(
    "The last backup failed. It is retried at increasing intervals.",
    "`guacamole backup show` gives the reason, often a destination that is full or not mounted. Fix the cause, and run `guacamole backup create`.",
  ),
  "backup-outdated": warning(
    "No backup has been taken since this site took over or PostgreSQL's major version changed. Earlier backups cannot be recovered to the present.",
    "A full backup starts automatically, and clears the warning. If `guacamole operation list` shows none, run `guacamole backup create`.",
  ),
  "backup-pages-damaged": warning(
    "pgBackRest has found pages with wrong checksums in the primary's data, and the newest backup has them too.",
    "The backup's operation names the files. Repair them, or switch over to a healthy standby and run `guacamole member reinit` for the damaged member. Then run `guacamole backup create`.",
  ),
  "backup-overdue": critical(
    "A scheduled backup is overdue by about an hour or more, and none has succeeded since it was due.",
    "`guacamole backup show` shows the last failure. If there is none, the cluster has no primary or a backup is hanging; see `guacamole operation list`.",
  ),
  "rehearsal-failed": critical(
    "The last restore test failed, so the backups may be unusable.",
    "`guacamole backup show` names the file or the check. If the backup or its WAL is damaged, run `guacamole backup create`. A successful `guacamole backup rehearse` then clears the warning.",
  ),
  "rehearsal-overdue": warning(
    "A scheduled restore test is overdue by about an hour or more, and none has succeeded since it was due.",
    "`guacamole backup show` shows the last failure, and `guacamole backup rehearse` runs one now. It needs a backup and a primary.",
  ),
  "archive-unreadable": warning(
    "restore_command does not return WAL that a backup needs.",
    "A member that has the file archives it again; `guacamole status` says if a damaged one has to be moved away first. Otherwise try `restore_command` with that file, as PostgreSQL's system user. If the file is lost, run `guacamole backup create`. The warning stays until the older backups, which need the file, are removed.",
  ),
  "expiry-failed": warning(
    "Old backups or WAL could not be removed, or wal-dir is not the archive. The storage is filling up.",
    "`guacamole status` names the host and the cause. Fix the cause, and run `guacamole backup expire`.",
  ),
  "expiry-held": warning(
    "Old backups or WAL have been held beyond the retention for six hours. The storage is filling up.",
    "`guacamole backup expire --dry-run` shows what holds them, and the fix.",
  ),
  "wal-dir-unset": warning(
    "A retention policy is set, but no host knows the archive's directory, so old WAL is never removed.",
    "Archive with `guacamole backup set --archive-dir`. Or set `wal-dir` under `[backup]` of `guacamole.toml` on each host, and restart guacamole there.",
  ),
  "restored-by-hand": warning(
    "A member's data directory was replaced manually, or its WAL was reset. PostgreSQL runs read-only on that data, if it can.",
    "`guacamole member reinit NAME` discards that data. `guacamole restore adopt NAME` switches the cluster to it, which loses everything written since.",
  ),
  "lost-commits-kept": critical(
    "A failover may have lost acknowledged commits, and a member has them. Its data is kept read-only, and it acknowledges no commits meanwhile.",
    "Copy the missing rows from that member, then run `guacamole member reinit NAME`. `guacamole restore adopt NAME` instead switches the cluster to its data, which loses everything written since the failover.",
  ),
  "delayed-data-kept": warning(
    "A delayed standby cannot follow the primary any more, and keeps its older data.",
    "Read what you need from it, then run `guacamole member reinit NAME`.",
  ),
  certificate: warning(
    "A certificate expires soon or cannot be used, or the hosts differ in the certificates that they present or trust.",
    "`guacamole status` names the host and the file; `guacamole certificates show` shows the dates.",
  ),
  "loop-failing": warning(
    "A member's background task keeps failing, so its work is not done. The member keeps running, and takes part in failovers.",
    "`guacamole status` names the task and its error. The task is retried automatically. If the error names no cause that you can fix, report it with a `guacamole support-bundle`.",
  ),
  "audit-syslog": warning(
    "The audit trail does not reach syslog.",
    "Start the syslog daemon, and sending resumes automatically. `guacamole audit` shows all changes.",
  ),
  "notifications-failing": warning(
    "The webhook or the on-event hook has accepted no notification for a minute. Notifications are queued in the meantime.",
    "`guacamole notify test` shows the receiver's response to each host. Sending resumes automatically.",
  ),
  "postgres-untested": info(
    "A member runs a major version of PostgreSQL that this release was not tested with.",
    "Upgrade guacamole, or test a failover before you rely on it: `guacamole switchover`.",
  ),
  "postgres-updated": info(
    "A server runs another minor version of PostgreSQL than its host has installed.",
    "Once every host has the package, run `guacamole restart`.",
  ),
  "releases-differ": info(
    "Members or their supervisors run different releases of guacamole.",
    "Finish the upgrade on all hosts: `guacamole upgrade show` lists each.",
  ),
  "host-file-ignored": warning(
    "A setting in a host's `guacamole.toml` is not in effect, and no pending restart would apply it.",
    "`guacamole status` names the setting and what blocks it. PostgreSQL keeps running with the previous value.",
  ),
  "path-in-data": warning(
    "A path of guacamole.toml is inside PostgreSQL's data directory. A clone or a restore would remove its files.",
    "Stop guacamole on that host, move the files elsewhere, change guacamole.toml, and start it again. PostgreSQL keeps running.",
  ),
  "authority-changing": info(
    "The cluster's certificate authority is being replaced.",
    "The replacement continues automatically while all members are running. `guacamole certificates show` names the member that it is waiting for.",
  ),
  "break-glass-open": warning(
    "Somebody has emergency superuser access.",
    "`guacamole break-glass list` says who and why; `guacamole break-glass revoke ID` ends it.",
  ),
  "break-glass-waiting": warning(
    "A request for emergency access is waiting for approval.",
    "`guacamole break-glass list` says who and why; `guacamole break-glass approve ID` grants it.",
  ),
} as const satisfies Readonly<Record<string, ProblemDefinition>>;

/**
 * The alerts that only Prometheus can raise, because they need its history, its thresholds, or a view from
 * outside the cluster.
 */
const ALERTS = {
  "no-member-answers": critical(
    "Prometheus reaches no member of the cluster, so no other alert can fire. PostgreSQL may still work.",
    "Check the hosts, and `systemctl status guacamole` on each. If they are running, Prometheus' targets page shows the error: often a revoked token, or a CA that was replaced (`guacamole certificates ca`).",
  ),
  "not-scraped": warning(
    "Prometheus cannot scrape a target, and no member reports it as down.",
    "Prometheus' targets page shows the error. Scraping needs a token (`guacamole token create prometheus --scope health`) and the cluster's CA (`guacamole certificates ca`). Delete removed members from the targets.",
  ),
  failover: critical(
    "The primary failed within the last 15 minutes, and a failover started.",
    "`guacamole history list` shows the cause, the downtime and any data loss. `guacamole status` shows whether the former primary is back.",
  ),
  "standby-down": warning(
    "A member answers, but its PostgreSQL is not streaming.",
    "`guacamole status` says what it is waiting for. `guacamole member restart NAME` restarts it; `guacamole member reinit NAME` clones it again.",
  ),
  "standby-behind": warning(
    "A standby's replay is lagging. Its readers see stale data, and a failover to it takes longer.",
    "Check for long queries on it (`pg_stat_activity`), and check its disk and network. `guacamole status` shows the lag in bytes.",
  ),
  "backup-old": warning(
    "The newest backup that a host sees is too old, or there is none.",
    "`guacamole backup list` shows the last error, and `guacamole backup create` takes a backup. Check the schedule (`guacamole backup show`), and that the storage is mounted.",
  ),
} as const satisfies Readonly<Record<string, ProblemDefinition>>;

export const PROBLEM_DEFINITIONS = { ...WARNINGS, ...ALERTS } as const;

export type WarningOrAlertCode = keyof typeof PROBLEM_DEFINITIONS;
export type WarningCode = keyof typeof WARNINGS;

export const WARNING_CODES = Object.keys(WARNINGS) as readonly WarningCode[];

/** The path at which each member serves the remedies of its own release. It needs no token. */
export const REMEDIES_PATH = "/remedies";

/** Returns the URL of the remedy for a code. @param apiAddress the host:port of a member's API. */
export function remedyLink(apiAddress: string, code: string): string {
  return `https://${apiAddress}${REMEDIES_PATH}#${code}`;
}
