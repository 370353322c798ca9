import { networkInterfaces } from "node:os";
import { parseJson } from "../../base/nesting.ts";
import type { ReplicationFacts } from "../../cluster/adopt/replication-facts.ts";
import { ask } from "../../postgres/adopt/existing-server.ts";
import { readPidFile } from "../postmaster.ts";

/**
 * A WAL receiver's name is `application_name` of its connection string, else `cluster_name`, else `walreceiver`. The role `postgres` may
 * have a `synchronous_commit` of its own, which hides the server's in `pg_settings`.
 */
const QUERY = `
  SELECT json_build_object(
    'synchronousStandbyNames', current_setting('synchronous_standby_names'),
    'synchronousCommit', (SELECT CASE WHEN source IN ('global', 'database', 'user', 'database user')
        THEN coalesce((SELECT lower(setting) FROM pg_file_settings
          WHERE lower(name) = 'synchronous_commit' ORDER BY seqno DESC LIMIT 1), 'on')
        ELSE setting END
      FROM pg_settings WHERE name = 'synchronous_commit'),
    'delayMs', (SELECT setting::int FROM pg_settings WHERE name = 'recovery_min_apply_delay'),
    'port', current_setting('port')::int,
    'receiver', (SELECT json_build_object('host', sender_host, 'port', sender_port, 'name', coalesce(
        substring(conninfo FROM '(?:^| )application_name=([^ ]+)'),
        nullif(current_setting('cluster_name'), ''), 'walreceiver'))
      FROM pg_stat_wal_receiver WHERE sender_host IS NOT NULL),
    'senders', (SELECT coalesce(json_agg(json_build_object('name', r.application_name, 'address', host(r.client_addr),
        'isStandby', r.replay_lsn IS NOT NULL AND NOT EXISTS (
          SELECT FROM pg_replication_slots WHERE active_pid = r.pid AND slot_type = 'logical'),
        'isSynchronous', r.sync_priority > 0) ORDER BY r.application_name), '[]')
      FROM pg_stat_replication AS r))::jsonb`;

/** Null: no server runs in the directory, or it lets nobody in; `HostFacts.server` says which. */
export async function readReplicationFacts(
  binDirectory: string,
  dataDirectory: string,
): Promise<ReplicationFacts | null> {
  const socket = readPidFile(dataDirectory)?.socket ?? null;
  const read = socket === null ? null : await ask(binDirectory, socket, [QUERY]);
  if (read?.ok !== true) return null;
  const addresses = Object.values(networkInterfaces()).flatMap((all = []) => all.map((each) => each.address));
  // The server's own answer to our own query: its form is known.
  const facts = parseJson(read.value.lines[0] ?? "") as Omit<ReplicationFacts, "addresses">;
  return { ...facts, addresses: addresses.sort() };
}
