/**
 * Faults, one after the other, on a cluster that is used as long as it is whole. After each: was it as expected while it
 * lasted, is the cluster whole again by itself, and was every promise kept?
 */

import { appendFileSync } from "node:fs";
import { defined } from "../../src/base/assert.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { SeededRandom } from "../support/seeded-random.ts";
import { startCrashLoad } from "./crash-load.ts";
import type { Fault, Injected, Scene, Setup } from "./fault.ts";
import type { FaultCluster } from "./fault-cluster.ts";
import { findUntoldLoss } from "./history-judge.ts";
import { type Acknowledgement, complain, longestSilenceMs } from "./judge.ts";
import { checkSet, describeFindings } from "./set-checker.ts";
import { nameOf } from "./set-readers.ts";
import { bringUp } from "./setups.ts";

export interface SuiteOptions {
  readonly seed: number;
  readonly freezeMs: number;
  readonly rollingMs: number;
  /** One line of JSON for each fault goes there; nowhere if null. */
  readonly reportFile: string | null;
  readonly say: (line: string) => void;
}

/** What one fault did. Times in milliseconds, from its beginning if they do not say otherwise. */
export interface Outcome {
  readonly fault: string;
  readonly setup: Setup;
  readonly seed: number;
  readonly what: string;
  readonly primary: string;
  readonly leader: string;
  readonly hasMoved: boolean;
  /** The first acknowledgement of an insert that was sent after the fault, in the next reign if this one ended. Null: none before it was mended. */
  readonly writableMs: number | null;
  /** The longest silence of all writers, until it was whole again. */
  readonly silenceMs: number;
  readonly lastedMs: number;
  /** From mending to whole. */
  readonly wholeAfterMs: number | null;
  readonly acknowledged: number;
  readonly unknown: number;
  /** Acknowledged rows that are gone. */
  readonly lost: number;
  /** Empty: passed. */
  readonly broken: readonly string[];
}

const NOTHING_SEEN: Omit<Outcome, "fault" | "setup" | "seed" | "broken"> = {
  what: "nothing",
  primary: "",
  leader: "",
  hasMoved: false,
  writableMs: null,
  silenceMs: 0,
  lastedMs: 0,
  wholeAfterMs: null,
  acknowledged: 0,
  unknown: 0,
  lost: 0,
};
/** Between two faults, so that one does not hide behind the other. */
const CALM_MS = 500;
const QUIET_PERCENT = 25;
const BALANCED_PERCENT = 50;

export class Suite {
  readonly outcomes: Outcome[] = [];
  readonly #options: SuiteOptions;
  #cluster: { readonly setup: Setup; readonly cluster: FaultCluster } | null = null;

  constructor(options: SuiteOptions) {
    this.#options = options;
  }

  /** @returns whether all passed. */
  async run(faults: readonly Fault[], repetitions = 1): Promise<boolean> {
    try {
      for (let turn = 0; turn < repetitions; turn += 1) {
        const seed = this.#options.seed + turn;
        const random = new SeededRandom(seed);
        for (const setup of new Set(faults.map(setupOf))) {
          const ofSetup = faults.filter((fault) => setupOf(fault) === setup);
          for (const fault of random.shuffle(ofSetup)) await this.#suffer(fault, seed, random.fork());
        }
      }
    } finally {
      await this.#drop();
    }
    return this.outcomes.every(({ broken }) => broken.length === 0);
  }

  async #suffer(fault: Fault, seed: number, random: SeededRandom): Promise<void> {
    const { freezeMs, rollingMs, reportFile, say } = this.#options;
    let cluster: FaultCluster;
    try {
      cluster = await this.#whole(setupOf(fault));
    } catch (error) {
      const why = `no cluster for it: ${error instanceof Error ? error.message : String(error)}`;
      this.outcomes.push({ ...NOTHING_SEEN, fault: fault.name, setup: setupOf(fault), seed, broken: [why] });
      say(`FAILED  ${fault.name}: ${why}`);
      return;
    }
    const outcome = await suffer(fault, cluster, { seed, random, freezeMs, rollingMs });
    this.outcomes.push(outcome);
    if (reportFile !== null) appendFileSync(reportFile, `${JSON.stringify(outcome)}\n`);
    say(describeOutcome(outcome));
    if (outcome.broken.length === 0) return;
    say(`${await cluster.describe()}\nSEED=${seed}: '${fault.name}' failed:\n${outcome.broken.join("\n")}\n`);
    await this.#drop();
  }

  async #whole(setup: Setup): Promise<FaultCluster> {
    if (this.#cluster?.setup === setup) return this.#cluster.cluster;
    await this.#drop();
    const cluster = await bringUp(setup);
    this.#cluster = { setup, cluster };
    return cluster;
  }

  async #drop(): Promise<void> {
    const dropped = this.#cluster;
    this.#cluster = null;
    await dropped?.cluster.remove();
  }
}

interface Circumstances {
  readonly seed: number;
  readonly random: SeededRandom;
  readonly freezeMs: number;
  readonly rollingMs: number;
}

