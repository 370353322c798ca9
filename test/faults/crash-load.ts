/** The applications' work that a crash finds under way, beside the writers. */
import { KINDS, runLoad } from "../support/load/load.ts";
import type { SeededRandom } from "../support/seeded-random.ts";
import type { Fault } from "./fault.ts";
import { type FaultCluster, LOGIN } from "./fault-cluster.ts";

export interface CrashLoad {
  /** The kinds and their choices, for the report. */
  readonly names: readonly string[];
  /** Ends the loads that keep others out: the writers have to show when the cluster takes writes again. */
  stopHindering(): void;
  /** @returns a sentence for each load that met an error which no crash explains. */
  stop(): Promise<readonly string[]>;
}

const KINDS_AT_ONCE = 2;
/** Longer than the calm before a fault, so that most faults find something held. */
const HOLD_MS = 3_000;

/** The clusters have PostgreSQL's default parameters and the default rules, so no kind is drawn that needs others. */
export function startCrashLoad(load: Fault["load"], cluster: FaultCluster, random: SeededRandom): CrashLoad {
  const fitting = KINDS.filter(
    ({ needs, hinders }) => needs === undefined && (hinders !== true || load === "any"),
  );
  const kinds = load === undefined ? [] : random.shuffle(fitting).slice(0, KINDS_AT_ONCE);
  const [injected, mended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const names: string[] = [];
  const running = Promise.allSettled(
    kinds.map((kind) => {
      const chosen = Object.fromEntries(
        // More bulk would only make the test longer.
        Object.entries(kind.choices).map(([name, words]) => [
          name,
          (name === "megabytes" ? words[0] : random.pick(words)) ?? "",
        ]),
      );
      names.push([kind.name, ...Object.values(chosen)].join(" "));
      return runLoad(kind, chosen, {
        database: LOGIN.database,
        servers: () => cluster.servers.filter(({ name }) => cluster.recorder.isOffered(name)),
        poolers: () => null,
        hasLogicalWal: false,
        random: random.fork(),
        holdMs: HOLD_MS,
        end: (kind.hinders === true ? injected : mended).promise,
        mustSucceed: false,
        // A crash may end any session.
        onEnded: () => {},
      });
    }),
  );
  return {
    names,
    stopHindering: injected.resolve,
    async stop() {
      injected.resolve();
      mended.resolve();
      return (await running).flatMap((each) => (each.status === "rejected" ? [String(each.reason)] : []));
    },
  };
}
