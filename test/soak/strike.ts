/** What the troubles that last have in common: their lengths, and the moments that they wait for. */
import { type Part, processesOf } from "../faults/host-processes.ts";
import type { Cause } from "./causes.ts";
import type { Host } from "./host.ts";
import type { Scene } from "./scene.ts";
import type { World } from "./world.ts";

/** Seconds on both sides of the patience, and not so near that a busy machine decides which. */
export const PAUSES = ["1", "2", "3", "4", "10", "15"] as const;
export const MOMENTS = [
  "at-once",
  "at-once",
  "at-once",
  "at-once",
  "in-a-clone",
  "in-a-clone",
  "in-a-rewind",
] as const;
export type Moment = (typeof MOMENTS)[number];

/** For each copy: whose it is, the step that leads to it, and how long that may take. */
export const COPIES = {
  "in-a-clone": { on: "standby", part: "clone", step: "reinit host=standby", waitMs: 20_000 },
  "in-a-rewind": {
    on: "primary",
    part: "rewind",
    step: "cut host=primary from=all packets=both seconds=12",
    waitMs: 30_000,
  },
} as const;

const LOOK_MS = 60;
/** With it the copy of a small database takes long enough to be struck. */
const COPY_MEGABITS = 8;
/** Until a copy has its checkpoint or its list of files. */
const UNDER_WAY_MS = 1_500;

/** For an action's `company`. */
export const leadingTo = (when: Moment): readonly string[] => (when === "at-once" ? [] : [COPIES[when].step]);

/** For an action's `causes`. */
export function silence(
  hosts: readonly Host[],
  { when, seconds }: { readonly when: Moment; readonly seconds: string },
): readonly Cause[] {
  return [{ kind: "silences", hosts, ...(when !== "at-once" && { seconds: Number(seconds) }) }];
}

/** @param ends undo what has just been begun. */
export async function lasting(seconds: string, ...ends: readonly (() => void)[]): Promise<void> {
  await Bun.sleep(Number(seconds) * 1000);
  for (const end of ends) end();
}

/** @returns the processes as soon as there are any, and none if the time is up first. */
export async function awaitPart(
  world: World,
  host: Host,
  part: Part,
  waitMs: number,
  lookMs = LOOK_MS,
): Promise<readonly number[]> {
  const endMs = performance.now() + waitMs;
  while (!world.isOver && performance.now() < endMs) {
    const pids = processesOf(host.link, part);
    if (pids.length > 0) {
      world.say(`${part} runs on ${host.name}`);
      return pids;
    }
    await Bun.sleep(lookMs);
  }
  return [];
}

/** Strikes all the same if the moment does not come. */
export async function atMoment(
  { world, cast }: Scene,
  when: Moment,
  strike: () => Promise<void>,
): Promise<void> {
  if (when === "at-once") return strike();
  const { on, part, waitMs } = COPIES[when];
  const host = cast[on];
  const sources = world.servers.filter((each) => each !== host);
  // Beforehand: at full speed the copy is over before anybody has seen it.
  const ends = sources.map(({ link }) => world.network.slow(link, host.link, COPY_MEGABITS));
  const endMs = performance.now() + waitMs;
  // While its PostgreSQL still runs, a member only tries whether a copy can begin.
  while (!world.isOver && performance.now() < endMs && processesOf(host.link, "postmaster").length > 0)
    await Bun.sleep(4 * LOOK_MS);
  if ((await awaitPart(world, host, part, endMs - performance.now())).length > 0)
    await Bun.sleep(UNDER_WAY_MS);
  const isMet = processesOf(host.link, part).length > 0;
  world.say(`${host.name} makes ${isMet ? "a" : "no"} ${part} as the trouble strikes`);
  await strike();
  for (const end of ends) end();
}