async function suffer(fault: Fault, cluster: FaultCluster, circumstances: Circumstances): Promise<Outcome> {
  const { seed, random, freezeMs, rollingMs } = circumstances;
  await cluster.untilWhole();
  const { recorder } = cluster;
  const isQuiet = fault.isQuiet ?? random.chance(QUIET_PERCENT);
  recorder.isBalanced = isQuiet || random.chance(BALANCED_PERCENT);
  recorder.isQuiet = isQuiet && fault.needsWriters !== true;
  const load = startCrashLoad(isQuiet ? undefined : fault.load, cluster, random.fork());
  await startPinnedWriters(fault, cluster);
  await realClock.sleep(CALM_MS + random.integer(0, CALM_MS));
  const before = defined(await cluster.seen(), "somebody answers");
  const reign = defined(before.reign, "there is a reign");
  const primary = cluster.local.member(reign.primary);
  const leader = cluster.local.member(defined(before.raft.leader, "there is a leader"));
  const standbys = random.shuffle(cluster.othersThan(primary));
  const counts = { acknowledged: recorder.acknowledged.length, unknown: recorder.unknownCount };
  const lastFailover = (await cluster.failovers()).at(-1)?.number ?? 0;
  cluster.setReaders.beginSet();
  // The load may hold a lock that keeps a new session out, so the server is not asked.
  const timeline = defined(reign.timeline, "the primary has a timeline");
  const broken: string[] = [];
  const scene: Scene = { cluster, primary, leader, standbys, random, freezeMs, rollingMs };

  const askedMs = performance.now();
  const injected = await injectInto(fault, scene, broken);
  load.stopHindering();
  const fromMs = injected.beganMs ?? askedMs;
  const injectedMs = performance.now();
  const watched: Watched = { cluster, epoch: reign.epoch, timeline, injectedMs };
  recorder.isQuiet = isQuiet;
  if (isQuiet) await attempt(broken, () => stayQuiet(fault, injected, watched));
  // Writers that came back now would hide why the cluster is stuck.
  if (!isQuiet || broken.length === 0) {
    recorder.isQuiet = isQuiet && fault.expects === "nothing";
    await awaitExpected(fault, watched, broken);
    recorder.isQuiet = isQuiet;
  }
  await realClock.sleep(Math.max(0, (injected.lastsMs ?? 0) - (performance.now() - injectedMs)));
  await refuteFailover(fault, cluster, reign.epoch, broken);
  const mendedMs = performance.now();
  const stopped = load.stop();
  const wholeAfterMs = await awaitWhole(cluster, injected, mendedMs, broken);
  const toMs = performance.now();
  recorder.isQuiet = false;
  await cluster.pinnedWriters.stop();
  // Before anything is taken off the books.
  const since = recorder.acknowledged.slice(counts.acknowledged);
  broken.push(...(await stopped));
  let lost = 0;
  if (wholeAfterMs !== null) {
    await attempt(broken, async () => {
      if (fault.mayLose !== true) broken.push(...(await judgeSet(cluster, fault, toMs)));
    });
    await attempt(broken, async () => {
      const gone = await cluster.findLost();
      const pinned = await cluster.pinnedWriters.findLost(cluster.serverOf(await cluster.primary()));
      broken.push(...complain("rows of the writers that keep to one address are missing", pinned));
      lost = gone.length + pinned.length;
      const failovers = (await cluster.failovers()).filter(({ number }) => number > lastFailover);
      broken.push(...findUntoldLoss(failovers, lost));
      if (fault.mayLose === true) cluster.forgive(gone);
      broken.push(...(await cluster.findBroken()));
    });
    await attempt(broken, async () => void broken.push(...((await injected.judge?.()) ?? [])));
  }
  const after = await cluster.seen();
  const hasMoved = after?.reign?.epoch !== reign.epoch;
  const firstMs = firstAcknowledgedMs(since, { injectedMs, timeline: hasMoved ? timeline + 1 : timeline });
  return {
    fault: fault.name,
    setup: setupOf(fault),
    seed,
    what: [
      injected.what,
      ...(load.names.length === 0 ? [] : [`under ${load.names.join(" and ")}`]),
      ...(isQuiet ? ["quiet"] : recorder.isBalanced ? ["writers through /primary"] : []),
    ].join("; "),
    primary: primary.name,
    leader: leader.name,
    hasMoved,
    writableMs: firstMs !== null && firstMs <= mendedMs ? Math.round(firstMs - fromMs) : null,
    silenceMs: Math.round(longestSilenceMs(since, fromMs, toMs)),
    lastedMs: Math.round(mendedMs - fromMs),
    wholeAfterMs,
    acknowledged: since.length,
    unknown: recorder.unknownCount - counts.unknown,
    lost,
    broken,
  };
}

/** Only synchronous replication without `degrade` promises that a row which a client has looked up survives. */
async function startPinnedWriters({ degrades }: Fault, cluster: FaultCluster): Promise<void> {
  const { durability } = defined(await cluster.seen(), "somebody answers");
  if (durability.mode === "quorum" && degrades !== true)
    cluster.pinnedWriters.start(cluster.serverOf(await cluster.primary()));
}

