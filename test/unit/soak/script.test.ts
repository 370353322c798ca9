/** What the soak draws, prints and reads, and which advice it follows. */
import { describe, expect, test } from "bun:test";
import { DATA_SHAPES } from "../../soak/data-shape.ts";
import { adviceIn } from "../../soak/healing.ts";
import { actionNamed, drawScript, readScript, writeScript } from "../../soak/script.ts";
import { SHAPES } from "../../soak/shape.ts";
import { loadSubjects } from "../../soak/subject.ts";

const actions = (await loadSubjects()).flatMap((subject) => subject.actions);
const scripts = Array.from({ length: 200 }, (_, seed) => drawScript(seed, 12, actions, {}));

describe("a script", () => {
  test("is the same for the same seed", () => {
    expect(drawScript(7, 12, actions, {})).toEqual(scripts[7] as never);
    expect(new Set(scripts.map(writeScript)).size).toBe(scripts.length);
  });

  test("is read as it was printed", () => {
    for (const script of scripts) expect(readScript(writeScript(script), actions)).toEqual(script);
  });

  test("has the same cluster for any number of rounds", () => {
    expect(scripts.map((_, seed) => drawScript(seed, 1, actions, {}).shape)).toEqual(
      scripts.map(({ shape }) => shape),
    );
  });

  test.each(Object.keys(DATA_SHAPES) as (keyof typeof DATA_SHAPES)[])("can have every %s", (name) => {
    expect(new Set(scripts.map(({ shape }) => shape[name]))).toEqual(new Set(DATA_SHAPES[name]));
  });

  test("has large segments in clusters of every origin, and the largest only without an archive", () => {
    const above = (mb: number) =>
      scripts.map(({ shape }) => shape).filter((shape) => Number(shape["segment-mb"]) > mb);
    expect(new Set(above(32).map(({ origin }) => origin))).toEqual(new Set(SHAPES.origin));
    expect(new Set(above(64).map(({ archive }) => archive))).toEqual(new Set(["no"]));
  });

  test("can have every action, but none that does not fit its cluster", () => {
    const drawn = scripts.flatMap(({ shape, rounds }) =>
      rounds.flat().map(({ action }) => ({ action, shape })),
    );
    expect(new Set(drawn.map(({ action }) => action.name)).size).toBe(actions.length);
    expect(drawn.filter(({ action, shape }) => action.fits?.(shape) === false)).toEqual([]);
  });

  test("with a focus has that action in each round, on a cluster that it fits", () => {
    const restore = actionNamed("restore", actions);
    for (let seed = 0; seed < 20; seed += 1) {
      const { shape, rounds } = drawScript(seed, 6, actions, { origin: ["init"] }, [restore]);
      expect(shape.archive).not.toBe("no");
      expect(rounds.filter((round) => round.some(({ action }) => action === restore))).toHaveLength(6);
    }
  });

  test("mostly has the clone that a trouble waits for, and no command beside one that is alone", () => {
    const rounds = scripts.flatMap((script) => script.rounds);
    const waiting = rounds
      .filter((round) => round.every(({ action }) => action.kind !== "alone"))
      .filter((round) => round.some(({ chosen }) => chosen["when"] === "in-a-clone"));
    const served = waiting.filter((round) => round.some(({ action }) => action.name === "reinit"));
    expect(served.length).toBeGreaterThan(waiting.length * 0.75);
    const kinds = rounds.map((round) => round.map(({ action }) => action.kind));
    expect(kinds.filter((each) => each.includes("alone") && each.includes("operator"))).toEqual([]);
  });

  test("has quiet rounds without loads, and tears a record in a round of its own", () => {
    const rounds = scripts.flatMap((script) => script.rounds);
    const having = (name: string) =>
      rounds.filter((round) => round.some(({ action }) => action.name === name));
    const loads = having("quiet").map((round) => round.filter(({ action }) => action.kind === "load").length);
    expect(new Set(loads)).toEqual(new Set([1]));
    expect(new Set(having("tear-record").map(({ length }) => length))).toEqual(new Set([1]));
  });

  test("has no empty round", () => {
    expect(scripts.flatMap(({ rounds }) => rounds).filter(({ length }) => length === 0)).toEqual([]);
  });

  test.each([
    ["0 switchover", "a line 'round' comes before"],
    ["round\nswitchover", "begins with its seconds"],
    ["round\n0 switch", "the actions are"],
    ["round\n0 switchover from=other", "the choices are to"],
    ["cluster major=14", "major is one of 15, 16, 17, 18"],
    ["cluster origin=init checksums=no", "need origin=adopted"],
    ["cluster origin=adopted major=15 locale-provider=builtin", "builtin needs major=17"],
  ])("is refused with its line and the way out: %j", (text, words) => {
    expect(() => readScript(text, actions)).toThrow(words);
  });
});

test("advice is followed if it changes something, can be typed as it stands, and gives up no commit", () => {
  expect(
    adviceIn([
      "'guacamole status' shows why. Then 'guacamole member reinit m2' clones it.",
      "'guacamole member start NAME' starts it.",
      "'guacamole restore adopt m1' makes it the cluster's, or 'guacamole failover --accept-loss'.",
      null,
    ]),
  ).toEqual(["member reinit m2"]);
});
