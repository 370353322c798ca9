/** What release 0.5.0 has added to the conversation: its kinds of request, their new fields, and its record files. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { REPLICATION_ROLE_STATEMENTS } from "../../../src/postgres/probe-query.ts";
import { WAIT_MS_MAX } from "../limits.ts";
import { freePort } from "../ports-in-turn.ts";
import { IS_PRIMARY, LOOK, poolerSettingsOf, timeline } from "./chapters.ts";
import { type Conversation, CLUSTER_ID as clusterId, lsnOf, reign, STOP } from "./conversation.ts";
import { at } from "./plain-json.ts";
import { runAsOwner, type SpokenHost } from "./spoken-host.ts";

export async function converseAsOf050(talk: Conversation): Promise<void> {
  const [primary, standby] = [await talk.addHost("m3"), await talk.addHost("m4")];
  const archive = join(primary.home, "archive");
  runAsOwner("mkdir", archive);
  const parameters = { archive_mode: "on", archive_command: `guacamole wal archive %p ${archive}` };
  const configuration = talk.configuration(primary, 1, null, { parameters, admitsLink: true });
  await primary.ask({ kind: "initdb", clusterId, options: { encoding: "UTF8", locale: "C" } });
  await primary.ask(configuration);
  await primary.ask({ kind: "start", epoch: 1 });
  await primary.untilSql("SELECT pg_is_in_recovery()");
  await primary.ask({ ...configuration, reloads: true, promotes: { needsLease: false } });
  await primary.untilSql(IS_PRIMARY);
  primary.sql(REPLICATION_ROLE_STATEMENTS.join("; "));

  await aboutLooks(talk, primary);
  await aboutStorage(primary, archive);
  await aboutStandby(talk, standby, primary);
  await aboutKeptWal(primary);
  await aboutPooler(talk, primary);
  await endInOrder(talk, primary);
}

async function aboutLooks(talk: Conversation, host: SpokenHost): Promise<void> {
  await host.ask({ ...LOOK, isPatient: true });
  const look = { ...LOOK, since: 0 };
  await host.ask(look);
  await host.askUntil(look, (response) => {
    look.since = Number(at(response, "revision"));
    return at(response, "isUnchanged") === true;
  });
  const place = {
    secure: null,
    plain: { hostname: "127.0.0.1", port: freePort() },
    program: talk.programs.binary,
  };
  await host.ask({ kind: "share-health", place, calmMs: 1_000 });
  await host.ask({ kind: "share-health", place: null });
  const parameters = { work_mem: "8MB" };
  await host.ask({ kind: "try-parameters", parameters, names: ["plpgsql"] });
  await host.ask({ kind: "check-major", major: talk.programs.majors[1].major, parameters });
}

async function aboutStorage(host: SpokenHost, directory: string): Promise<void> {
  const seen = await host.ask(LOOK);
  const [system, ancestors] = [at(seen, "look.dataDirectory.systemIdentifier"), at(seen, "look.ancestors")];
  const archiveCommand = `guacamole wal archive %p ${directory}`;
  const restoreCommand = `guacamole wal fetch ${directory} %f %p`;
  await host.ask({ kind: "try-archive", directory, system, marks: true, trial: 1 });
  await host.ask({ kind: "try-archive", directory: join(directory, "missing") });
  await host.ask({ kind: "try-archive", directory, unmarks: true, trial: 1 });
  await host.ask({ kind: "try-archive", directory, marks: true });
  // The archiver has failed so far, and would sleep for a minute.
  await host.ask({ kind: "reload" });
  host.sql("CREATE TABLE archived ()");
  const wal = host.sql("SELECT pg_walfile_name(pg_switch_wal() - 1)");
  await host.untilSql(`SELECT last_archived_wal >= '${wal}' FROM pg_stat_archiver`);
  await host.ask({ kind: "offer-wal", wal, archiveCommand, restoreCommand, ancestors, probes: [wal] });
  await host.ask({ kind: "note-archive", archive: { lastWal: wal, fromWal: wal, lastAncestors: ancestors } });
  await host.ask({ kind: "list-inherited-wal" });

  const tool = { kind: "pg_basebackup", directory: join(host.home, "backups"), walDirectory: directory };
  runAsOwner("mkdir", tool.directory);
  for (const step of ["write", "seek", "remove"])
    await host.ask({ kind: "try-storage", step, ids: ["a"], nonce: "n", archiveCommand, tool, system });

  const [configFile, repository] = [join(host.home, "pgbackrest.conf"), join(host.home, "repository")];
  runAsOwner("mkdir", repository);
  writeFileSync(configFile, `[global]\nrepo1-path=${repository}\nlog-level-file=off\n`);
  const stanza = {
    kind: "pgbackrest",
    program: "pgbackrest",
    stanza: "orders",
    configFile,
    repository: null,
  };
  await host.ask({ kind: "try-backup-tool", tool: stanza });
  await host.ask({ kind: "describe-stanza", tool: stanza });
  await host.ask({ kind: "find-former-data", directories: [directory], stanzas: [stanza] });
  // Debian's pgBackRest does not know this major, so it is not let near the data.
  await host.isRefused("unavailable", {
    kind: "change-stanza",
    tool: stanza,
    step: "stanza-create",
    system: "1",
  });
}

async function aboutStandby(talk: Conversation, standby: SpokenHost, primary: SpokenHost): Promise<void> {
  await standby.ask({ kind: "clone", clusterId, ...reign(1), source: primary.upstream, replace: null });
  await talk.follow(standby, 1, primary);
  const lsn = lsnOf(primary);
  await standby.untilSql(`SELECT pg_last_wal_replay_lsn() - '0/0' >= ${lsn}`);
  await standby.ask({ ...LOOK, isStarting: true, watches: "recovery" });
  await standby.ask({ ...LOOK, endFrom: lsn, wholeUpTo: { timeline, lsn } });
  const receiver = standby.sql("SELECT pid FROM pg_stat_wal_receiver");
  await standby.ask({ kind: "hang-up", what: "receiver" });
  await standby.untilSql(`SELECT pid <> ${receiver} AND status = 'streaming' FROM pg_stat_wal_receiver`);
}

async function aboutKeptWal(host: SpokenHost): Promise<void> {
  await host.ask({ kind: "describe-wal-room" });
  await host.ask({ kind: "keep-wal", megabytes: 1_024 });
  await host.untilSql("SELECT current_setting('wal_keep_size') = '1GB'");
  await host.ask({ kind: "keep-wal", megabytes: null });
  await host.untilSql("SELECT current_setting('wal_keep_size') <> '1GB'");
}

async function aboutPooler(talk: Conversation, host: SpokenHost): Promise<void> {
  const plain = await poolerSettingsOf(talk, host);
  const roles = { app: { mode: "session" }, postgres: { admit: true } };
  const spec = { ...plain.spec, roles, reserve: 2, reset: true, readFallback: "none" };
  const peers = { ownId: 1, others: [] };
  const settings = { ...plain, spec, peers, resets: true, patienceMs: 6_500, generation: 1, clusterId };
  await host.ask({ kind: "keep-pooler", others: "fail", settingsId: "1", settings, pause: null });
  await host.askUntil({ kind: "describe-pooler" }, (response) => at(response, "pooler.state") !== "starting");
  await host.ask({ kind: "reconnect-pooler", database: null });
  await host.ask({ kind: "end-pooled-clients", roles: ["app"] });
  await host.ask({ kind: "withdraw-pooler" });
  await host.ask({ kind: "withdraw-pooler", isOver: true });
  await host.ask({ kind: "finish-pooler", withinMs: 1_000 });
}

/** The primary stops with its host, goes on from that stop, and is removed. */
async function endInOrder(talk: Conversation, host: SpokenHost): Promise<void> {
  await host.ask({ kind: "end-host", begin: { withinMs: WAIT_MS_MAX, drainMs: 1_000 } });
  // The member has nothing to wait for in any step.
  const word = { step: "handing-over" };
  await host.askUntil({ kind: "follow-end", word }, (response) => {
    word.step = `${at(response, "ending.step")}`;
    return word.step === "stopped";
  });
  talk.scene("a primary that has ended with its host", host);
  await host.ask({ kind: "cancel-end" });
  const fromLsn = at(await host.ask(LOOK), "look.dataDirectory.checkpointLsn");
  const limit = { withinMs: WAIT_MS_MAX, whileAdvancing: true };
  await host.ask({ kind: "restart-in-place", epoch: 1, ...limit, needsLease: false, fromLsn });
  await host.untilSql(IS_PRIMARY);
  await host.ask({ ...STOP, whileAdvancing: true, cleanWithinMs: WAIT_MS_MAX });
  await host.ask({ kind: "erase-secrets" });
  talk.scene("a removed member's host", host);
}
