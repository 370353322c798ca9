/**
 * What is said in the conversation, in order. Some records stand too briefly to be seen, or are not the supervisor's to write: their scenes
 * are put together here, in the form in which release 0.4.0 writes them.
 */
import { join } from "node:path";
import { REPLICATION_ROLE_STATEMENTS } from "../../../src/postgres/probe-query.ts";
import { processStartTicks } from "../../../src/supervisor/process/process-table.ts";
import { WAIT_MS_MAX } from "../limits.ts";
import { pgBouncerProgram } from "../pooler/pgbouncer.ts";
import { freePort } from "../ports-in-turn.ts";
import { untilTrue } from "../until.ts";
import { type Conversation, CLUSTER_ID as clusterId, lsnOf, reign, STOP } from "./conversation.ts";
import { at } from "./plain-json.ts";
import { filesOf, renamed, withRecord } from "./scenes.ts";
import { runAsOwner, type SpokenHost } from "./spoken-host.ts";

export const LOOK = { kind: "look" };
/** Of the first reign, which begins with a promotion. */
export const timeline = 2;
const SEGMENT_BYTES = 16 * 1024 * 1024;
const DATA_ID = "22222222-2222-4222-8222-222222222222";
/** Of new data, before it is in place. */
const MARKER = `${JSON.stringify({ clusterId })}\n`;
export const IS_PRIMARY = "SELECT NOT pg_is_in_recovery()";
const ACCESS = { revision: 1, hba: ["host all app 127.0.0.1/32 scram-sha-256"], identMaps: [] };
/** A copy that takes until it is ended. */
const ENDLESS = { kind: "command", value: "sleep 3600" };

/** For work that may fail instead: then there is no reason to wait on. */
export const reaches = (work: string, phase: string) => (response: unknown) => {
  if (at(response, `${work}.phase`) === "failed") throw new Error(JSON.stringify(at(response, work)));
  return at(response, `${work}.phase`) === phase;
};

export const has = (path: string, value: unknown) => (response: unknown) => at(response, path) === value;

/** The newest backup, and how it is restored. */
interface Backup {
  readonly source: object;
  readonly restoreCommand: string;
  readonly systemIdentifier: unknown;
  readonly history: object;
}

export async function converse(talk: Conversation): Promise<void> {
  const m1 = await firstPrimary(talk);
  await aboutAccess(talk, m1);
  await aboutPooler(talk, m1);
  const backup = await backUp(talk, m1);
  await restoreAlone(talk, m1, backup);
  const m2 = await failOver(talk, m1);
  await restoreAndClone(talk, m1, m2, backup);
  await upgrade(talk, m2, m1);
  await takeOver(talk);
}

async function firstPrimary(talk: Conversation): Promise<SpokenHost> {
  const m1 = await talk.addHost("m1");
  const initdb = { kind: "initdb", clusterId, options: { encoding: "UTF8", locale: "C", walSegmentMb: 16 } };
  await m1.ask({ kind: "describe-machine" });
  await m1.ask(initdb);
  await m1.ask({ kind: "try-parameters", major: null, parameters: { work_mem: "8MB" } });
  await m1.isRefused("program-failed", { kind: "try-parameters", parameters: { work_mem: "plenty" } });
  await m1.ask(talk.configuration(m1, 1, null));
  const promote = { kind: "promote", ...reign(1), needsLease: true };
  await m1.ask({ kind: "start", epoch: 1, dropsLogicalSlots: true });
  await m1.untilSql("SELECT pg_is_in_recovery()");
  await m1.isRefused("no-lease", promote);
  const stampMs = at(await m1.ask({ ...LOOK, isStarting: true }), "look.stampMs");
  await m1.ask({ kind: "extend-lease", epoch: 1, stampMs, durationMs: WAIT_MS_MAX });
  await m1.ask(promote);
  await m1.untilSql(IS_PRIMARY);
  m1.sql(REPLICATION_ROLE_STATEMENTS.join("; "));
  talk.scene("a primary under a lease", m1);
  await m1.ask({ kind: "release-lease", epoch: 1 });
  await m1.ask({ kind: "restart-in-place", epoch: 1, withinMs: WAIT_MS_MAX, needsLease: false });
  await m1.untilSql(IS_PRIMARY);
  await m1.ask({ kind: "reload" });
  await m1.isRefused("unavailable", { kind: "look-elsewhere" });
  return m1;
}

