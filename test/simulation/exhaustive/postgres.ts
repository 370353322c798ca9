/**
 * What a PostgreSQL server does, as far as a failover depends on it. Each function cites its beliefs (P1 and so on), which
 * `roadmap/0002-failover.md` lists with their tests on real servers.
 *
 * A position is a number of WAL records, and servers are numbered from 0. Whatever PostgreSQL does within milliseconds happens at once,
 * unless the step is given the `Mishap` that makes it a step of its own.
 */

/** Any record may be a commit. PostgreSQL never looks at these fields: they only let the search tell two histories apart. */
export interface WalRecord {
  readonly writer: number;
  readonly epoch: number;
  readonly timeline: number;
}

/** `ANY k (standbys)`. */
export interface Rule {
  readonly k: number;
  readonly standbys: readonly number[];
}

export interface Settings {
  readonly upstream: number | null;
  readonly rule: Rule | null;
}

/** What survives a crash. The world has no WAL that is not flushed, because nobody sends or confirms such WAL (P1). */
export interface Data {
  readonly self: number;
  readonly records: readonly WalRecord[];
  readonly timeline: number;
  readonly ancestors: readonly { readonly timeline: number; readonly end: number }[];
  /** After a rewind, the server accepts no session before it has replayed up to here. Null if it has all that WAL. */
  readonly needsWalUpTo: number | null;
  /** The record after this position cannot be replayed. */
  readonly damagedAt: number | null;
  /** Whether the last record is a primary's shutdown checkpoint. */
  readonly isShutDown: boolean;
}

/** The primary's process for one standby. Its position may still count after the standby has gone (P4). */
export interface WalSender {
  readonly standby: number;
  readonly flushed: number;
  readonly isConnected: boolean;
  /** The rule that this process has loaded. */
  readonly rule: Rule | null;
}

export interface Server extends Data, Settings {
  readonly mode: "witness" | "stopped" | "starting" | "standby" | "promoting" | "primary" | "stopping";
  readonly replayed: number;
  readonly isReplayingOwnWal: boolean;
  /** The server to which the WAL receiver is connected. */
  readonly receiver: number | null;
  readonly isCutOff: boolean;
  /** Whether the member's queries get no answer. Replication, commits and signals go on meanwhile. */
  readonly isUnresponsive: boolean;
  /** Whether the checkpointer has told the sessions that there is a rule. */
  readonly doCommitsWait: boolean;
  readonly senders: readonly WalSender[];
  /** The epoch in which the server got the promote signal, and the highest timeline that its history files name. */
  readonly promotion: { readonly epoch: number; readonly takenTimeline: number } | null;
}

/** The ways in which PostgreSQL can be slower or less thorough than usual, each with its words for the trace. */
export const MISHAPS = {
  slowStart: "its start is slow",
  slowPromotion: "its promotion is slow",
  lateReceiver: "its WAL receiver goes on",
  lateSenders: "its WAL senders do not reload yet",
  lateCheckpointer: "its checkpointer does not reload yet",
  shortRewind: "pg_rewind misses the last record",
  emptyRewind: "pg_rewind sees no divergence in the control file",
} as const;
export type Mishap = keyof typeof MISHAPS;

/** Every server begins with these records, and replays from their end after a start. */
export const FIRST_RECORDS: readonly WalRecord[] = [
  { writer: 0, epoch: 0, timeline: 1 },
  { writer: 0, epoch: 1, timeline: 2 },
];

const NO_PROCESSES: Omit<Server, keyof Data> = {
  mode: "stopped",
  upstream: null,
  rule: null,
  replayed: 0,
  isReplayingOwnWal: false,
  receiver: null,
  isCutOff: false,
  isUnresponsive: false,
  doCommitsWait: false,
  senders: [],
  promotion: null,
};

export const isServing = ({ mode }: Server): boolean => mode !== "stopped" && mode !== "starting";

export const answersQueries = ({ mode, isUnresponsive }: Server): boolean =>
  !isUnresponsive && (mode === "standby" || mode === "promoting" || mode === "primary");

export const mayBePrimary = ({ mode }: Server): boolean =>
  mode === "promoting" || mode === "primary" || mode === "stopping";

// ---- start, replay and stop ----

/** Returns the server after an immediate stop or a power cut, which keep all flushed WAL (P1). */
export const stopped = (data: Data): Server => ({ ...data, ...NO_PROCESSES });

