/** What release 0.7.0 has added to the conversation: the new fields of its requests and answers, and its record files. */
import { closeSync, openSync, readdirSync, realpathSync, rmSync, writeSync } from "node:fs";
import { dirname, join } from "node:path";
import { REPLICATION_ROLE_STATEMENTS } from "../../../src/postgres/probe-query.ts";
import { has, IS_PRIMARY, LOOK, poolerSettingsOf, reaches, timeline, toolOf } from "./chapters.ts";
import { type Conversation, CLUSTER_ID as clusterId, lsnOf, reign, STOP } from "./conversation.ts";
import { at } from "./plain-json.ts";
import { runAsOwner, type SpokenHost } from "./spoken-host.ts";

/** PostgreSQL has the method `sspi` only on Windows. */
const REJECTED = { revision: 1, hba: ["host all app 127.0.0.1/32 sspi"], identMaps: [] };

export async function converseAsOf070(talk: Conversation): Promise<void> {
  const [primary, standby] = [await talk.addHost("m7"), await talk.addHost("m8")];
  const archive = join(primary.home, "archive");
  runAsOwner("mkdir", archive, walDiskOf(primary), walDiskOf(standby));
  const parameters = { archive_mode: "on", archive_command: `guacamole wal archive %p ${archive}` };
  const options = { encoding: "UTF8", locale: "C" };
  await primary.ask({ kind: "initdb", clusterId, options, walDisk: walDiskOf(primary) });
  const system = at(await primary.ask(LOOK), "look.dataDirectory.systemIdentifier");
  await primary.ask({ kind: "try-archive", directory: archive, system, marks: true });
  await primary.ask(talk.configuration(primary, 1, null, { parameters, access: REJECTED }));
  await primary.ask({ kind: "start", epoch: 1 });
  await primary.untilSql("SELECT pg_is_in_recovery()");
  await primary.ask({ kind: "promote", ...reign(1), needsLease: false });
  await primary.untilSql(IS_PRIMARY);
  primary.sql(REPLICATION_ROLE_STATEMENTS.join("; "));
  assertWalOnDisk(primary);
  await primary.askUntil(LOOK, has("look.access.isPartial", true));
  talk.scene("WAL on its own disk, and first rules with a line that PostgreSQL rejects", primary);
  // The answer has the id of the data, which the supervisor writes a moment after the promotion.
  await primary.askUntil(LOOK, (response) => at(response, "look.promises.dataId") !== undefined);
  await primary.ask({ kind: "describe-host", major: null, directories: [], skipsDatabases: true });

  await aboutPooler(talk, primary);
  await aboutWalDisk(talk, standby, primary);
  await aboutReceiver(talk, standby, primary);
  await aboutWalBeyondGap(talk, standby, primary);
  await aboutRestore(talk, standby, primary, archive);
}

const walDiskOf = ({ home }: SpokenHost): string => join(home, "wal");

/** No answer says where the WAL is. */
function assertWalOnDisk(host: SpokenHost): void {
  const wal = realpathSync(join(host.data, "pg_wal"));
  if (dirname(wal) !== realpathSync(walDiskOf(host))) throw new Error(`${host.name} has its WAL in ${wal}`);
}

async function aboutPooler(talk: Conversation, host: SpokenHost): Promise<void> {
  const plain = await poolerSettingsOf(talk, host);
  const settings = { ...plain, spec: { ...plain.spec, reset: true, keepPrepared: true } };
  await host.ask({ kind: "keep-pooler", others: "fail", settingsId: "1", settings, pause: null });
  await host.askUntil({ kind: "describe-pooler" }, (response) => at(response, "pooler.state") !== "starting");
  await host.ask({ kind: "keep-pooler", others: "fail", settingsId: "1", pause: null, isCutOff: true });
  await host.ask({ kind: "end-pooler" });
}

/** The data directory is emptied, and only the supervisor's record leads the next clone to the WAL disk. */
async function aboutWalDisk(talk: Conversation, standby: SpokenHost, primary: SpokenHost): Promise<void> {
  const clone = { kind: "clone", clusterId, ...reign(1), source: primary.upstream, replace: null };
  await standby.ask({ ...clone, walDisk: walDiskOf(standby) });
  await talk.follow(standby, 1, primary);
  await standby.ask(STOP);
  for (const name of readdirSync(standby.data)) rmSync(join(standby.data, name), { recursive: true });
  talk.scene("an emptied data directory whose WAL had its own disk", standby);
  await standby.ask(clone);
  assertWalOnDisk(standby);
}

