/** What release 0.6.0 has added to the conversation: its kinds of request, their new fields, and its record files. */
import { closeSync, openSync, rmSync, writeSync } from "node:fs";
import { join } from "node:path";
import { REPLICATION_ROLE_STATEMENTS } from "../../../src/postgres/probe-query.ts";
import { WAIT_MS_MAX } from "../limits.ts";
import { has, IS_PRIMARY, LOOK, poolerSettingsOf, reaches, timeline, toolOf } from "./chapters.ts";
import { type Conversation, CLUSTER_ID as clusterId, lsnOf, reign, STOP } from "./conversation.ts";
import { at } from "./plain-json.ts";
import { runAsOwner, type SpokenHost } from "./spoken-host.ts";

const addresses = ["127.0.0.1"];

export async function converseAsOf060(talk: Conversation): Promise<void> {
  const [primary, standby] = [await talk.addHost("m5"), await talk.addHost("m6")];
  const archive = join(primary.home, "archive");
  runAsOwner("mkdir", archive);
  const parameters = { archive_mode: "on", archive_command: `guacamole wal archive %p ${archive}` };
  const options = { encoding: "UTF8", locale: "C", parameters: { work_mem: "6MB" } };
  const configuration = talk.configuration(primary, 1, null, { parameters });
  await primary.ask({ kind: "initdb", clusterId, options });
  const system = at(await primary.ask(LOOK), "look.dataDirectory.systemIdentifier");
  await primary.ask({ kind: "try-archive", directory: archive, system, marks: true });
  await primary.ask(configuration);
  await primary.ask({ kind: "start", epoch: 1 });
  await primary.untilSql("SELECT pg_is_in_recovery()");
  await primary.ask({ ...configuration, reloads: true, promotes: { needsLease: false } });
  await primary.untilSql(`${IS_PRIMARY} AND current_setting('work_mem') = '6MB'`);
  primary.sql(REPLICATION_ROLE_STATEMENTS.join("; "));

  await aboutVanishedHistory(primary);
  await aboutSessionsAndCache(primary);
  await aboutPooler(talk, primary);
  await aboutTemporaryCopy(talk, primary, archive);
  await aboutDamagedWal(talk, standby, primary);
  await primary.ask({ kind: "trim-wal", beforeLsn: null, mostBytes: 1_024 });
  await primary.ask({ kind: "trim-wal", beforeLsn: lsnOf(primary), mostBytes: 1_024 });
  await primary.ask({ ...STOP, whileAdvancing: true, awaitsConsumers: true });
  await primary.ask({ kind: "erase-secrets", fromFiles: ["app.licence"] });
}

async function aboutVanishedHistory(host: SpokenHost): Promise<void> {
  // The supervisor watches a timeline's files only from its first checkpoint on.
  host.sql("CHECKPOINT");
  await host.untilSql("SELECT archived_count > 0 FROM pg_stat_archiver");
  const ancestors = at(await host.ask(LOOK), "look.ancestors");
  rmSync(join(host.data, "pg_wal", "00000002.history"));
  await host.askUntil(LOOK, has("look.vanishedWal", "history"));
  await host.ask({ kind: "write-history", epoch: 1, timeline, ancestors });
  await host.askUntil(LOOK, has("look.vanishedWal", undefined));
}

async function aboutSessionsAndCache(host: SpokenHost): Promise<void> {
  // The session has ended by the time of the request, as it may have for a member.
  await host.ask({ kind: "disconnect-clients", pids: [Number(host.sql("SELECT pg_backend_pid()"))] });
  await host.ask({ kind: "end-stalled-logins" });
  const path = host.sql("SELECT pg_relation_filepath('pg_class')");
  await host.ask({ kind: "read-blocks", path, runs: [{ offset: 0, bytes: 8_192 }] });
  await host.ask({ kind: "find-cached", parts: [{ path, offset: 0, blockBytes: 8_192 }] });
}

async function aboutPooler(talk: Conversation, host: SpokenHost): Promise<void> {
  const plain = await poolerSettingsOf(talk, host);
  const server = { ...plain.primary, addresses };
  const servers = { primary: server, standby: server, servers: [server] };
  const settings = { ...plain, ...servers, marksFence: true, avoidsNames: true };
  await host.ask({ kind: "keep-pooler", others: "fail", settingsId: "1", settings, pause: null });
  await host.askUntil({ kind: "describe-pooler" }, (response) => at(response, "pooler.state") !== "starting");
  await host.ask({ kind: "end-pooler" });
}

