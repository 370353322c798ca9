/**
 * A model of one PostgreSQL: WAL as a list of records, timelines, streaming, synchronous acknowledgement, crash, promotion.
 * Only what failover depends on, and as naive as the real one: it believes timeline *numbers*, so that following the wrong
 * history corrupts it silently. `roadmap/0002-failover.md` lists the beliefs (P1 and so on) with their tests on real servers.
 */

import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import { REPLICATION_ROLE } from "../../../src/cluster/hba/hba-own.ts";
import type { ManagedSettings } from "../../../src/cluster/managed-settings.ts";
import type { WalReceiver, WalSender } from "../../../src/cluster/observation.ts";
import type { Ancestor } from "../../../src/cluster/safety/timelines.ts";
import { ModelReplay } from "./model-replay.ts";
import type { ModelSlot } from "./model-slots.ts";

/** One commit. Two records are the same only if they are the same object. */
export interface WalRecord {
  readonly id: number;
  readonly by: string;
  /** The start of that server: its sessions end with it, and nobody is told any more what became of their commits. */
  readonly server: number;
  /** Its client ended the wait for standbys: it is there, and nobody was ever told that it is safe. */
  readonly isCancelled?: true;
  /** The checkpoint that a primary ended with. */
  readonly isShutdown?: true;
}

/** As a checksum of a record with its time in it: the same for the same record only. */
const marks = new WeakMap<WalRecord, string>();
let markCount = 0;

function markOf(record: WalRecord): string {
  const known = marks.get(record);
  if (known !== undefined) return known;
  markCount += 1;
  marks.set(record, `mark ${markCount}`);
  return `mark ${markCount}`;
}

/** `savepoints`: a standby that starts meanwhile does not open. `lock`: on a shared catalog, so that every login on a standby hangs. */
interface LongTransaction {
  readonly server: number;
  readonly kind: "savepoints" | "lock";
}

/** The transaction that was open when a record was written. */
const during = new WeakMap<WalRecord, LongTransaction["kind"]>();

export type DataFiles = Pick<
  ModelPostgres,
  | "wal"
  | "timeline"
  | "ancestors"
  | "newestHistory"
  | "system"
  | "walFrom"
  | "corruption"
  | "consistentAt"
  | "checkpointTimeline"
  | "hasRoles"
  | "hasStandbySignal"
  | "isFinal"
>;

export interface ModelWorld {
  /** True time. */
  nowMs(): number;
  carries(from: string, to: string): boolean;
  /** The PostgreSQL at an address, if its host has power. */
  at(host: string): ModelPostgres | null;
  send(from: string, to: string, arrive: () => void): void;
  /** How many of the newest records a server keeps for others: checkpoints end the rest. */
  recordsKept(): number;
  /** How much a server that crashed has to replay again, and how much of it at each turn. */
  replayAgain(): { readonly records: number; readonly pace: number };
  /** The postmaster ended. */
  ended(): void;
  corrupted(what: string): void;
}

/** A standby as its upstream knows it: what it said last of how far it has flushed. */
interface Sender {
  readonly connection: number;
  readonly name: string;
  /** The replication slot that it occupies. Null: none. */
  readonly slot: string | null;
  flushed: number;
  heardAtMs: number;
}

/** A checkpoint comes after so many records, on every server at the same ones. */
const CHECKPOINT_RECORDS = 90;
/** A standby asks for WAL from the start of a segment, which has so many records. */
const SEGMENT_RECORDS = 256;
/** So much WAL a server writes while another one is rewound to it. */
const WRITTEN_MEANWHILE = 3;
/** `wal_receiver_timeout` and `wal_sender_timeout`, as guacamole sets them. */
const RECEIVER_TIMEOUT_MS = 120_000;
const SENDER_TIMEOUT_MS = 120_000;
/** From then on a look at a standby says that nothing comes. */
const QUIET_MS = 300;

