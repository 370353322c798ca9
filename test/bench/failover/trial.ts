/** One failure, from the moment it is done to the moment at which three stream again. */
import { statSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../../src/base/clock.ts";
import { postmasterPid, signal } from "./bench-hosts.ts";
import type { Rival, RivalServer } from "./rival.ts";
import type { Scenario } from "./scenario.ts";
import type { Servers } from "./servers.ts";
import { ask, type Stall, type Writers } from "./writers.ts";

export interface Trial {
  readonly atWallMs: number;
  /** The longest silence over all writers, from the failure until three stream again. */
  readonly gapMs: number;
  /** That silence and the shorter ones around it. Absent in samples that were kept without them. */
  readonly stalls?: readonly Stall[];
  /** The longest silence of any one of them. */
  readonly worstWriterMs: number;
  /**
   * Until three stream again: from the failure, or, where that has an end of its own (the host boots, the cut is mended,
   * what was frozen goes on), from that end. Null: it did not come in time.
   */
  readonly wholeMs: number | null;
  /** The former primary was rewound or cloned, and did not follow as it was. Absent in samples that were kept without it. */
  readonly wasRewound?: boolean;
  readonly acknowledged: number;
  /** Acknowledged rows that the primary does not have in the end. */
  readonly lost: number;
  /** What did not go as it should; then the times say only how long was waited. */
  readonly problem: string | null;
}

/** The slowest of all takes a minute; who has not gone on by then is said not to. */
export const WAIT_MS_MAX = 120_000;
const FROZEN_AGENT_MS = 60_000;
/** How long a cut or a frozen server lasts at least, and goes on after the writers have left. */
const STAYS_BROKEN_MS = 2_000;
const POLL_MS = 10;

export interface TrialPlace {
  readonly rival: Rival;
  readonly servers: Servers;
  readonly writers: Writers;
  readonly clock: Clock;
  /** Silences count until this resolves, too. It is given the time at which every writer had gone on. */
  readonly watch?: (wentOnMs: number) => Promise<void>;
  /** A primary that crashes has WAL that no standby has. Otherwise that is left to chance. */
  readonly diverges?: boolean;
}

export async function runTrial(scenario: Scenario, place: TrialPlace): Promise<Trial> {
  const { rival, servers, writers, clock, watch } = place;
  // How the benchmark builds the floor's third server anew is no part of a failover.
  const isFloor = rival.system === "bare";
  const primary = await servers.primary();
  if (primary === null) throw new Error("no server takes writes");
  const host = rival.hosts.host(primary);
  const isToDiverge = place.diverges === true && scenario === "crash";
  const senders = isToDiverge ? await diverge(serverOf(rival, primary)) : [];
  const fromMs = clock.nowMs();
  const fromWallMs = clock.wallMs();
  const newest = writers.newestConnection;
  const before = writers.acknowledgedCount;
  const left = (): boolean => writers.allLeft(primary);
  let problem: string | null = null;
  let wholeFromMs = fromMs;
  let wentOnMs = fromMs;

  const wait = async (what: string, isOver: () => Promise<boolean> | boolean) => {
    if (!(await reached(clock, isOver))) problem ??= `waited ${WAIT_MS_MAX / 1000} s in vain until ${what}`;
  };
  const waitForWriters = async (isOver = left) => {
    await wait("every writer resumes", isOver);
    if (isFloor && problem === null) await watch?.(clock.nowMs());
    wentOnMs = clock.nowMs();
  };

  switch (scenario) {
    case "crash":
    case "busy-crash": {
      const pid = postmasterPid(serverOf(rival, primary).dataDirectory);
      if (pid === null) throw new Error("the primary has no postmaster");
      for (const each of [pid, ...senders]) signal(each, "SIGKILL");
      await rival.react(scenario);
      await waitForWriters(() => left() || writers.allReconnectedSince(newest));
      await rival.restore(primary);
      break;
    }
    case "host-death": {
      await Promise.all([rival.hosts.die(host), rival.react(scenario)]);
      await waitForWriters();
      rival.hosts.mend();
      wholeFromMs = clock.nowMs();
      await rival.restore(primary);
      break;
    }
    case "partition":
    case "deaf-primary": {
      if (scenario === "partition") rival.hosts.cutOff(host);
      else rival.hosts.deafen(host);
      await rival.react(scenario);
      await waitForWriters();
      await clock.sleep(STAYS_BROKEN_MS);
      rival.hosts.mend();
      wholeFromMs = clock.nowMs();
      await rival.restore(primary);
      break;
    }
    case "frozen-postgres": {
      const frozen = rival.hosts.freeze(() => rival.hosts.postgresPids(host));
      try {
        await rival.react(scenario);
        await waitForWriters();
        await clock.sleep(STAYS_BROKEN_MS);
      } finally {
        rival.hosts.wake(frozen);
      }
      wholeFromMs = clock.nowMs();
      await rival.restore(primary);
      break;
    }
    case "switchover":
    case "busy-switchover": {
      await Promise.all([rival.switchover(), waitForWriters()]);
      await rival.restore(primary);
      break;
    }
    case "frozen-agent": {
      const frozen = rival.hosts.freeze(() => rival.agents(primary));
      try {
        await clock.sleep(FROZEN_AGENT_MS);
      } finally {
        rival.hosts.wake(frozen);
      }
      wholeFromMs = clock.nowMs();
      break;
    }
  }

  await wait("both standbys stream", () => servers.areWhole(rival.mode));
  const wholeMs = clock.nowMs() - wholeFromMs;
  if (!isFloor && problem === null) await watch?.(wentOnMs);
  const toMs = clock.nowMs();
  await wait("every writer writes", () => writers.allWriteSince(toMs));
  const { stalls, allMs, worstMs } = writers.silence(fromMs, isFloor ? wentOnMs : toMs);
  const last = await servers.primary();
  return {
    atWallMs: fromWallMs,
    gapMs: allMs,
    stalls,
    worstWriterMs: worstMs,
    wholeMs: problem === null ? wholeMs : null,
    wasRewound: hasLabelSince(serverOf(rival, primary), fromWallMs),
    acknowledged: writers.acknowledgedCount - before,
    lost: last === null ? 0 : await writers.missing(serverOf(rival, last), fromMs),
    problem: last === null ? (problem ?? "no server takes writes in the end") : problem,
  };
}

/** Stops the WAL senders, and writes a record that they cannot send. @returns their process ids. */
export async function diverge(primary: RivalServer): Promise<readonly number[]> {
  const listed = await ask(primary, "select json_agg(pid)::text from pg_stat_replication");
  const senders = JSON.parse(String(listed)) as readonly number[];
  for (const pid of senders) signal(pid, "SIGSTOP");
  await ask(
    primary,
    "select set_config('synchronous_commit', 'local', false), pg_logical_emit_message(true, 'bench', '')",
  );
  return senders;
}

/** A rewind and a clone write a backup label, which the server renames when it starts. */
export function hasLabelSince({ dataDirectory }: RivalServer, wallMs: number): boolean {
  const label = statSync(join(dataDirectory, "backup_label.old"), { throwIfNoEntry: false });
  return label !== undefined && label.mtimeMs > wallMs;
}

export async function reached(clock: Clock, isOver: () => Promise<boolean> | boolean): Promise<boolean> {
  const untilMs = clock.nowMs() + WAIT_MS_MAX;
  for (;;) {
    if (await isOver()) return true;
    if (clock.nowMs() > untilMs) return false;
    await clock.sleep(POLL_MS);
  }
}

function serverOf(rival: Rival, index: number) {
  const found = rival.servers[index];
  if (found === undefined) throw new Error(`there is no server ${index}`);
  return found;
}
