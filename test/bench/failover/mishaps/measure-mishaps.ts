/** One rival meets one mishap after the other, on the same cluster for as long as that heals. */
import { loadavg } from "node:os";
import { dirname } from "node:path";
import type { Clock } from "../../../../src/base/clock.ts";
import type { CleanUps } from "../../clean-ups.ts";
import { type Arena, openArena, prepareFor, until } from "../arena.ts";
import type { Rival, RivalServer } from "../rival.ts";
import { reached } from "../trial.ts";
import { ask, SLOW } from "../writers.ts";
import { ZombieWatch } from "../zombies.ts";
import type { Contender } from "./contenders.ts";
import type { Mishap } from "./mishap.ts";
import { type MishapSample, sampleLine } from "./mishaps-report.ts";
import { Sessions } from "./sessions.ts";

export interface MishapsOptions {
  readonly contender: Contender;
  /** Null: it is not on this machine. */
  readonly newRival: () => Rival | null;
  readonly mishaps: readonly Mishap[];
  /** The share of the rival's loop, from 0 to 1, that passes before each mishap. Patroni's results depend on it. */
  readonly phase: number;
  readonly cleanUps: CleanUps;
  readonly clock: Clock;
  readonly say: (line: string) => void;
  readonly keep: (sample: MishapSample) => void;
}

const SESSIONS = 20;
/** After the cause is gone, at the least: Patroni may act a whole `loop_wait` later. */
const WATCH_MS = 11_000;

/** @returns false if a mishap could not be measured. */
export async function measureMishaps(options: MishapsOptions): Promise<boolean> {
  const { contender, cleanUps, clock, say } = options;
  let arena: Arena | null = null;
  let isComplete = true;
  for (const mishap of options.mishaps) {
    try {
      arena ??= await enter(options);
      if (arena === null) {
        say(`bench: ${contender.title} is not on this machine, and is left out`);
        break;
      }
      const zombies = new ZombieWatch(clock);
      const sample = await meet(mishap, arena, options).finally(() => zombies.end());
      options.keep(sample);
      say(sampleLine(contender, sample));
      if (sample.isWhole) continue;
    } catch (error) {
      isComplete = false;
      say(`bench: ${contender.title}: ${mishap.name} was not measured: ${String(error)}`);
    }
    arena = null;
    await cleanUps.run();
  }
  await cleanUps.run();
  return isComplete;
}

async function enter({ newRival, cleanUps, clock }: MishapsOptions): Promise<Arena | null> {
  const rival = newRival();
  if (rival === null) return null;
  cleanUps.add(() => rival.hosts.remove());
  for (const [index, { dataDirectory }] of rival.servers.entries())
    rival.hosts.giveDisk(rival.hosts.host(index), dirname(dataDirectory));
  const arena = await openArena(rival, cleanUps, clock, SLOW);
  arena.writers.start();
  return arena;
}

async function meet(mishap: Mishap, arena: Arena, { phase, clock }: MishapsOptions): Promise<MishapSample> {
  const { rival, servers, writers, password } = arena;
  // Rows from before the mishap can be lost in it, too.
  const booksFromMs = clock.nowMs();
  // As for the failure that needs the longest rest: no mishap is judged by the one before it.
  await prepareFor("host-death", arena, clock);
  await clock.sleep(phase * (rival.loopMs ?? 0));
  const primary = await awaitPrimary(arena, clock);
  if (primary === undefined) throw new Error("no server takes writes");
  const host = rival.hosts.host(rival.servers.indexOf(primary));
  const sessions = new Sessions(primary, password, clock);
  try {
    await until(clock, "the sessions are open", async () => {
      await sessions.add();
      return sessions.count === SESSIONS;
    });
    await until(clock, "commits wait for a standby", () => isSynchronous(arena, primary));
    const [fromMs, atWallMs, load] = [clock.nowMs(), clock.wallMs(), loadavg()[0] ?? Number.NaN];
    await mishap.happen({ ...arena, primary, host, clock });
    await clock.sleep(WATCH_MS);
    const watchedMs = clock.nowMs();
    const isWhole = await reached(
      clock,
      async () => writers.allWriteSince(watchedMs) && (await servers.areWhole(rival.mode)),
    );
    const { stalls } = writers.silence(fromMs, clock.nowMs());
    const last = await awaitPrimary(arena, clock);
    const { system, version, settings } = rival;
    return {
      system,
      version,
      settings,
      mishap: mishap.name,
      atWallMs,
      load,
      stalls,
      sessions: SESSIONS,
      ended: await sessions.countEnded(),
      lost: last === undefined ? 0 : await writers.missing(last, booksFromMs),
      isReplaced: last !== undefined && last !== primary,
      isWhole: isWhole && last !== undefined,
    };
  } finally {
    await sessions.close();
  }
}

/** PostgreSQL itself confirms that a standby is synchronous, and that commits wait for its flush. */
async function isSynchronous({ servers }: Arena, primary: RivalServer): Promise<boolean> {
  return (await servers.areWhole("sync")) && (await ask(primary, "show synchronous_commit")) === "on";
}

/** On a busy machine one question may go unanswered. Undefined: no server takes writes, however often it is asked. */
async function awaitPrimary({ rival, servers }: Arena, clock: Clock): Promise<RivalServer | undefined> {
  let primary: RivalServer | undefined;
  await reached(clock, async () => {
    primary = rival.servers[(await servers.primary()) ?? -1];
    return primary !== undefined;
  });
  return primary;
}