async function aboutAccess(talk: Conversation, m1: SpokenHost): Promise<void> {
  const { caPem, ...shown } = await talk.certificates("own");
  await m1.ask({ kind: "try-access", lines: ACCESS });
  await m1.ask({ kind: "try-access", lines: { ...ACCESS, hba: ["host nonsense"] } });
  await m1.ask({ kind: "try-own-tls", own: { shown, clients: { caPem, revocationsPem: null } } });
  await m1.ask(talk.configuration(m1, 1, null, { access: ACCESS }));
  const grant = {
    id: "g1",
    role: "guacamole_bg_g1",
    address: "127.0.0.1/32",
    durationMs: 60_000,
    knownMs: 0,
  };
  await m1.ask({ kind: "guard-break-glass", grants: [{ ...grant, expiresAtMs: 1, isOver: true }] });
  await m1.ask({ kind: "list-local-access", told: [] });
  const plain = { hostname: "127.0.0.1", port: freePort() };
  await m1.ask({ kind: "share-health", place: { secure: null, plain, program: talk.programs.binary } });
  await m1.ask({ kind: "list-shared-ports" });
  await m1.ask({ kind: "share-health", place: null });
  const use = { id: "a1", session: "s1", what: "closed", who: "ann", systemUser: "root", reason: "INC-4711" };
  const files = withRecord(filesOf(m1.home), "local-access/a1.json", { ...use, atMs: 1, exitCode: 0 });
  talk.scene("rules for connections, a grant that has ended, and local access", files);
}

export async function poolerSettingsOf(talk: Conversation, m1: SpokenHost) {
  const server = { ...m1.upstream, member: m1.name };
  const rules = [
    { type: "host", databases: null, users: null, address: "127.0.0.1/32", method: "scram-sha-256" },
  ];
  const listen = { host: "127.0.0.1", port: freePort() };
  return {
    host: { program: pgBouncerProgram(), listen, advertise: `${listen.host}:${listen.port}` },
    spec: { mode: "transaction", poolSize: 5, maxClients: 50, pauseTimeoutMs: 5_000 },
    primary: server,
    standby: server,
    servers: [server],
    rulesRevision: 1,
    access: {
      ...(await talk.certificates("pooler")),
      password: "kept-nowhere-but-here",
      shownId: "1",
      primaryRules: rules,
      standbyRules: rules,
    },
  };
}

async function aboutPooler(talk: Conversation, m1: SpokenHost): Promise<void> {
  const settings = await poolerSettingsOf(talk, m1);
  await m1.ask({ kind: "keep-pooler", others: "fail", settingsId: "1", settings, pause: null });
  await m1.askUntil({ kind: "describe-pooler" }, (response) => at(response, "pooler.state") !== "starting");
  await m1.ask({
    kind: "keep-pooler",
    others: "fail",
    settingsId: "1",
    pause: { id: "p1", ms: 5_000, isPlanned: true },
  });
  await m1.ask({ kind: "drain-pooler", server: settings.primary, withinMs: 1_000, pauseId: "p1" });
  await m1.ask({ kind: "end-pooler" });
}

export const toolOf = (talk: Conversation, { home }: SpokenHost) => ({
  kind: "pg_basebackup",
  directory: join(home, "backups"),
  walDirectory: talk.archive,
});

