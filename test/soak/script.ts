/**
 * What happens to one cluster, drawn in advance and written as text:
 *
 *     cluster major=18 durability=quorum …
 *     round
 *       0.0 switchover to=standby
 *       0.4 power-cut hosts=primary seconds=4
 *
 * The steps of a round begin so many seconds after it, in the middle of each other. Hosts are named by their roles at its beginning.
 */
import { defined } from "../../src/base/assert.ts";
import { SeededRandom } from "../support/seeded-random.ts";
import { drawData, USUAL_DATA } from "./data-shape.ts";
import { drawFeatures, formerRelease, LAYOUTS, madePossible, SHAPES, type Shape } from "./shape.ts";
import type { Action, Choices, Chosen } from "./subject.ts";

export interface Step {
  readonly afterSeconds: number;
  readonly action: Action;
  readonly chosen: Chosen<Choices>;
}

export type Round = readonly Step[];

export interface Script {
  readonly shape: Shape;
  readonly rounds: readonly Round[];
}

/** What this machine and this binary can do of the shapes. */
export type Possible = { readonly [Name in keyof typeof LAYOUTS]?: readonly Shape[Name][] };

/** Operators and troubles in one round. */
const MIXTURES = [
  [1, 0],
  [1, 0],
  [1, 1],
  [1, 1],
  [1, 1],
  [1, 2],
  [2, 0],
  [2, 1],
  [0, 1],
  [0, 2],
  [0, 0],
] as const;
const COMPANY_PERCENT = 90;
/** Of the rounds whose steps need no clients. */
const QUIET_PERCENT = 30;
const LOADS = [1, 2, 2, 3, 3, 4];
/** Loads have begun by then, and hold what they hold. */
const LEAD_SECONDS = 2;
/** Most operations take a few seconds, and their beginnings are the most crowded. */
const LATER_SECONDS = [0, 0.2, 0.4, 0.6, 0.8, 1, 1.3, 1.6, 2, 2.5, 3, 4, 6];

/**
 * The same seed gives the same script, as long as the actions are the same.
 *
 * @param focus one of them is in each round, beside what is drawn.
 */
export function drawScript(
  seed: number,
  rounds: number,
  actions: readonly Action[],
  possible: Possible,
  focus: readonly Action[] = [],
): Script {
  const random = new SeededRandom(seed);
  const shapes = { ...LAYOUTS, ...possible };
  const drawShape = (): Shape =>
    drawFeatures(
      random,
      madePossible({ ...choose(random, shapes), ...USUAL_DATA }),
      shapes.pooler.includes("yes"),
    );
  let shape = drawShape();
  const fits = (action: Action): boolean => action.fits?.(shape) !== false;
  while (!focus.every(fits)) shape = drawShape();
  // Each cluster does without some actions, so that the others meet each other more often.
  const fitting = actions.filter(fits);
  const used = fitting.filter(() => random.chance(65));
  const upgrade = formerRelease(shape) !== null ? actions.find(({ name }) => name === "upgrade") : undefined;
  return {
    // The data has a source of its own, so that its choices change no step of a seed.
    shape: drawData(new SeededRandom(~seed), shape),
    rounds: Array.from({ length: rounds }, (_, at) => {
      const given = (at === 0 ? upgrade : undefined) ?? (focus.length > 0 ? random.pick(focus) : undefined);
      const round = withCompany(random, drawRound(random, used, given), actions, fits);
      const solitary = round.find(({ action }) => action.isSolitary === true);
      if (solitary !== undefined && (given ?? solitary.action) === solitary.action) return [solitary];
      const rest = round.filter(({ action }) => action.isSolitary !== true);
      return given?.kind === "load" ? rest : perhapsQuiet(random, rest, actions);
    }),
  };
}

/** In a quiet round the step `quiet` replaces the loads. */
function perhapsQuiet(random: SeededRandom, round: Round, actions: readonly Action[]): Round {
  const steps = round.filter(({ action }) => action.kind !== "load");
  const mayBeQuiet = steps.every(({ action }) => action.kind === "trouble" || action.bearsQuiet === true);
  if (steps.length === 0 || !mayBeQuiet || !random.chance(QUIET_PERCENT)) return round;
  return [{ afterSeconds: 0, action: actionNamed("quiet", actions), chosen: {} }, ...steps];
}

/** A companion begins after its step, unless it is a load, and brings no company of its own. */
function withCompany(
  random: SeededRandom,
  drawn: Round,
  actions: readonly Action[],
  fits: (action: Action) => boolean,
): Round {
  const round = [...drawn];
  for (const { action: inviting, chosen, afterSeconds } of drawn)
    for (const line of inviting.company?.(chosen) ?? []) {
      const [name, ...words] = line.split(" ");
      const action = actionNamed(name, actions);
      if (!fits(action) || !hasRoom(round, action) || !random.chance(COMPANY_PERCENT)) continue;
      const later = Math.round(10 * (afterSeconds + (random.pick(LATER_SECONDS) ?? 0))) / 10;
      round.push({
        afterSeconds: action.kind === "load" ? 0 : later,
        action,
        chosen: readChoices(words, action.choices, choose(random, action.choices)),
      });
    }
  return round;
}

