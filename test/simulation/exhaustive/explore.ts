/** Visits every world that the bounds allow, breadth first, so the first broken law that it meets has the shortest trace. */
import { canonical } from "./canonical.ts";
import { firstWorld } from "./first-world.ts";
import { brokenLawOf } from "./laws.ts";
import { FIRST_RECORDS, type WalRecord } from "./postgres.ts";
import { ProgressCheck } from "./progress.ts";
import { stepsOf } from "./steps.ts";
import { type Bounds, keyOf, nameOf, type Step, type World } from "./world.ts";

export interface Outcome {
  /** `unfinished` says nothing about the worlds that were not visited, so it is a failure too. */
  readonly verdict: "safe" | "broken" | "unfinished";
  readonly stateCount: number;
  /** The number of steps to the farthest world that was visited. */
  readonly depth: number;
  /** The broken law, and the steps that lead to it. Empty for the other verdicts. */
  readonly report: string;
}

/** Shows each record that was written during the search as the number of its epoch. */
const describeWal = (records: readonly WalRecord[]): string =>
  `[${records
    .slice(FIRST_RECORDS.length)
    .map(({ epoch }) => epoch)
    .join(" ")}]`;

function describeWorld({ hosts, clients }: World): string {
  const servers = hosts.map(
    ({ server }) => `${nameOf(server.self)} ${server.mode} ${describeWal(server.records)}`,
  );
  return `${servers.join(", ")}; acknowledged ${describeWal(clients.acknowledged)}`;
}

function describeTrace(why: string, steps: readonly Step[]): string {
  const lines = steps.map(
    ({ text, world }, at) => `${String(at + 1).padStart(3)}. ${text}\n       ${describeWorld(world)}`,
  );
  return [why, "A number in brackets is a WAL record of that epoch.", ...lines, ""].join("\n");
}

/** Finds the steps to a world again, because only the key of each world's predecessor is kept. */
function stepsTo(
  key: string,
  predecessors: ReadonlyMap<string, string | null>,
  bounds: Bounds,
): readonly Step[] {
  const before = predecessors.get(key);
  if (before == null) return [];
  const steps = stepsTo(before, predecessors, bounds);
  const candidates = stepsOf(steps.at(-1)?.world ?? firstWorld(bounds), bounds);
  return [...steps, candidates.find(({ world }) => keyOf(world) === key) as Step];
}

export function explore(givenBounds: Bounds, stateCountMax: number): Outcome {
  const bounds = canonical(givenBounds);
  const progress = bounds.checksProgress ? new ProgressCheck(bounds) : null;
  let level = [firstWorld(bounds)];
  const predecessors = new Map<string, string | null>(level.map((world) => [keyOf(world), null]));
  for (let depth = 0; ; depth += 1) {
    const outcome = (verdict: Outcome["verdict"], report = "") => ({
      verdict,
      stateCount: predecessors.size,
      depth,
      report,
    });
    const nextLevel: World[] = [];
    for (const world of level) {
      const key = keyOf(world);
      const brokenLaw = brokenLawOf(world);
      const failure = brokenLaw === null ? progress?.stallOf(world) : { why: brokenLaw, steps: [] };
      if (failure != null)
        return outcome(
          "broken",
          describeTrace(failure.why, [...stepsTo(key, predecessors, bounds), ...failure.steps]),
        );
      if (predecessors.size > stateCountMax) return outcome("unfinished");
      for (const step of stepsOf(world, bounds)) {
        const nextKey = keyOf(step.world);
        if (predecessors.has(nextKey)) continue;
        predecessors.set(nextKey, key);
        nextLevel.push(step.world);
      }
    }
    if (nextLevel.length === 0) return outcome("safe");
    level = nextLevel;
  }
}