export class ModelPostgres {
  readonly name: string;
  readonly #world: ModelWorld;
  kind: "absent" | "stopped" | "standby" | "primary" = "absent";
  /** On its way out of recovery: told to, or with the new timeline there already. */
  promotion: "none" | "told" | "opening" = "none";
  /** Names this start of the server. */
  server = 0;
  /** When it ended last, however it did; true time. */
  endedAtMs = Number.NEGATIVE_INFINITY;
  wal: WalRecord[] = [];
  /** How many of its records are on its disk. What a standby has received beyond that is gone with its host's power. */
  flushed = 0;
  readonly replay = new ModelReplay();
  /** The first record that it can still send; what is older it has replayed, and removed. */
  walFrom = 0;
  /** `wal_keep_size` in records, while its member raises it. */
  raisedRecords: number | null = null;
  /** Its checkpoints stall, and remove no WAL, since it had this many records. Null: they do not. */
  stalledAt: number | null = null;
  timeline = 1;
  ancestors: readonly Ancestor[] = [];
  system = "";
  hasStandbySignal = false;
  /** What the running server has read of its settings. */
  effective: ManagedSettings | null = null;
  /** What its configuration asks for, what the running server has, and what the primary had that wrote its newest WAL. */
  readonly maxConnections = { wanted: 100, running: 100, inWal: 100 };
  /** Whether it pauses replay, as PostgreSQL does, while its WAL needs more connections than it has. */
  pausesAtLimit = false;
  checkpointTimeline = 1;
  hasRoles = false;
  readonly slots = new Map<string, ModelSlot>();
  /** All its processes are stopped by a signal. */
  isFrozen = false;
  /** Its WAL receiver reaches no other server, while its member and its own port work. */
  isBehindFirewall = false;
  /** A cut of its network lets a probe's small packets pass, as a wrong MTU does. */
  getsSmallPackets = false;
  /** Somebody changed roles and databases so that it lets its member into none. */
  isClosed = false;
  /** The server that has lost its shared memory, and whether its member's session went with it. */
  sickness: { readonly server: number; readonly isShutOut: boolean } | null = null;
  longTransaction: LongTransaction | null = null;
  /** The server that has found out which transactions run. */
  #openedServer = 0;
  /** Its host lacks the locale of a database. */
  lacksLocale = false;
  /** Why it has ended by itself. Null: it has not, or did not say. */
  fatal: string | null = null;
  /** Nothing can be written. */
  isDiskStuck = false;
  /** It ended as a primary, and its last record is the checkpoint that it ended with. */
  isFinal = false;
  /** It ended as a standby, by a fast stop. */
  isShutDownInRecovery = false;
  /** Its data belongs to no history: where that came from. Only a clone mends it, and nothing may count on it before. */
  corruption: string | null = null;
  /**
   * Its files are of this point of the history that it was rewound to: before it has the WAL up to there it takes no connections.
   * Null: they hold nothing that its WAL does not.
   */
  consistentAt: { readonly timeline: number; readonly lsn: number; readonly record: WalRecord } | null = null;
  /** Of all timelines that its directory has the history of. */
  newestHistory = 1;
  /** This copy of the WAL cannot be read from `at` on, although it is received and acknowledged. Other data has no such damage. */
  damage: { readonly of: readonly WalRecord[]; readonly at: number } | null = null;
  /** A start has taken the damage for the end of `of`, and the files go on up to `end`. */
  beyondGap: { readonly of: readonly WalRecord[]; readonly timeline: number; readonly end: number } | null =
    null;
  /** This start of the server has its replay paused. A promotion ends the pause. */
  pausedServer = 0;
  /** The supervisor never finishes reading its WAL files, so only replay shows how far they are intact. */
  isSlowToRead = false;
  /** This start of the server aims at a lost timeline, and receives nothing. */
  stuckServer = 0;
  /** The server under which the programs were replaced, so that it can start no WAL receiver. */
  outdatedServer = 0;
  /** Of a primary whose WAL files have vanished: what its repair has got to. */
  vanished: "no" | "segments" | "switched" = "no";
  /** Where that start of the server began a new segment for the repair. */
  doubt: { readonly server: number; readonly lsn: Lsn } | null = null;
  /** Its checkpointer reads no setting and finishes no checkpoint, as during a long checkpoint of a large server. */
  isCheckpointerBusy = false;
  /** Whether the checkpointer has told the sessions that there is a rule. Until then no commit waits for a standby. */
  #isRulePublished = false;
  /** The highest position that k standbys have confirmed since its start. It counts after they have gone, and under later rules (P4). */
  #confirmedUpTo = 0;
  /** It crashed as a primary after a checkpoint, so its control file has no minimum recovery point until it opens. */
  #isInCrashRecovery = false;
  /** Its promotion takes a number above this one. */
  #takenTimeline = 0;
  /** Read when it thaws. */
  #unread: ManagedSettings | null = null;
  /** Where it streams from: the connection, and when something came last. */
  #receiver: {
    readonly from: ModelPostgres;
    readonly host: string;
    readonly connection: number;
    heardAtMs: number;
    /** When WAL came last: an idle upstream sends nothing. */
    broughtAtMs: number;
  } | null = null;
  /** The walreceiver was told to end, and hangs in the sync that it ends with. */
  #isReceiverEnding = false;
  #senders = new Map<ModelPostgres, Sender>();
  #connections = 0;

  constructor(name: string, world: ModelWorld) {
    this.name = name;
    this.#world = world;
  }

  /** Only a restart ends it. */
  get isSick(): boolean {
    return this.isRunning && this.sickness?.server === this.server;
  }

  get isRunning(): boolean {
    return this.kind === "standby" || this.kind === "primary";
  }

  /** Replay cannot get beyond this many records. */
  get readable(): number {
    return this.damage?.of === this.wal ? this.damage.at : this.wal.length;
  }

  /** It takes connections. */
  get isOpen(): boolean {
    return this.isRunning && this.consistentAt === null && this.replay.isOpen && this.shutBy === null;
  }

  /** The minimum recovery point in its control file, up to which a server that starts takes no connections. */
  get minRecoveryPoint(): { readonly timeline: number; readonly lsn: number } | null {
    if (this.consistentAt !== null) return this.consistentAt;
    if (this.kind !== "standby" || (this.#isInCrashRecovery && !this.replay.isOpen)) return null;
    const lsn = this.replay.opensAt;
    return { timeline: this.ancestors.find(({ endLsn }) => lsn <= endLsn)?.timeline ?? this.timeline, lsn };
  }

  /** What keeps sessions out of a standby until it replays a record of a later time. */
  get shutBy(): LongTransaction["kind"] | null {
    const isConsistent = this.kind === "standby" && this.consistentAt === null && this.replay.isOpen;
    const last = isConsistent ? this.wal[this.replay.at - 1] : undefined;
    const kind = (last === undefined ? undefined : during.get(last)) ?? null;
    return kind === "savepoints" && this.#openedServer === this.server ? null : kind;
  }

  setLongTransaction(transaction: LongTransaction | null): void {
    this.longTransaction = transaction;
    if (this.kind === "primary") this.write({ id: -1, by: `${this.name}'s batch`, server: this.server });
  }

  /** Names its timeline by the first record on it; null: there is none yet, or no more. */
  get timelineMark(): string | null {
    return this.markAt(this.ancestors.at(-1)?.endLsn ?? 0);
  }

  /** The same for the timeline that began there. */
  markAt(beganAt: number): string | null {
    const first = beganAt < this.walFrom ? undefined : this.wal[beganAt];
    return first === undefined ? null : markOf(first);
  }

  /** Its sessions write nothing unless they ask for it themselves. */
  get isReadOnly(): boolean {
    return this.effective?.parameters?.["default_transaction_read_only"] === "on";
  }

  /** It receives nothing now: the archive has WAL for later. */
  get isLate(): boolean {
    return this.kind === "standby" && this.effective?.late !== undefined && this.effective.upstream === null;
  }

  /** The server that it streams from. */
  get source(): ModelPostgres | null {
    return this.#receiver?.from ?? null;
  }

  /** How many of its records it sends to others: a standby only what it has synced. */
  get #sendable(): number {
    return this.kind === "primary" ? this.wal.length : this.flushed;
  }

  get isReceiving(): boolean {
    return this.#receiver !== null;
  }

  // --- Its life ------------------------------------------------------------------------------------------------------

  /** @returns false if it ended before it took connections. */
  start(settings: ManagedSettings): boolean {
    if (this.kind !== "stopped" || this.isDiskStuck) return false;
    this.kind = "standby";
    this.isShutDownInRecovery = false;
    this.fatal = null;
    this.server += 1;
    if (!this.hasStandbySignal && !this.isFinal) this.#recoverFromCrash();
    this.hasStandbySignal = true;
    this.effective = settings;
    this.#publishRule();
    // A standby is not started with less than its WAL says.
    this.maxConnections.running = Math.max(this.maxConnections.wanted, this.maxConnections.inWal);
    const { records, pace } = this.#world.replayAgain();
    const end = this.wal.length;
    this.#endAtDamage();
    if (this.wal.length < end) this.beyondGap = { of: this.wal, timeline: this.timeline, end };
    this.replay.begin(this.wal.length, this.isFinal ? 0 : records, pace);
    // Before anything else a server syncs its directory.
    this.flushed = this.wal.length;
    this.isFinal = false;
    return true;
  }

  /** A successor keeps the first record of its timeline as its minimum recovery point until its first checkpoint. */
  #recoverFromCrash(): void {
    const fork = this.checkpointTimeline === this.timeline ? undefined : this.ancestors.at(-1);
    this.#isInCrashRecovery = fork === undefined;
    if (fork !== undefined) this.replay.retreat(fork.endLsn + 1);
  }

  #publishRule(): void {
    this.#isRulePublished = this.effective?.synchronousStandbyNames != null;
  }

  /** The checkpointer reads the settings before a checkpoint. */
  checkpoint(): void {
    this.#publishRule();
    if (this.kind === "primary") this.checkpointTimeline = this.timeline;
    if (this.vanished === "switched") this.vanished = "no";
  }

  /** A start and a promotion take the first damaged record for the end of the WAL. */
  #endAtDamage(): void {
    if (this.readable < this.wal.length) this.wal = this.wal.slice(0, this.readable);
  }

  /** Goes on as the primary that it ended as. */
  resume(settings: ManagedSettings): boolean {
    if (this.kind !== "stopped" || this.isDiskStuck || !this.isFinal) return false;
    this.kind = "primary";
    this.server += 1;
    this.isFinal = false;
    this.hasStandbySignal = false;
    this.effective = settings;
    this.#publishRule();
    this.maxConnections.running = this.maxConnections.wanted;
    this.maxConnections.inWal = this.maxConnections.running;
    return true;
  }

  /** The host's power goes. */
  losePower(): void {
    this.crash();
    this.wal = this.wal.slice(0, this.flushed);
    this.replay.at = Math.min(this.replay.at, this.flushed);
  }

  /** The postmaster is killed: what was written stays. */
  crash(): void {
    if (this.isRunning) {
      this.kind = "stopped";
      this.endedAtMs = this.#world.nowMs();
      this.#world.ended();
    }
    this.#disconnect();
    this.#senders.clear();
    this.#confirmedUpTo = 0;
    this.promotion = "none";
    this.isFrozen = false;
    this.isFinal = false;
    this.#unread = null;
  }

  /** A fast stop: a primary ends with a checkpoint, and lets connected standbys have it. */
  stop(): void {
    const canWrite = !this.isFrozen && !this.isDiskStuck;
    const isClean = this.kind === "primary" && canWrite;
    if (this.kind === "standby") this.isShutDownInRecovery = canWrite;
    if (isClean) {
      this.#append({ id: -1, by: `${this.name}'s end`, server: this.server, isShutdown: true });
      for (const standby of [...this.#senders.keys()]) {
        if (standby.isReceivingFrom(this)) standby.receiveAll();
      }
    }
    this.crash();
    this.isFinal = isClean;
  }

  reload(settings: ManagedSettings): void {
    if (!this.isRunning) return;
    if (this.isFrozen) {
      this.#unread = settings;
      return;
    }
    // Another name, or another address, stands in another `primary_conninfo`, and for that the walreceiver is started again.
    const isOther =
      this.effective !== null &&
      (this.effective.memberName !== settings.memberName ||
        this.effective.upstream?.host !== settings.upstream?.host ||
        this.effective.logical?.slotName !== settings.logical?.slotName);
    this.effective = settings;
    if (!this.isCheckpointerBusy) this.#publishRule();
    if (settings.upstream === null || isOther) this.#disconnect();
  }

  thaw(): void {
    this.isFrozen = false;
    if (this.#unread !== null) this.reload(this.#unread);
    this.#unread = null;
  }

  /** The promote file and the signal. */
  tellToPromote(takenTimeline = 0): void {
    this.#takenTimeline = takenTimeline;
    if (this.kind === "standby" && this.promotion === "none") this.promotion = "told";
  }

  /** One step out of recovery: the new timeline is there before the server leaves recovery. */
  promoteFurther(): void {
    if (this.isFrozen || this.isDiskStuck || this.kind !== "standby" || this.consistentAt !== null) return;
    // A promotion keeps all that there is, also what a running walreceiver brings after the signal (P10).
    this.receive(1);
    this.#disconnect();
    this.#endAtDamage();
    this.replay.run(this.wal.length);
    if (this.replay.at < this.wal.length) return;
    if (this.promotion === "told") {
      if (this.corruption !== null) this.#world.corrupted(`${this.corruption}, and is promoted`);
      this.promotion = "opening";
      const fork = { timeline: this.timeline as TimelineId, endLsn: this.wal.length as Lsn };
      this.ancestors = [...this.ancestors, fork];
      this.timeline = Math.max(this.timeline, this.#takenTimeline) + 1;
      this.newestHistory = Math.max(this.newestHistory, this.timeline);
    } else if (this.promotion === "opening") {
      this.promotion = "none";
      this.hasStandbySignal = false;
      this.kind = "primary";
      this.maxConnections.inWal = this.maxConnections.running;
      // The end of recovery is the first thing that stands on the new timeline.
      this.write({ id: -1, by: `${this.name}'s beginning`, server: this.server });
    }
  }

  // --- As a primary --------------------------------------------------------------------------------------------------

  /** A commit on a primary; it is acknowledged only when `acknowledgedUpTo` says so. */
  write(record: WalRecord): void {
    this.#append(record);
    this.#forgetWal();
  }

  /** A primary sends nothing that it has not synced. */
  #append(record: WalRecord): void {
    if (this.longTransaction?.server === this.server && record.isShutdown !== true)
      during.set(record, this.longTransaction.kind);
    this.wal.push(record);
    this.flushed = this.wal.length;
    this.replay.reach(this.wal.length);
  }

  #forgetWal(): void {
    if (this.stalledAt !== null) return;
    const wanted = [...this.slots.values()].map(({ restart }) => restart ?? Number.POSITIVE_INFINITY);
    const from = Math.min(this.wal.length - (this.raisedRecords ?? this.#world.recordsKept()), ...wanted);
    this.walFrom = Math.max(this.walFrom, from);
  }

  /** From where on a slot keeps WAL that is created now: the beginning of the last checkpoint. */
  get redo(): number {
    const at = this.kind === "primary" ? this.wal.length : this.replay.at;
    return Math.max(this.walFrom, at - (at % CHECKPOINT_RECORDS));
  }

  createSlot(name: string, isReserving: boolean): void {
    const { redo } = this;
    this.slots.set(
      name,
      isReserving ? { restart: redo, began: redo } : { restart: null, began: Number.POSITIVE_INFINITY },
    );
  }

  /** As far as this server is itself. */
  advanceSlot(name: string, toLsn: number): void {
    const slot = this.slots.get(name);
    if (slot === undefined || slot.restart === null) return;
    this.slots.set(name, { ...slot, restart: Math.max(slot.restart, Math.min(toLsn, this.replay.at)) });
  }

  /** A commit may be acknowledged because this standby has it. */
  countsOn(standby: ModelPostgres): boolean {
    const sender = this.#senders.get(standby);
    const names = this.effective?.synchronousStandbyNames?.names ?? [];
    return sender !== undefined && names.includes(sender.name);
  }

  /** Which of the primary's records may be acknowledged now: up to this LSN. */
  acknowledgedUpTo(): number {
    const rule = this.effective?.synchronousStandbyNames ?? null;
    if (rule === null || !this.#isRulePublished) return this.wal.length;
    for (const standby of this.#senders.keys()) {
      if (standby.corruption !== null && this.countsOn(standby) && standby.isReceivingFrom(this))
        this.#world.corrupted(`${standby.corruption}, and ${this.name} counts on it`);
    }
    this.#countConfirmations();
    return Math.min(this.wal.length, this.#confirmedUpTo);
  }

  #countConfirmations(): void {
    const rule = this.effective?.synchronousStandbyNames ?? null;
    if (rule === null || this.kind !== "primary") return;
    this.#confirmedUpTo = Math.max(this.#confirmedUpTo, this.confirmedByConnected());
  }

  /** What `pg_stat_replication` shows as confirmed. It is less than what was acknowledged once a standby has left. */
  confirmedByConnected(): number {
    const rule = this.effective?.synchronousStandbyNames ?? null;
    if (rule === null) return this.wal.length;
    const named = [...this.#senders.values()].filter(({ name }) => rule.names.includes(name));
    const positions = named.map(({ flushed }) => flushed).sort((a, b) => b - a);
    return positions[rule.k - 1] ?? 0;
  }

  /** How far a consumer of logical replication gets (`synchronized_standby_slots`). */
  get consumable(): number {
    const awaited = this.effective?.logical?.awaitedSlots ?? [];
    return Math.min(this.wal.length, ...awaited.map((name) => this.slots.get(name)?.restart ?? 0));
  }

  /** Somebody streams through this slot, or did and has not been found gone. */
  isOccupied(slot: string): boolean {
    this.#dropSilentSenders();
    return [...this.#senders.values()].some((sender) => sender.slot === slot);
  }

  /** `pg_stat_replication`. */
  connections(): readonly WalSender[] {
    this.#dropSilentSenders();
    const names = this.effective?.synchronousStandbyNames?.names ?? [];
    return [...this.#senders.values()].map(({ name, flushed, connection, heardAtMs, slot }) => ({
      ...(slot === null ? {} : { usesSlot: true as const }),
      pid: connection,
      role: REPLICATION_ROLE,
      client: name,
      replied: `${heardAtMs}`,
      name,
      state: "streaming",
      flushedLsn: flushed as Lsn,
      replayedLsn: flushed as Lsn,
      syncState: names.includes(name) ? "quorum" : "async",
    }));
  }

  #dropSilentSenders(): void {
    const nowMs = this.#world.nowMs();
    for (const [standby, { heardAtMs }] of this.#senders)
      if (nowMs - heardAtMs > SENDER_TIMEOUT_MS) this.#senders.delete(standby);
  }

  /** A standby connects. @returns the connection's number. */
  accept(standby: ModelPostgres): number {
    this.#connections += 1;
    // What it has flushed it says with its first message.
    const slot = standby.slotName;
    const sender = { connection: this.#connections, name: standby.standbyName, slot, flushed: 0 };
    this.#senders.set(standby, { ...sender, heardAtMs: this.#world.nowMs() });
    return this.#connections;
  }

  hear(standby: ModelPostgres, connection: number, flushed: number): void {
    const sender = this.#senders.get(standby);
    if (sender?.connection !== connection || this.isFrozen) return;
    sender.flushed = Math.max(sender.flushed, flushed);
    sender.heardAtMs = this.#world.nowMs();
    this.#countConfirmations();
    const slot = sender.slot === null ? undefined : this.slots.get(sender.slot);
    if (sender.slot !== null && slot !== undefined)
      this.slots.set(sender.slot, { ...slot, restart: flushed });
  }

  hangUp(standby: ModelPostgres, connection: number): void {
    if (this.#senders.get(standby)?.connection === connection) this.#senders.delete(standby);
  }

  knows(standby: ModelPostgres, connection: number): boolean {
    return this.#senders.get(standby)?.connection === connection;
  }

  // --- As a standby --------------------------------------------------------------------------------------------------

  /** `application_name`, as its upstream sees it. */
  get standbyName(): string {
    return this.effective?.upstream?.outside?.name ?? this.effective?.memberName ?? this.name;
  }

  /** `primary_slot_name`. */
  get slotName(): string | null {
    return this.effective?.logical?.slotName ?? null;
  }

  isReceivingFrom(upstream: ModelPostgres): boolean {
    return this.kind === "standby" && !this.isFrozen && this.#receiver?.from === upstream;
  }

  /** The walreceiver, as `pg_stat_wal_receiver` shows it. */
  lookAtReceiver(): WalReceiver | null {
    if (this.#receiver === null) return null;
    const forMs = Math.round(this.#world.nowMs() - this.#receiver.broughtAtMs);
    const status = this.isBeyondForkOf(this.#receiver.from) ? "waiting" : "streaming";
    const receiver = { upstream: `${this.#receiver.host}:5432`, status };
    const isReplayed = this.replay.at >= this.flushed;
    return forMs >= QUIET_MS ? { ...receiver, quiet: { forMs, isReplayed } } : receiver;
  }

  /** The server at an address, if a connection to it comes about. */
  reach(host: string): ModelPostgres | null {
    const other = this.#world.at(host);
    if (other === null) return null;
    return this.#world.carries(this.name, other.name) && this.#world.carries(other.name, this.name)
      ? other
      : null;
  }

  /** Its supervisor ends the walreceiver. */
  endReceiver(): void {
    if (!this.isFrozen) this.#disconnect();
  }

  endSenders(pids: readonly number[]): void {
    for (const [standby, { connection }] of this.#senders)
      if (pids.includes(connection)) this.#senders.delete(standby);
  }

  /** What it has received is synced. */
  #flush(): void {
    if (!this.isDiskStuck) this.flushed = this.wal.length;
  }

  /** All that its upstream has, and says so. */
  receiveAll(): void {
    this.receive(Number.POSITIVE_INFINITY);
    this.receive(0);
  }

  get isPaused(): boolean {
    const { running, inWal } = this.maxConnections;
    return this.pausedServer === this.server || (this.pausesAtLimit && running < inWal);
  }

  /** The startup process has a turn: a standby replays what is there. */
  replayFurther(): void {
    if (this.kind !== "standby" || this.isFrozen || this.isPaused) return;
    // While it streams it waits for the sync. Otherwise it reads its files, and in these is all that was written.
    this.replay.run(Math.min(this.readable, this.isReceiving ? this.flushed : this.wal.length));
    this.#becomeConsistent();
    if (this.replay.isOpen) this.#isInCrashRecovery = false;
    if (this.isOpen) this.#openedServer = this.server;
  }

  /** The walreceiver connects, receives up to `countMax` records, or finds that it cannot. */
  receive(countMax: number): void {
    if (this.kind !== "standby" || this.isFrozen) return;
    if (this.promotion !== "none" && !this.isReceiving) return;
    if (this.replay.isReplayingOwnWal || this.stuckServer === this.server) return;
    if (this.#isReceiverEnding) this.#disconnect();
    if (this.#isReceiverEnding) return;
    const host = this.effective?.upstream?.host;
    if (host === undefined) return;
    const upstream = this.#world.at(host);
    const comesThrough =
      upstream !== null && this.#world.carries(upstream.name, this.name) && !upstream.isFrozen;
    if (!comesThrough || this.isBehindFirewall) {
      this.#awaitSign();
      return;
    }
    if (this.#receiver !== null && !this.#isConnectedTo(upstream)) this.#disconnect();
    if (!upstream.isOpen || !this.#canFollow(upstream)) {
      this.#disconnect();
      return;
    }
    if (this.#receiver === null) {
      if (this.outdatedServer === this.server || !this.#world.carries(this.name, upstream.name)) return;
      // "replication slot … does not exist", or "… is active for PID …".
      const { slotName } = this;
      if (slotName !== null && (!upstream.slots.has(slotName) || upstream.isOccupied(slotName))) return;
      const broughtAtMs = this.#world.nowMs();
      this.#receiver = { from: upstream, host, connection: upstream.accept(this), heardAtMs: 0, broughtAtMs };
    }
    this.#receiver.heardAtMs = this.#world.nowMs();
    if (upstream.#sendable > this.wal.length && !this.isDiskStuck)
      this.#receiver.broughtAtMs = this.#world.nowMs();
    const { connection } = this.#receiver;
    // What came last time is synced by now, and what comes now is not yet.
    this.#flush();
    this.#take(upstream, countMax);
    if (this.isRunning) this.#say(upstream, connection);
  }

  /** A connection to a dead or frozen server stands until nothing has come for too long. */
  #awaitSign(): void {
    if (this.#receiver === null) return;
    if (this.#world.nowMs() - this.#receiver.heardAtMs > RECEIVER_TIMEOUT_MS) this.#disconnect();
  }

  #isConnectedTo(upstream: ModelPostgres): boolean {
    return this.#receiver?.from === upstream && upstream.knows(this, this.#receiver.connection);
  }

  #take(upstream: ModelPostgres, countMax: number): void {
    this.#switchTimeline(upstream);
    if (!this.isRunning) return;
    const wanted = this.isDiskStuck ? 0 : countMax;
    const end = Math.min(upstream.#sendable, upstream.endOf(this.timeline), this.wal.length + wanted);
    const last = this.wal.length - 1;
    if (last >= 0 && end > this.wal.length && upstream.wal[last] !== this.wal[last]) {
      // Nobody notices: its member may be frozen, and the server that it followed was built anew meanwhile.
      this.corruption ??= `${this.name} followed ${upstream.name} on timeline ${this.timeline} over another history`;
    }
    this.corruption ??= upstream.corruption;
    this.maxConnections.inWal = upstream.maxConnections.inWal;
    for (let at = this.wal.length; at < end; at += 1) {
      const record = upstream.wal[at];
      if (record !== undefined) this.wal.push(record);
    }
    this.#forgetWal();
    this.#switchTimeline(upstream);
  }

  /** WAL of a primary's history is put in its directory. @returns false if that does not go on where its own ends. */
  takeArchived(archive: ModelPostgres, upTo: number): boolean {
    const last = this.wal.length - 1;
    if (last >= 0 && archive.wal[last] !== this.wal[last]) return false;
    this.#switchTimeline(archive);
    for (let end = archive.endOf(this.timeline); this.wal.length < Math.min(end, upTo);) {
      this.wal.push(...archive.wal.slice(this.wal.length, Math.min(end, upTo)));
      this.#switchTimeline(archive);
      end = archive.endOf(this.timeline);
    }
    this.flushed = this.wal.length;
    return this.wal.length >= upTo;
  }

  /** By position alone, as PostgreSQL does. */
  #becomeConsistent(): void {
    if (this.consistentAt === null || this.replay.at < this.consistentAt.lsn) return;
    const { lsn, record } = this.consistentAt;
    if (this.wal[lsn - 1] !== record)
      this.corruption ??= `${this.name} has files of a history that its WAL is not of`;
    this.consistentAt = null;
  }

  #say(upstream: ModelPostgres, connection: number): void {
    const { flushed } = this;
    const { server } = upstream;
    this.#world.send(this.name, upstream.name, () => {
      if (upstream.server === server) upstream.hear(this, connection, flushed);
    });
  }

  #disconnect(): void {
    if (this.#receiver === null) return;
    // A walreceiver that ends syncs what it has, and does not end before that.
    if (this.isRunning) this.#flush();
    this.#isReceiverEnding = this.isRunning && this.flushed < this.wal.length;
    if (this.#isReceiverEnding) return;
    const { from, connection } = this.#receiver;
    const { server } = from;
    this.#receiver = null;
    this.#world.send(this.name, from.name, () => {
      if (from.server === server) from.hangUp(this, connection);
    });
  }

  /** Whether it has WAL beyond the point at which the other server's history left its timeline. */
  isBeyondForkOf({ ancestors }: ModelPostgres, end = this.wal.length): boolean {
    return ancestors.some(({ timeline, endLsn }) => timeline === this.timeline && endLsn < end);
  }

  /** As PostgreSQL decides: by the system identifier, timeline numbers and fork points alone. */
  #canFollow(upstream: ModelPostgres): boolean {
    if (this.system !== upstream.system) return false;
    if (upstream.endOf(this.timeline) < 0) return false;
    // A standby that is beyond the fork, or ahead on the same timeline, connects once it has replayed its WAL, and is accepted
    // while the upstream's part of that timeline ends in its last segment. It receives nothing, but reports its position, which
    // the upstream compares without the timeline (P8).
    if (this.wal.length > upstream.endOf(this.timeline)) {
      const segmentStart = this.wal.length - (this.wal.length % SEGMENT_RECORDS);
      return this.replay.at >= this.wal.length && segmentStart <= upstream.endOf(this.timeline);
    }
    return this.wal.length >= upstream.walFrom;
  }

  #switchTimeline(upstream: ModelPostgres): void {
    while (this.timeline !== upstream.timeline && this.wal.length === upstream.endOf(this.timeline)) {
      // The walreceiver syncs the end of a timeline before it asks for the next one.
      this.#flush();
      if (this.flushed < this.wal.length) return;
      const at = upstream.ancestors.findIndex(({ timeline }) => timeline === this.timeline);
      const next = upstream.ancestors[at + 1]?.timeline ?? upstream.timeline;
      // `checkTimeLineSwitch()` in xlogrecovery.c: what it needs lies on a timeline that is left here, and the server ends (PANIC).
      if (this.consistentAt !== null && next > this.consistentAt.timeline) {
        this.fatal = "PANIC: unexpected timeline ID, before reaching minimum recovery point";
        this.crash();
        return;
      }
      this.timeline = next;
      this.ancestors = upstream.ancestors.slice(0, at + 1);
      this.newestHistory = Math.max(this.newestHistory, this.timeline);
    }
  }

  /** Where a timeline ends in this server's history; -1 if it is no part of it. */
  endOf(timeline: number): number {
    if (timeline === this.timeline) return this.wal.length;
    return this.ancestors.find((each) => each.timeline === timeline)?.endLsn ?? -1;
  }

  // --- Its data ------------------------------------------------------------------------------------------------------

  /** What is on its disk, as a snapshot would have it. */
  files(): DataFiles {
    const { timeline, ancestors, newestHistory, system, walFrom, corruption, consistentAt } = this;
    const { checkpointTimeline, hasRoles, hasStandbySignal, isFinal, flushed } = this;
    const known = { timeline, ancestors, newestHistory, system, walFrom, corruption, consistentAt };
    return {
      ...known,
      checkpointTimeline,
      hasRoles,
      hasStandbySignal,
      isFinal,
      wal: this.wal.slice(0, flushed),
    };
  }

  /** Other files are in its place, while no server runs. Null: none. */
  mount(files: DataFiles | null): void {
    Object.assign(this, files ?? {});
    this.kind = files === null ? "absent" : "stopped";
    this.wal = [...(files?.wal ?? [])];
    this.flushed = this.wal.length;
    this.replay.reach(this.wal.length);
    this.slots.clear();
  }

  /** As pg_basebackup does. */
  copyFrom(source: ModelPostgres): void {
    this.slots.clear();
    this.wal = [...source.wal];
    this.flushed = this.wal.length;
    this.replay.reach(this.wal.length);
    this.walFrom = source.walFrom;
    this.corruption = source.corruption;
    this.timeline = source.timeline;
    this.ancestors = source.ancestors;
    this.system = source.system;
    this.checkpointTimeline = source.timeline;
    this.consistentAt = null;
    this.newestHistory = source.timeline;
    this.hasRoles = true;
    this.hasStandbySignal = true;
    this.isFinal = false;
    this.kind = "stopped";
  }

  /** Somebody starts it by hand, without a standby's signal, writes something, and ends it. */
  promoteAlone(): void {
    this.ancestors = [
      ...this.ancestors,
      { timeline: this.timeline as TimelineId, endLsn: this.wal.length as Lsn },
    ];
    this.timeline += 1;
    this.newestHistory = this.timeline;
    this.#append({ id: -1, by: `${this.name}'s restore`, server: this.server });
    this.replay.reach(this.wal.length);
    this.isFinal = true;
  }

  /** As pg_rewind does: back to the last common timeline, by number. @returns false where there is none. */
  rewindTo(source: ModelPostgres): boolean {
    const own = [
      ...this.ancestors,
      { timeline: this.timeline as TimelineId, endLsn: this.wal.length as Lsn },
    ];
    const common = own.filter(({ timeline }) => source.endOf(timeline) >= 0).at(-1);
    if (common === undefined) return false;
    const fork = Math.min(common.endLsn, source.endOf(common.timeline));
    if (fork > 0 && this.wal[fork - 1] !== source.wal[fork - 1]) {
      this.#world.corrupted(
        `${this.name} rewinds to ${common.timeline}:${fork} of ${source.name} over another history`,
      );
    }
    this.slots.clear();
    const record = source.wal.at(-1);
    const lsn = source.wal.length;
    this.consistentAt =
      record === undefined || lsn <= fork ? null : { timeline: source.timeline, lsn, record };
    this.newestHistory = source.timeline;
    this.corruption = source.corruption;
    this.replay.retreat(fork);
    // What was before the fork is kept.
    this.walFrom = Math.min(this.walFrom, fork);
    // The source's WAL is copied, too, but for what is written meanwhile.
    const began = source.ancestors.at(-1)?.endLsn ?? 0;
    this.wal = source.wal.slice(0, Math.max(fork, began + 1, lsn - WRITTEN_MEANWHILE));
    this.flushed = this.wal.length;
    this.timeline = source.timeline;
    this.ancestors = source.ancestors;
    this.hasStandbySignal = true;
    this.isFinal = false;
    return true;
  }
}