/** A search finds a mistaken DELETE, and a copy is opened from just before it. */
async function aboutTemporaryCopy(talk: Conversation, host: SpokenHost, archive: string): Promise<void> {
  const tool = { ...toolOf(talk, host), walDirectory: archive };
  const restoreCommand = `guacamole wal fetch ${archive} %f %p`;
  const history = { timeline, ancestors: at(await host.ask(LOOK), "look.ancestors") };
  runAsOwner("mkdir", tool.directory);
  host.sql("CREATE TABLE items AS SELECT generate_series(1, 10) AS id");
  await host.ask({ kind: "make-backup", tool, member: host.name, type: "full", operationId: "op-backup" });
  const listed = await host.askUntil({ kind: "list-backups", tool }, has("backups.running", null));
  const backup = (field: string) => at(listed, `backups.backups.0.${field}`);
  host.sql("DELETE FROM items");
  const wal = host.sql("SELECT pg_walfile_name(pg_switch_wal() - 1)");
  await host.untilSql(`SELECT last_archived_wal >= '${wal}' FROM pg_stat_archiver`);

  const describe = { kind: "describe-look-back" };
  const times = { sinceMs: backup("endedAtMs"), untilMs: Number.MAX_SAFE_INTEGER };
  const search = { restoreCommand, history, oldestWal: backup("startWal"), ...times, minRows: 10 };
  await host.ask({ kind: "begin-look-back", operationId: "op-find", search });
  const searched = await host.askUntil(describe, reaches("report", "succeeded"));
  talk.scene("a search of the WAL that has succeeded", host);

  const copy = {
    target: { kind: "lsn", value: at(searched, "report.found.changes.0.toLsn") },
    source: { kind: "directory", value: join(tool.directory, `${backup("name")}`) },
    ...{ restoreCommand, history, bytes: backup("bytes"), forMs: WAIT_MS_MAX },
    ...{ database: "postgres", table: "items", addresses: [`127.0.0.1:${host.port}`] },
  };
  const place = { directory: join(host.home, "spare"), member: host.name };
  runAsOwner("mkdir", place.directory);
  await host.ask({ kind: "begin-look-back", operationId: "op-open", copy, place });
  await host.askUntil(describe, reaches("report", "open"));
  talk.scene("a temporary copy that is open", host);
  await host.ask({ kind: "close-look-back" });
}

/** A record that the standby has confirmed is overwritten before it is replayed. */
async function aboutDamagedWal(talk: Conversation, standby: SpokenHost, primary: SpokenHost): Promise<void> {
  await standby.ask({ kind: "clone", clusterId, ...reign(1), source: primary.upstream, replace: null });
  await talk.follow(standby, 1, primary);
  const fork = { timeline, lsn: lsnOf(primary) };
  const upstream = { ...primary.upstream, addresses };
  await standby.ask({ ...talk.configuration(standby, 1, primary, { upstream }), fork });
  await standby.untilSql(`SELECT pg_last_wal_replay_lsn() - '0/0' >= ${fork.lsn}`);
  standby.sql("SELECT pg_wal_replay_pause()");
  primary.sql("CREATE TABLE confirmed ()");
  const receivedLsn = lsnOf(primary);
  await standby.untilSql(
    `SELECT pg_get_wal_replay_pause_state() = 'paused' AND pg_last_wal_receive_lsn() - '0/0' >= ${receivedLsn}`,
  );
  const replayedLsn = Number(standby.sql("SELECT pg_last_wal_replay_lsn() - '0/0'"));
  const [name, offset] = primary
    .sql(`SELECT * FROM pg_walfile_name_offset('0/0'::pg_lsn + ${replayedLsn})`)
    .split("|");
  const segment = openSync(join(standby.data, "pg_wal", `${name}`), "r+");
  writeSync(segment, Buffer.alloc(64), 0, 64, Number(offset));
  closeSync(segment);
  const standsAt = { timeline, replayedLsn, receivedLsn };
  await standby.askUntil({ ...LOOK, standsAt }, has("look.obstacle.kind", "damaged-wal"));
  await standby.askUntil(LOOK, has("look.confirmedWal.lsn", receivedLsn));
  talk.scene("a standby with damaged WAL that it has confirmed", standby);
  await standby.ask({ ...STOP, mode: "immediate" });
}