async function backUp(talk: Conversation, m1: SpokenHost): Promise<Backup> {
  const [tool, { restoreCommand }] = [toolOf(talk, m1), talk];
  const seen = await m1.ask(LOOK);
  const [systemIdentifier, ancestors] = [
    at(seen, "look.dataDirectory.systemIdentifier"),
    at(seen, "look.ancestors"),
  ];
  const history = { timeline, ancestors };
  runAsOwner("mkdir", tool.directory);
  const state = { keyIds: ["0123456789ab"], text: "sealed" };
  await m1.ask({ kind: "make-backup", tool, state, member: m1.name, type: "full", operationId: "op-backup" });
  const listed = await m1.askUntil({ kind: "list-backups", tool }, has("backups.running", null));
  const backup = at(listed, "backups.backups.0");
  const source = { kind: "directory", value: join(tool.directory, `${at(backup, "name")}`) };
  const wal = await talk.archived(m1, "SELECT pg_create_restore_point('point')");
  await m1.ask({ kind: "note-archive", archive: { lastWal: wal, fromWal: at(backup, "startWal") } });
  await m1.ask({ kind: "check-wal", wal, restoreCommand, ancestors });
  await m1.ask({ kind: "check-wal", wal, restoreCommand: "false", ancestors });
  await m1.ask({ kind: "describe-storage", tool, systemIdentifier });
  const cut = { before: at(backup, "startWal"), timeline, evidence: wal };
  for (const step of [
    { kind: "look-at-wal", cut },
    { kind: "remove-backups", names: [] },
  ])
    await m1.ask({ kind: "remove-old", tool, systemIdentifier, step });

  const rehearsal = {
    backup,
    source,
    restoreCommand,
    systemIdentifier,
    point: { name: "point", timeline, lsn: lsnOf(m1) },
    history,
    checks: [{ database: "postgres", sql: "SELECT true" }],
  };
  const describe = { kind: "describe-rehearsal" };
  await m1.ask({ kind: "begin-rehearsal", rehearsal: { ...rehearsal, operationId: "op-rehearsal" } });
  await m1.askUntil(describe, reaches("rehearsal", "succeeded"));
  talk.scene("a backup, and a rehearsal that has succeeded", m1);
  await m1.ask({
    kind: "begin-rehearsal",
    rehearsal: { ...rehearsal, operationId: "op-slow", source: ENDLESS },
  });
  await untilThere(m1, "rehearsal-program.json");
  talk.scene("a rehearsal that copies", m1);
  await m1.ask({ kind: "cancel-work", operationId: "op-slow" });
  await m1.askUntil(describe, has("rehearsal.phase", "failed"));
  const files = filesOf(m1.home);
  const unfinished = Object.entries(files).filter(([path]) => !/^backups\/[^/]+\.json$/.test(path));
  talk.scene("a backup that was begun", Object.fromEntries(unfinished));
  return { source, restoreCommand, systemIdentifier, history };
}

function untilThere({ data }: SpokenHost, record: string): Promise<void> {
  const path = join(`${data}.guacamole`, record);
  return untilTrue(`${path} is there`, () => Bun.file(path).exists());
}

const RESTORE = { kind: "describe-restore", withOutput: true };
const TO_POINT = { target: { kind: "name", value: "point" } };

async function restoreAlone(talk: Conversation, m1: SpokenHost, backup: Backup): Promise<void> {
  const host = await talk.addHost("alone");
  await host.ask({ kind: "begin-restore", restore: { ...backup, ...TO_POINT, loneBackup: "the newest" } });
  await host.ask({ kind: "read-sealed-state" });
  const plan = { ...backup, tool: toolOf(talk, m1), parameters: {}, takenTimeline: timeline, stateAtMs: 1 };
  await host.ask({ kind: "recover-lone", plan });
  await host.askUntil(RESTORE, reaches("restore", "ready"));
  talk.scene("a restore without a cluster that is ready", host);
  await host.ask({ kind: "forget-restore" });
  const member = Bun.spawn(["sleep", "3600"]);
  await host.ask({ kind: "hello", pid: member.pid, startTicks: processStartTicks(member.pid) });
  await host.ask({ kind: "hand-over" });
  await host.endSupervisor("SIGKILL");
  member.kill();
}

