/** Who is measured how often, and what that costs in time. */
import { MODES, type Mode, type System, type Tuning } from "./rival.ts";
import { SCENARIOS, type Scenario } from "./scenario.ts";

export interface Entrant {
  readonly system: System;
  readonly tuning: Tuning;
}

/** The name by which one is chosen on the command line. */
export function nameOf({ system, tuning }: Entrant): string {
  return tuning !== "default" || system === "patroni" || system === "pg_auto_failover"
    ? `${system}-${tuning}`
    : system;
}

/** Another build of guacamole, where one is given. */
export const BESIDE: Entrant = { system: "guacamole", tuning: "beside" };

/** Ours, where one standby follows another, and members, a backup tool and a consumer of logical replication have slots. */
export const REPLICATING: Entrant = { system: "guacamole", tuning: "replicating" };

/** Ours, with the short times of `--timing lan` instead of the patience. */
export const LAN: Entrant = { system: "guacamole", tuning: "lan" };

const PATRONI_DEFAULT: Entrant = { system: "patroni", tuning: "default" };

export const ENTRANTS: readonly Entrant[] = [
  { system: "bare", tuning: "default" },
  { system: "guacamole", tuning: "default" },
  LAN,
  { system: "patroni", tuning: "tight" },
  PATRONI_DEFAULT,
  { system: "pg_auto_failover", tuning: "tight" },
  { system: "pg_auto_failover", tuning: "default" },
];

type Runs = Readonly<Record<Scenario, number>>;

export interface Effort {
  readonly entrants: readonly Entrant[];
  readonly modes: readonly Mode[];
  /** In the order in which they are done. */
  readonly scenarios: readonly Scenario[];
  runs(entrant: Entrant, scenario: Scenario): number;
  /** Of the comparison of small and large databases, and of few and many clients. */
  readonly independenceRuns: number;
}

/** The agent's freeze lasts a minute, however good its owner is. */
function sameRuns(runs: number, frozenAgent: number): Runs {
  return {
    crash: runs,
    "host-death": runs,
    partition: runs,
    "deaf-primary": runs,
    "frozen-postgres": runs,
    switchover: runs,
    "busy-crash": runs,
    "busy-switchover": runs,
    "frozen-agent": frozenAgent,
  };
}

/** docs/benchmarks.md shows these, as medians. */
export const PUBLISHED_SCENARIOS = [
  "crash",
  "busy-crash",
  "host-death",
  "switchover",
] as const satisfies readonly Scenario[];
export const PUBLISHED_RUNS = 3;

function quickRuns(_: Entrant, scenario: Scenario): number {
  return PUBLISHED_SCENARIOS.some((each) => each === scenario) ? PUBLISHED_RUNS : 0;
}

const FULL_RUNS: Readonly<Record<System, Runs>> = {
  bare: sameRuns(5, 0),
  guacamole: sameRuns(20, 3),
  patroni: sameRuns(3, 1),
  pg_auto_failover: sameRuns(3, 1),
};

export const QUICK: Effort = {
  entrants: ENTRANTS.filter(({ system, tuning }) => system !== "pg_auto_failover" || tuning === "tight"),
  modes: ["sync"],
  scenarios: SCENARIOS,
  runs: quickRuns,
  independenceRuns: 0,
};

export const FULL: Effort = {
  entrants: ENTRANTS,
  modes: MODES,
  scenarios: SCENARIOS,
  runs: ({ system }, scenario) => FULL_RUNS[system][scenario],
  independenceRuns: 5,
};

/** Each run is done to the empty cluster, and to the grown one. */
export const GROWN: Effort = {
  entrants: QUICK.entrants.filter(
    (entrant) => entrant !== LAN && entrant !== PATRONI_DEFAULT && entrant.system !== "pg_auto_failover",
  ),
  modes: ["sync"],
  scenarios: ["crash", "switchover"],
  runs: () => 4,
  independenceRuns: 0,
};

/** Says how often everything that has a name in `chosen` is done; nothing else is. */
export function chosenEffort(
  base: Effort,
  chosen: {
    readonly names: readonly string[];
    /** `crash`, or `crash=5` with its own number of runs. */
    readonly scenarios: readonly string[];
    readonly modes: readonly string[];
    readonly runs: number | null;
  },
): Effort {
  // Its system alone stands for ours with its defaults.
  const namesOf = (entrant: Entrant) =>
    entrant === REPLICATING || entrant === LAN ? [nameOf(entrant)] : [nameOf(entrant), entrant.system];
  const entrants = pick([...ENTRANTS, REPLICATING], chosen.names, namesOf, "rival");
  const named = new Map(chosen.scenarios.flatMap(namedScenario));
  const areNamed = named.size > 0;
  return {
    entrants: chosen.names.length === 0 ? base.entrants : entrants,
    modes: chosen.modes.length === 0 ? base.modes : pick(MODES, chosen.modes, (mode) => [mode], "mode"),
    scenarios: areNamed ? [...named.keys()] : base.scenarios,
    runs: (entrant, scenario) => {
      if (entrant.system === "bare" && scenario === "frozen-agent") return 0;
      const own = named.get(scenario) ?? null;
      if (own !== null) return own;
      // One that was asked for by name is measured, however quick all should be.
      const usual = areNamed ? Math.max(1, base.runs(entrant, scenario)) : base.runs(entrant, scenario);
      if (chosen.runs === null || usual === 0) return usual;
      return scenario === "frozen-agent" ? Math.min(usual, chosen.runs) : chosen.runs;
    },
    independenceRuns: base.independenceRuns,
  };
}

function namedScenario(text: string): readonly (readonly [Scenario, runs: number | null])[] {
  const [, name = text, runs] = /^(.+)=(\d+)$/.exec(text) ?? [];
  const found = pick(SCENARIOS, [name], (scenario) => [scenario], "scenario");
  return found.map((scenario) => [scenario, runs === undefined ? null : Number(runs)]);
}

export function pick<T>(
  all: readonly T[],
  names: readonly string[],
  namesOf: (each: T) => readonly string[],
  what: string,
): readonly T[] {
  if (names.length === 0) return all;
  for (const name of names) {
    if (!all.some((each) => namesOf(each).includes(name)))
      throw new Error(`there is no ${what} ${name}; there are ${all.flatMap(namesOf).join(", ")}`);
  }
  return all.filter((each) => namesOf(each).some((name) => names.includes(name)));
}