/** Starts a server as a standby. It has its rule from the start (P7), and replays all its WAL before it connects (P2). */
export function start(server: Server, settings: Settings, mishap: Mishap | null): Server {
  const starting: Server = {
    ...server,
    ...settings,
    mode: "starting",
    isShutDown: false,
    doCommitsWait: settings.rule !== null,
    replayed: FIRST_RECORDS.length,
    isReplayingOwnWal: true,
  };
  return mishap === "slowStart" && canReplay(starting)
    ? starting
    : replayTo(starting, replayableEnd(starting));
}

export const replayableEnd = ({ damagedAt, records }: Data): number => damagedAt ?? records.length;

export const canReplay = (server: Server): boolean =>
  server.mode !== "stopped" && server.replayed < replayableEnd(server);

export function replayTo(server: Server, replayed: number): Server {
  if (replayed < replayableEnd(server)) return { ...server, replayed };
  const caughtUp = { ...server, replayed, isReplayingOwnWal: false };
  // A rewound server goes on starting until it has the WAL that its source had (P11).
  if (replayed < (server.needsWalUpTo ?? 0)) return caughtUp;
  return { ...caughtUp, needsWalUpTo: null, mode: server.mode === "starting" ? "standby" : server.mode };
}

/** A server may accept sessions long before it has replayed its own WAL (P3). */
export function openEarly(server: Server): Server | null {
  return server.mode === "starting" && server.needsWalUpTo === null ? { ...server, mode: "standby" } : null;
}

/** A clean shutdown writes one last record, which standbys can still receive (P12). */
export const beginShutdown = (server: Server): Server => ({
  ...write(server),
  mode: "stopping",
  senders: [],
});

// ---- settings ----

/** Each process reloads by itself: the WAL receiver (P5), each WAL sender (P6) and the checkpointer (P7). */
export function reload(server: Server, { upstream, rule }: Settings, mishap: Mishap | null): Server {
  const keepsReceiver = server.receiver === upstream || mishap === "lateReceiver";
  const isCheckpointerLate = server.rule === null ? mishap === "lateCheckpointer" : !server.doCommitsWait;
  const senders = server.senders.map((sender) =>
    mishap === "lateSenders" || isLate(sender, server) ? sender : { ...sender, rule },
  );
  const receiver = keepsReceiver ? server.receiver : null;
  return withTimelySenders({
    ...server,
    upstream,
    rule,
    receiver,
    senders,
    doCommitsWait: rule !== null && !isCheckpointerLate,
  });
}

export const isLate = (sender: WalSender, server: Server): boolean =>
  !Bun.deepEquals(sender.rule, server.rule);

/** `sync_state` shows whether a WAL sender's own rule names its standby, and does not show k (P6). */
export const isNamed = (standby: number, rule: Rule | null): boolean =>
  rule?.standbys.includes(standby) === true;

export function reloadSender(server: Server, late: WalSender): Server {
  const senders = server.senders.map((sender) =>
    sender === late ? { ...sender, rule: server.rule } : sender,
  );
  return withTimelySenders({ ...server, senders });
}

/** The one assumption about time: once `sync_state` shows no late WAL sender, all reload before the member's second check. */
function withTimelySenders(server: Server): Server {
  const isShownLate = ({ standby, rule, isConnected }: WalSender) =>
    isConnected && isNamed(standby, rule) !== isNamed(standby, server.rule);
  if (server.senders.some(isShownLate)) return server;
  return { ...server, senders: server.senders.map((sender) => ({ ...sender, rule: server.rule })) };
}

/** The checkpointer reloads before it begins a checkpoint (P7). */
export const checkpoint = (server: Server): Server => ({ ...server, doCommitsWait: server.rule !== null });

// ---- streaming ----

/** Returns where a timeline ends in the server's history. Null if that history has no such timeline. */
function endOf(timeline: number, { records, ancestors, timeline: newest }: Data): number | null {
  return timeline === newest
    ? records.length
    : (ancestors.find((each) => each.timeline === timeline)?.end ?? null);
}

/**
 * Connects or disconnects the WAL receiver. It starts only when replay has caught up (P2). The source accepts every timeline whose
 * number is in its history, also from a standby that is beyond the fork (P8).
 */
export function withReceiver(server: Server, source: Server): Server {
  if (!isServing(source) || server.isCutOff || endOf(server.timeline, source) === null)
    return { ...server, receiver: null };
  const wantsWal = !mayBePrimary(server) && server.replayed === server.records.length;
  return wantsWal ? { ...server, receiver: source.self } : server;
}