/** m1 writes on for a moment, and so has to be rewound. @returns the new primary. */
async function failOver(talk: Conversation, m1: SpokenHost): Promise<SpokenHost> {
  const { archiveCommand, restoreCommand } = talk;
  const m2 = await talk.addHost("m2");
  const [source, ancestors] = [m1.upstream, at(await m1.ask(LOOK), "look.ancestors")];
  await m2.ask({ kind: "try-upstream", source });
  await m2.ask({ kind: "try-upstream", source: m2.upstream });
  await m2.ask({ kind: "look-at-source", hosts: [source], wantsFacts: true });
  const clone = { kind: "clone", clusterId, ...reign(1), source, replace: null, rateMax: 1_000_000_000 };
  await m2.ask(clone);
  await talk.follow(m2, 1, m1);
  await m2.ask(STOP);
  const fromLsn = lsnOf(m1) - (lsnOf(m1) % SEGMENT_BYTES);
  await talk.archived(m1, "CREATE TABLE fetched ()");
  const missing = { timeline, ancestors, fromLsn, toLsn: fromLsn + SEGMENT_BYTES };
  await m2.ask({ kind: "fetch-wal", epoch: 1, restoreCommand, ...missing });
  await talk.follow(m2, 1, m1);
  m1.sql("CHECKPOINT");
  const end = { timeline, lsn: lsnOf(m1) };
  await m2.untilSql(`SELECT pg_last_wal_replay_lsn() - '0/0' >= ${end.lsn}`);
  await m2.ask({ kind: "compare-with-source", source, ...end, ancestors });
  await m2.ask({ kind: "read-last-record", ...end });
  await m2.ask({ ...LOOK, isStarting: true, wantsWal: true, wantsReach: true, wholeUpTo: end });

  await m2.ask({ kind: "pledge", epoch: 1 });
  await m2.isRefused("pledged", talk.configuration(m2, 1, m1));
  talk.scene("a standby that has pledged", m2);
  await m2.untilSql("SELECT count(*) = 0 FROM pg_stat_wal_receiver");
  await m2.ask(talk.configuration(m2, 2, null));
  await m2.ask({ kind: "promote", ...reign(2), needsLease: false, takenTimeline: timeline });
  await m2.untilSql(IS_PRIMARY);
  await m2.isRefused("stale-epoch", { kind: "start", epoch: 1 });
  m2.sql("CHECKPOINT");
  const wal = m1.sql("SELECT pg_walfile_name(pg_current_wal_lsn())");
  await m2.ask({ kind: "list-inherited-wal" });
  await m2.ask({ kind: "ask-archive", wal, restoreCommand });
  await m2.ask({ kind: "mark-wal", as: "kept", wal });

  m1.sql("CREATE TABLE lost ()");
  const forkLsn = at(await m2.ask(LOOK), "look.ancestors.1.endLsn");
  const rewind = {
    kind: "rewind",
    ...reign(2),
    source: m2.upstream,
    forkTimeline: timeline,
    forkLsn,
    forkCare: "lasting",
  };
  await m1.isRefused("running", rewind);
  const directory = at(await m1.ask({ ...STOP, mode: "immediate" }), "look.dataDirectory");
  const mark = { reason: "a rewind was interrupted", directory };
  talk.scene("a rewind under way", withRecord(filesOf(m1.home), "rewind-in-progress.json", mark));
  await m1.ask(rewind);
  await m1.ask({ kind: "list-forks" });
  await m1.ask({ kind: "list-unarchived-wal" });
  await m1.ask({ kind: "archive-wal", wal, archiveCommand, restoreCommand });
  await m1.ask({ kind: "forget-wal", wal });
  talk.scene("a former primary that was rewound", m1);
  return m2;
}

async function restoreAndClone(
  talk: Conversation,
  m1: SpokenHost,
  m2: SpokenHost,
  backup: Backup,
): Promise<void> {
  const restore = { ...backup, ...TO_POINT, takenTimeline: timeline + 1 };
  await m1.ask({
    kind: "begin-restore",
    restore: { ...restore, source: ENDLESS, operationId: "op-slow-restore" },
  });
  await untilThere(m1, "restore-program.json");
  talk.scene("a restore that copies", m1);
  await m1.ask({ kind: "cancel-work", operationId: "op-slow-restore" });
  await m1.askUntil(RESTORE, has("restore.phase", "failed"));
  await m1.ask({ kind: "begin-restore", restore: { ...restore, operationId: "op-restore" } });
  await m1.askUntil(RESTORE, reaches("restore", "ready"));
  const ready = filesOf(m1.home);
  talk.scene("a restore that is ready", ready);
  talk.scene("restored data that changes places", withRecord(ready, "restore.json", { phase: "moving" }));
  await m1.ask({ kind: "adopt-restored", epoch: 1, takenTimeline: timeline + 1 });
  talk.scene("restored data in place", m1);

  const clone = { kind: "clone", clusterId, ...reign(2), source: m2.upstream };
  await m1.isRefused("not-empty", { ...clone, replace: null });
  await m1.ask({ ...clone, replace: "it was restored", mayRemoveFirst: true });
  const cloned = filesOf(m1.home);
  talk.scene("a clone beside the data that it replaced", cloned);
  const complete = {
    ...renamed(renamed(cloned, "data", "data.clone-tmp"), "data.aside", "data"),
    "data.clone-tmp/guacamole.json": MARKER,
  };
  talk.scene(
    "a complete clone",
    withRecord(complete, "clone-complete.json", { ...reign(2), dataId: DATA_ID }),
  );
  await talk.follow(m1, 2, m2);
  await m1.ask({ kind: "discard-aside" });
  await m1.ask({ kind: "forget-restore" });
}

