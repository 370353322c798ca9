import { promote } from "./operators.ts";
import type { PlantedBug } from "./planted-bugs.ts";
import { TwoSites, type Weather } from "./two-sites.ts";

const STEPS_OF_WEATHER = 4_000;
const STEPS_TO_HEAL = 30_000;
/** After so many an operator reads what a promotion waits for. */
const STEPS_OF_PATIENCE = 8_000;
const TRACE_TOLD = Number(process.env["TRACE_LINES"] ?? 80);

/** One history: the sites are linked, there are handovers in this weather, and then everything heals (Y3). @returns it at its end. */
export function live(seed: number, weather: Weather, bug: PlantedBug | null = null): TwoSites {
  const history = new TwoSites(seed, bug);
  history.hasSteadyHeartbeats = weather === "calm";
  try {
    becomeWhole(history, false);
    history.weather = weather;
    for (let step = 0; step < STEPS_OF_WEATHER; step += 1) history.step();
    history.heal();
    becomeWhole(history, weather === "forced");
    for (const site of history.sites) if (site.writer !== null) history.ledger.checkForks(site, site.writer);
  } catch (error) {
    if (error instanceof Error) {
      const [what] = error.message.split("\n");
      error.message = `seed ${seed}, ${weather}: ${what}\n${history.describe()}\n${history.trace.slice(-TRACE_TOLD).join("\n")}`;
    }
    throw error;
  }
  return history;
}

/** @param mayForce a promotion that was forced may wait for WAL that is gone, and its way out is to force it again. */
function becomeWhole(history: TwoSites, mayForce: boolean): void {
  for (let step = 1; step <= STEPS_TO_HEAL; step += 1) {
    if (history.isWhole()) return;
    history.step();
    if (!mayForce || step % STEPS_OF_PATIENCE !== 0) continue;
    for (const site of history.sites) if (site.state.following?.ending?.loss != null) promote(site);
  }
  throw new Error("Y3: the sites do not become whole");
}