/** A standby reports the end of its flushed WAL at once, without its timeline (P4, P8). */
export function withSender(primary: Server, standby: Server): Server {
  const last = primary.senders.find((each) => each.standby === standby.self);
  const rule = last?.isConnected ? last.rule : primary.rule;
  const sender =
    standby.receiver === primary.self
      ? { standby: standby.self, flushed: standby.records.length, isConnected: true, rule }
      : last && { ...last, isConnected: false };
  if (sender === undefined) return primary;
  const senders = [...primary.senders.filter((each) => each !== last), sender].sort(
    (a, b) => a.standby - b.standby,
  );
  return withTimelySenders({ ...primary, senders });
}

/** Moves a standby to its source's next timeline, which happens only once it has replayed exactly up to the fork (P9). */
export function switchTimeline(server: Server, source: Server): Server | null {
  const at = source.ancestors.findIndex(({ timeline }) => timeline === server.timeline);
  const fork = source.ancestors[at]?.end;
  if (fork !== server.records.length || fork !== server.replayed) return null;
  const timeline = source.ancestors[at + 1]?.timeline ?? source.timeline;
  return { ...server, timeline, ancestors: source.ancestors.slice(0, at + 1) };
}

/** Flushes the source's next record, without replaying it. PostgreSQL compares timeline numbers and positions, never contents (P8). */
export function receive(server: Server, source: Server): Server | null {
  const { records, timeline } = server;
  const next = records.length < (endOf(timeline, source) ?? 0) ? source.records[records.length] : undefined;
  if (next !== undefined) return { ...server, records: [...records, next] };
  const switched = switchTimeline(server, source);
  return switched === null ? null : receive(switched, source);
}

// ---- a primary ----

/** Only a stop takes the promote signal back, and a WAL receiver goes on until the promotion ends (P10). */
export function signalPromotion(
  server: Server,
  promotion: Server["promotion"],
  mishap: Mishap | null,
): Server {
  if (server.mode !== "standby") return server;
  const promoting: Server = { ...server, mode: "promoting", promotion };
  return mishap === "slowPromotion" ? promoting : completePromotion(promoting);
}

/** A promotion replays all WAL up to the first damage, and begins the next free timeline there (P10). */
export function completePromotion(server: Server): Server {
  const end = replayableEnd(server);
  return write({
    ...server,
    mode: "primary",
    records: server.records.slice(0, end),
    timeline: Math.max(server.timeline, server.promotion?.takenTimeline ?? 0) + 1,
    ancestors: [...server.ancestors, { timeline: server.timeline, end }],
    damagedAt: null,
    isReplayingOwnWal: false,
    receiver: null,
    isCutOff: false,
  });
}

export function write(server: Server): Server {
  const record = { writer: server.self, epoch: server.promotion?.epoch ?? 0, timeline: server.timeline };
  return { ...server, records: [...server.records, record], replayed: server.records.length + 1 };
}

/**
 * Returns the WAL up to the newest commit that a primary has acknowledged (P4, P7). Each WAL sender knows by its own rule whether it counts,
 * and any of those that count may release commits with its own k. So during a reload, a mixture of two rules applies (P6).
 */
export function acknowledgedBy(primary: Server): readonly WalRecord[] {
  const counted = primary.senders.filter(({ standby, rule }) => isNamed(standby, rule));
  const k = Math.min(...counted.map(({ rule }) => rule?.k ?? Infinity));
  const confirmed = counted.map(({ flushed }) => flushed).sort((a, b) => b - a)[k - 1] ?? 0;
  const end = primary.doCommitsWait ? confirmed : Infinity;
  return end > (primary.ancestors.at(-1)?.end ?? 0) ? primary.records.slice(0, end) : [];
}

// ---- copies ----

/** A clone has all WAL that its source had when the member's own server stopped (P11). */
export const clone = (server: Server, source: Server): Server =>
  stopped({ ...source, self: server.self, isShutDown: false });

/** `pg_rewind` trusts the timelines' numbers. It keeps the WAL that they show as common, and takes the rest from its source (P11). */
export function rewind(server: Server, source: Server, mishap: Mishap | null): Server {
  const timelines = [...server.ancestors.map(({ timeline }) => timeline), server.timeline];
  const common = timelines.findLast((timeline) => endOf(timeline, source) !== null) ?? 0;
  const fork = Math.min(endOf(common, server) ?? 0, endOf(common, source) ?? 0);
  if (server.timeline === source.timeline || fork === server.records.length || mishap === "emptyRewind")
    return server;
  const records = [...server.records.slice(0, fork), ...source.records.slice(fork)];
  const rewound = { ...clone(server, source), records };
  const isShort = mishap === "shortRewind" && records.length > (source.ancestors.at(-1)?.end ?? 0);
  return isShort ? { ...rewound, records: records.slice(0, -1), needsWalUpTo: records.length } : rewound;
}