/**
 * Has the ledger behaved as one set, in the eyes of all who read it since the fault began, and once more now? Asked after every fault that
 * may lose nothing: any failover can lose what was shown, and two readers beside four writers are little load.
 */
async function judgeSet(
  cluster: FaultCluster,
  { endsPrimary = false }: Fault,
  wholeMs: number,
): Promise<readonly string[]> {
  const { setReaders } = cluster;
  await cluster.until("the whole set is read once more", WAIT_MS_MAX, async () =>
    setReaders.hasReadSince(wholeMs),
  );
  return describeFindings(checkSet(setReaders.history(endsPrimary)), nameOf);
}

async function injectInto(fault: Fault, scene: Scene, broken: string[]): Promise<Injected> {
  let injected: Injected = { what: "it could not be done" };
  await attempt(broken, async () => {
    injected = await fault.inject(scene);
  });
  return injected;
}

interface Watched {
  readonly cluster: FaultCluster;
  /** Both are of the reign that the fault found. */
  readonly epoch: number;
  readonly timeline: number;
  readonly injectedMs: number;
}

/** A failover has to end without any client's help. Any other fault lasts its time before the writers show whether writes go on. */
async function stayQuiet({ expects }: Fault, { lastsMs = 0 }: Injected, watched: Watched): Promise<void> {
  const { cluster, epoch } = watched;
  if (expects !== "failover") return realClock.sleep(lastsMs);
  await cluster
    .until("a load balancer finds a new primary while no client writes", WAIT_MS_MAX, async () => {
      const reign = (await cluster.seen())?.reign;
      if (reign == null || reign.epoch <= epoch) return false;
      return (await cluster.health(cluster.local.member(reign.primary))) === "writable";
    })
    .catch(async (error: unknown) => {
      // The logs are shown now, because the old primary's return ends the outage.
      process.stdout.write(`${await cluster.describe()}\n`);
      throw error;
    });
}

async function awaitExpected({ expects }: Fault, watched: Watched, broken: string[]): Promise<void> {
  if (expects === "nothing") return;
  const { cluster, injectedMs, timeline } = watched;
  const { acknowledged } = cluster.recorder;
  await attempt(broken, () =>
    cluster.until(`it is as expected while it lasts: ${expects}`, WAIT_MS_MAX, async () => {
      const later = acknowledged.slice(-200).filter(({ sentMs }) => sentMs > injectedMs);
      return later.some((each) => expects !== "failover" || each.timeline > timeline);
    }),
  );
}

async function refuteFailover(
  { expects }: Fault,
  cluster: FaultCluster,
  epoch: number,
  broken: string[],
): Promise<void> {
  if (expects !== "no failover") return;
  const seen = await cluster.seen();
  if (seen?.reign?.epoch !== epoch) broken.push(`the reign was ended: ${seen?.reign?.reason}`);
}

/** When the first insert was acknowledged that was sent after the fault, in this reign or a later one; null: none was. */
function firstAcknowledgedMs(
  acknowledged: readonly Acknowledgement[],
  from: { readonly injectedMs: number; readonly timeline: number },
): number | null {
  const times = acknowledged
    .filter(({ sentMs, timeline }) => sentMs > from.injectedMs && timeline >= from.timeline)
    .map(({ answeredMs }) => answeredMs);
  return times.length === 0 ? null : Math.min(...times);
}

/** @returns how long after `mendedMs`; null where it did not become whole. */
async function awaitWhole(
  cluster: FaultCluster,
  injected: Injected,
  mendedMs: number,
  broken: string[],
): Promise<number | null> {
  let wholeAfterMs: number | null = null;
  await attempt(broken, async () => {
    await injected.mend?.();
    wholeAfterMs = Math.max(0, Math.round((await cluster.untilWhole()) - mendedMs));
  });
  return wholeAfterMs;
}

/** What goes wrong is a finding, not the end: the rest is looked at all the same. */
async function attempt(broken: string[], work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    broken.push(error instanceof Error ? error.message : String(error));
  }
}

/** The kind of cluster that a fault wants. */
export function setupOf({ setup = "three" }: Fault): Setup {
  return setup;
}

export function describeOutcome(outcome: Outcome): string {
  const { fault, what, primary, leader, hasMoved, writableMs, silenceMs, lastedMs, wholeAfterMs, broken } =
    outcome;
  const ms = (value: number | null) => (value === null ? "–" : `${value} ms`);
  return [
    `${broken.length === 0 ? "passed" : "FAILED"}  ${fault} (${what}; primary ${primary}, leader ${leader})`,
    `        ${hasMoved ? "another reign" : "the same reign"}; writable after ${ms(writableMs)}, longest silence ${ms(silenceMs)}, ` +
      `lasted ${ms(lastedMs)}, whole ${ms(wholeAfterMs)} after it`,
  ].join("\n");
}