function hasRoom(round: Round, action: Action): boolean {
  return !round.some(
    ({ action: other }) => other === action || (other.kind === "alone" && action.kind === "operator"),
  );
}

function drawRound(random: SeededRandom, actions: readonly Action[], given: Action | undefined): Round {
  const [operators, troubles] = defined(random.pick(MIXTURES), "there are mixtures");
  const draw = (...kinds: readonly Action["kind"][]): readonly Action[] => {
    const lots = actions.flatMap((each) =>
      kinds.includes(each.kind) ? Array(each.weight ?? 1).fill(each) : [],
    );
    return lots.length === 0 ? [] : [random.pick(lots)];
  };
  const first = given === undefined ? (operators > 0 ? draw("operator", "alone") : []) : [given];
  // Two of one action would write into the same books.
  const second = operators > 1 && first[0]?.kind === "operator" ? draw("operator") : [];
  const drawn = [...first, ...second.filter((each) => each !== first[0])];
  for (let count = 0; count < troubles; count += 1) drawn.push(...draw("trouble"));
  const loads = new Set(Array.from({ length: random.pick(LOADS) ?? 0 }, () => draw("load")).flat());
  const step = (action: Action, afterSeconds: number): Step => ({
    afterSeconds,
    action,
    chosen: choose(random, action.choices),
  });
  const later = (at: number): number => LEAD_SECONDS + (at === 0 ? 0 : (random.pick(LATER_SECONDS) ?? 0));
  return [
    ...[...loads].filter((each) => each !== given).map((action) => step(action, 0)),
    ...random.shuffle(drawn).map((action, at) => step(action, action.kind === "load" ? 0 : later(at))),
  ];
}

function choose<C extends Choices>(random: SeededRandom, choices: C): Chosen<C> {
  return Object.fromEntries(
    Object.entries(choices).map(([name, words]) => [name, random.pick(words)]),
  ) as Chosen<C>;
}

/** One line. */
export function writeStep({ afterSeconds, action, chosen }: Step): string {
  return [afterSeconds.toFixed(1), action.name, ...wordsOf(chosen)].join(" ");
}

/** As `readScript` reads it. */
export function writeScript({ shape, rounds }: Script): string {
  const lines = rounds.flatMap((round) => ["round", ...round.map((step) => `  ${writeStep(step)}`)]);
  return `${[["cluster", ...wordsOf(shape)].join(" "), ...lines].join("\n")}\n`;
}

const wordsOf = (chosen: Chosen<Choices>): readonly string[] =>
  Object.entries(chosen).map(([name, word]) => `${name}=${word}`);

/** A choice that is left out is the first of its words. @throws {Error} with the line that cannot be read. */
export function readScript(text: string, actions: readonly Action[]): Script {
  let shape = readChoices([], SHAPES);
  const rounds: Step[][] = [];
  for (const line of text.split("\n")) {
    const [first = "", ...rest] = line.replace(/#.*/, "").trim().split(/\s+/);
    try {
      if (first === "cluster") shape = readChoices(rest, SHAPES);
      else if (first === "round") rounds.push([]);
      else if (first !== "") {
        const round = rounds.at(-1);
        if (round === undefined) throw new Error("a line 'round' comes before the first step");
        round.push(readStep(first, rest, actions));
      }
    } catch (error) {
      throw new Error(`'${line.trim()}': ${error instanceof Error ? error.message : String(error)}`);
    }
  }
  if (!Bun.deepEquals(shape, madePossible(shape)))
    throw new Error(
      "archive=pgbackrest needs major=15, and schedule=yes an archive; wal-disk=small needs origin=init; locale-provider, checksums and group-access need origin=adopted; builtin needs major=17 or later, and icu neither major=16 nor SQL_ASCII",
    );
  return { shape, rounds };
}

function readStep(seconds: string, [name, ...words]: readonly string[], actions: readonly Action[]): Step {
  if (!/^\d+(\.\d+)?$/.test(seconds)) throw new Error("a step begins with its seconds");
  const action = actionNamed(name, actions);
  return { afterSeconds: Number(seconds), action, chosen: readChoices(words, action.choices) };
}

/** @throws {Error} with the names that there are. */
export function actionNamed(name: string | undefined, actions: readonly Action[]): Action {
  const action = actions.find((each) => each.name === name);
  if (action === undefined) throw new Error(`the actions are ${actions.map((each) => each.name).join(", ")}`);
  return action;
}

function readChoices<C extends Choices>(
  words: readonly string[],
  choices: C,
  otherwise: Chosen<Choices> = {},
): Chosen<C> {
  const chosen = Object.fromEntries(
    Object.entries(choices).map(([name, [first]]) => [name, otherwise[name] ?? first]),
  );
  for (const word of words) {
    const [name = "", value = ""] = word.split("=");
    const possible = Object.hasOwn(choices, name) ? choices[name] : undefined;
    if (possible === undefined)
      throw new Error(`the choices are ${Object.keys(choices).join(", ") || "none"}`);
    if (!possible.includes(value)) throw new Error(`${name} is one of ${[...new Set(possible)].join(", ")}`);
    chosen[name] = value;
  }
  return chosen as Chosen<C>;
}