async function upgrade(talk: Conversation, primary: SpokenHost, standby: SpokenHost): Promise<void> {
  const [operationId, to] = ["op-upgrade", talk.programs.majors[1].major];
  const begin = (host: SpokenHost, step: string, more: object = {}) =>
    host.ask({ kind: "begin-upgrade-step", operationId, epoch: 2, step, to, ...more });
  const untilDone = (host: SpokenHost) =>
    host.askUntil(LOOK, (response) => {
      if (at(response, "look.upgrade.state") === "failed")
        throw new Error(`${at(response, "look.upgrade.problem")}`);
      return at(response, "look.upgrade.state") === "done";
    });
  await begin(primary, "check", { isUpgrader: true });
  await untilDone(primary);
  talk.scene("an upgrade that is checked", primary);
  await begin(standby, "check");
  await untilDone(standby);
  await standby.ask({ kind: "discard-upgrade", operationId });

  await primary.ask(STOP);
  const stopped = await primary.ask(LOOK);
  const endLsn = at(stopped, "look.dataDirectory.checkpointLsn");
  await standby.untilSql(`SELECT pg_last_wal_replay_lsn() - '0/0' > ${endLsn}`);
  await standby.ask(STOP);
  for (const host of [primary, standby]) await host.ask({ kind: "pledge", epoch: 2 });
  await begin(primary, "upgrade", { isUpgrader: true, endLsn });
  const made = at(await untilDone(primary), "look.upgrade.made");
  await primary.isRefused("unavailable", { kind: "start", epoch: 3 });
  await begin(standby, "relink", { endLsn, made });
  talk.scene("a standby that is relinked", standby);
  const take = { kind: "take-piece", operationId };
  let taken = await standby.askUntil(take, (response) => at(response, "wantedPiece") !== undefined);
  while (at(taken, "wantedPiece") !== undefined) {
    const place = { path: at(taken, "wantedPiece.path"), offset: at(taken, "wantedPiece.offset") };
    const data = at(await primary.ask({ kind: "read-upgraded", operationId, ...place }), "piece");
    const hasEnded = (response: unknown) => at(response, "look.upgrade.state") !== "working";
    const piece = { ...place, data };
    taken = await standby.askUntil(
      { ...take, piece },
      (next) => at(next, "wantedPiece") !== undefined || hasEnded(next),
    );
  }
  await untilDone(standby);

  const [upgraded, switchOver] = [filesOf(primary.home), { kind: "switch-upgrade", operationId, epoch: 3 }];
  talk.scene("upgraded data that waits", upgraded);
  talk.scene("upgraded data that the cluster chooses", upgraded, switchOver);
  const marked = { ...upgraded, "data.upgrade/guacamole.json": MARKER };
  const switching = { epoch: 3, dataId: DATA_ID, walDirectory: null };
  talk.scene("upgraded data that changes places", withRecord(marked, "upgrade.json", { switching }));
  await primary.ask(switchOver);
}

async function takeOver(talk: Conversation): Promise<void> {
  const host = await talk.addHost("former");
  const [{ binDirectory, major }] = talk.programs.majors;
  runAsOwner(
    join(binDirectory, "initdb"),
    "--no-sync",
    "--data-checksums",
    "-U",
    "postgres",
    "-D",
    host.data,
  );
  const options = `-p ${host.port} -k ${host.home} -c listen_addresses=127.0.0.1`;
  runAsOwner(
    join(binDirectory, "pg_ctl"),
    "start",
    "-D",
    host.data,
    "-l",
    join(host.home, "log"),
    "-o",
    options,
  );
  await host.ask({ kind: "describe-existing" });
  await host.ask({ kind: "describe-host", major, directories: [host.home] });
  await host.isRefused("foreign", { kind: "start", epoch: 1 });
  await host.ask({ kind: "take-over", clusterId, inSpec: ["work_mem"] });
  await host.ask({ kind: "close-former-ways" });
  talk.scene("data that was taken over", host);
  await outliveLease(talk, host);
}

/** What a supervisor reports unasked. */
async function outliveLease(talk: Conversation, host: SpokenHost): Promise<void> {
  const untilTold = (kind: string) =>
    untilTrue(`the event ${kind} comes`, () => host.events.some((line) => line.includes(`"${kind}"`)));
  await host.ask(talk.configuration(host, 1, null));
  await host.ask({ kind: "start", epoch: 1 });
  await host.untilSql("SELECT pg_is_in_recovery()");
  await host.ask({ kind: "promote", ...reign(1), needsLease: false });
  await host.untilSql(IS_PRIMARY);
  host.sql("ALTER SYSTEM SET wal_keep_size = '1MB'");
  await host.ask(talk.configuration(host, 1, null));
  await untilTold("changed-by-hand");
  const stampMs = at(await host.ask(LOOK), "look.stampMs");
  await host.ask({ kind: "extend-lease", epoch: 1, stampMs, durationMs: 5_000 });
  await untilTold("lease-ended");
  await host.ask(LOOK);
}