/** The primary accepts the standby's connection, but lacks its slot. */
async function aboutReceiver(talk: Conversation, standby: SpokenHost, primary: SpokenHost): Promise<void> {
  const logical = { slotName: "missing", awaitedSlots: [] };
  await standby.ask(talk.configuration(standby, 1, primary, { logical }));
  await standby.ask({ kind: "start", epoch: 1 });
  await standby.askUntil({ kind: "try-upstream", source: primary.upstream }, (response) =>
    `${at(response, "receiverProblem.error")}`.includes("missing"),
  );
  await standby.ask(STOP);
}

/** The first record that the standby has not replayed is overwritten, and the standby starts again without an upstream. */
async function aboutWalBeyondGap(
  talk: Conversation,
  standby: SpokenHost,
  primary: SpokenHost,
): Promise<void> {
  await talk.follow(standby, 1, primary);
  // A clone leaves the WAL at the start of a segment, where no record begins.
  primary.sql("CREATE TABLE replayed ()");
  await standby.untilSql(`SELECT pg_last_wal_replay_lsn() - '0/0' >= ${lsnOf(primary)}`);
  standby.sql("SELECT pg_wal_replay_pause()");
  primary.sql("CREATE TABLE beyond AS SELECT generate_series(1, 1000)");
  await standby.untilSql(
    `SELECT pg_get_wal_replay_pause_state() = 'paused' AND pg_last_wal_receive_lsn() - '0/0' >= ${lsnOf(primary)}`,
  );
  const lsn = Number(standby.sql("SELECT pg_last_wal_replay_lsn() - '0/0'"));
  await standby.ask({ ...STOP, mode: "immediate" });
  const [name, offset] = primary
    .sql(`SELECT * FROM pg_walfile_name_offset('0/0'::pg_lsn + ${lsn})`)
    .split("|");
  const segment = openSync(join(standby.data, "pg_wal", `${name}`), "r+");
  writeSync(segment, Buffer.alloc(64), 0, 64, Number(offset));
  closeSync(segment);
  await standby.ask(talk.configuration(standby, 1, null, { keptTimeline: timeline }));
  await standby.ask({ kind: "start", epoch: 1 });
  await standby.untilSql(`SELECT current_setting('recovery_target_timeline') = '${timeline}'`);
  await standby.askUntil(
    { ...LOOK, beyond: { timeline, lsn } },
    (response) => at(response, "look.walBeyondGap") !== undefined,
  );
  talk.scene("a standby that keeps to its timeline", standby);
  await standby.ask({ ...STOP, mode: "immediate" });
}

async function aboutRestore(
  talk: Conversation,
  host: SpokenHost,
  primary: SpokenHost,
  archive: string,
): Promise<void> {
  const tool = { ...toolOf(talk, primary), walDirectory: archive };
  runAsOwner("mkdir", tool.directory);
  await primary.ask({
    kind: "make-backup",
    tool,
    member: primary.name,
    type: "full",
    operationId: "op-backup",
  });
  const listed = await primary.askUntil({ kind: "list-backups", tool }, has("backups.running", null));
  primary.sql("SELECT pg_create_restore_point('point')");
  const wal = primary.sql("SELECT pg_walfile_name(pg_switch_wal() - 1)");
  await primary.untilSql(`SELECT last_archived_wal >= '${wal}' FROM pg_stat_archiver`);
  const seen = await primary.ask(LOOK);
  const restore = {
    operationId: "op-restore",
    source: { kind: "directory", value: join(tool.directory, `${at(listed, "backups.backups.0.name")}`) },
    restoreCommand: `guacamole wal fetch ${archive} %f %p`,
    systemIdentifier: at(seen, "look.dataDirectory.systemIdentifier"),
    history: { timeline, ancestors: at(seen, "look.ancestors") },
    target: { kind: "name", value: "point" },
    takenTimeline: timeline,
  };
  await host.ask({ kind: "begin-restore", restore, walDisk: walDiskOf(host) });
  await host.askUntil({ kind: "describe-restore" }, reaches("restore", "ready"));
  await host.ask({ kind: "adopt-restored", epoch: 1, takenTimeline: timeline });
  assertWalOnDisk(host);
  talk.scene("restored data whose WAL has its own disk", host);
}
