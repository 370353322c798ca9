/**
 * `make mutants`: changes the code in small ways, one at a time, and reports each change that no test of `make test` notices. It fails unless each such
 * survivor is explained (see `explanations.ts`). An explained mutant still counts as a survivor.
 *
 *     AREA=raft                     one area of `areas.ts`
 *     FILES=src/raft/engine/log.ts  only these source files or folders
 *     AGAIN=1                       only the last run's unexplained survivors, and the mutants that it has not tried
 *     THOROUGH=1                    all tests that reach a mutant, and then the simulations; otherwise about three seconds of the quickest tests
 *     SAMPLE=200 SEED=7             a random sample of each area
 *     JOBS=2                        two mutants at a time
 */

import { join } from "node:path";
import { parseArgs } from "node:util";
import { SeededRandom } from "../support/seeded-random.ts";
import { listFiles, ROOT, readSource } from "../support/source-tree.ts";
import { AREAS, type Area } from "./areas.ts";
import { findCoverage, testFilesIn } from "./coverage.ts";
import { explanationsPathOf, keyOf, readExplanations } from "./explanations.ts";
import { MESSAGE_RULE, type Mutant, type MutatedFile, mutate, withoutCounters } from "./mutate.ts";
import { Sandbox } from "./sandbox.ts";
import { type Fate, Trials } from "./trial.ts";

const { values: options, positionals: chosenFiles } = parseArgs({
  allowPositionals: true,
  options: {
    area: { type: "string", multiple: true, default: Object.keys(AREAS) },
    again: { type: "boolean", default: false },
    thorough: { type: "boolean", default: false },
    jobs: { type: "string", default: "1" },
    sample: { type: "string" },
    seed: { type: "string", default: "1" },
  },
});

const PROGRESS_STEP = 100;

/** The fates of one source file's mutants, as far as they are known. Clones that share `.tools` keep theirs apart. */
class Results {
  readonly #path: string;
  readonly #keys = new Map<Mutant, string>();
  #fates: Record<string, Fate> = {};

  constructor({ path, mutants }: MutatedFile) {
    this.#path = join(ROOT, ".tools/mutants/results", Bun.hash(ROOT).toString(36), `${path}.json`);
    for (const [key, alike] of Map.groupBy(mutants, keyOf))
      for (const [at, mutant] of alike.entries()) this.#keys.set(mutant, `${key} ${at}`);
  }

  async load(): Promise<void> {
    if (await Bun.file(this.#path).exists()) this.#fates = await Bun.file(this.#path).json();
  }

  fateOf(mutant: Mutant): Fate | undefined {
    return this.#fates[this.#keys.get(mutant) ?? ""];
  }

  async save(mutant: Mutant, fate: Fate): Promise<void> {
    this.#fates[this.#keys.get(mutant) ?? ""] = fate;
    await Bun.write(this.#path, JSON.stringify(this.#fates));
  }
}

interface Case {
  readonly mutant: Mutant;
  readonly results: Results;
  /** Why it needs no test, should it survive. */
  readonly reason: string | undefined;
}

async function mutateArea({ sources }: Area): Promise<readonly MutatedFile[]> {
  const files = listFiles();
  const mutated: MutatedFile[] = [];
  for (const [glob, functions] of Object.entries(sources))
    for (const file of files.filter(({ path }) => new Bun.Glob(glob).match(path)))
      mutated.push(await mutate(readSource(file), functions));
  return mutated;
}

function isChosen(path: string): boolean {
  return chosenFiles.length === 0 || chosenFiles.some((chosen) => path.startsWith(chosen));
}

async function casesOf(files: readonly MutatedFile[]): Promise<readonly Case[]> {
  const cases: Case[] = [];
  for (const file of files) {
    const results = new Results(file);
    if (options.again) await results.load();
    const reasons = readExplanations(file.path);
    cases.push(...file.mutants.map((mutant) => ({ mutant, results, reason: reasons.get(keyOf(mutant)) })));
  }
  if (options.sample === undefined) return cases;
  const sample = new Set(
    new SeededRandom(Number(options.seed)).shuffle(cases).slice(0, Number(options.sample)),
  );
  return cases.filter((each) => sample.has(each));
}

/** @returns the processor time of the tests, in milliseconds. */
async function tryCases(area: Area, files: readonly MutatedFile[], cases: readonly Case[]): Promise<number> {
  const queue = cases.filter(({ mutant, results, reason }) => {
    const fate = results.fateOf(mutant);
    return fate === undefined || (fate === "survived" && reason === undefined);
  });
  const { length } = queue;
  if (length === 0) return 0;
  using sandbox = new Sandbox();
  // All of the area's files are instrumented, so that runs for different files share what they find out.
  for (const { path, text } of files) sandbox.write(path, text);
  const coverage = await findCoverage(sandbox, area.tests, files);
  const mutatedPaths = new Set(queue.map(({ mutant }) => mutant.path));
  for (const file of files)
    sandbox.write(file.path, mutatedPaths.has(file.path) ? withoutCounters(file) : file.original);

  const trials = new Trials(sandbox, options.thorough ? testFilesIn(area.simulations) : null);
  const work = async (): Promise<void> => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      const { mutant, results } = next;
      if (queue.length % PROGRESS_STEP === 0)
        console.error(
          `${length - queue.length} of ${length}, ${Math.round(sandbox.cpuMs / 1000)} s: ${mutant.path}`,
        );
      await results.save(mutant, await trials.try(mutant, coverage.get(mutant.id) ?? []));
    }
  };
  await Promise.all(Array.from({ length: Number(options.jobs) }, work));
  return sandbox.cpuMs;
}

function printSurvivors(title: string, survivors: readonly Case[]): void {
  if (survivors.length > 0) console.log(`\n${title}`);
  for (const [where, alike] of Map.groupBy(survivors, ({ mutant }) => `${mutant.path}:${mutant.line}`)) {
    const changes = alike.map(({ mutant, reason }) => `  ${mutant.change}${reason ? `  (${reason})` : ""}`);
    console.log(["", where, alike[0]?.mutant.place, ...changes].join("\n"));
  }
}

/** @returns whether each survivor is explained. */
async function runArea(name: string, area: Area): Promise<boolean> {
  const all = await mutateArea(area);
  const files = all.filter(({ path }) => isChosen(path));
  const cases = await casesOf(files);
  const cpuMs = await tryCases(area, all, cases);

  const having = (fate: Fate) => cases.filter(({ mutant, results }) => results.fateOf(mutant) === fate);
  const survivors = having("survived");
  const unexplained = survivors.filter(({ reason }) => reason === undefined);
  const explained = survivors.filter(({ reason }) => reason !== undefined);
  if (!options.again) printSurvivors("Explained survivors:", explained);
  printSurvivors("Unexplained survivors:", unexplained);
  const outdated = (options.sample === undefined ? files : []).flatMap(({ path }) =>
    [...readExplanations(path).keys()]
      .filter((key) => !survivors.some(({ mutant }) => mutant.path === path && keyOf(mutant) === key))
      .map((key) => `\n${explanationsPathOf(path)} explains what is no survivor:\n${key}`),
  );
  for (const each of outdated) console.log(each);

  const percent = (100 * (1 - survivors.length / Math.max(cases.length, 1))).toFixed(1);
  const messageCount = files.reduce((sum, file) => sum + file.messageCount, 0);
  console.log(
    `\n${name}: ${cases.length} mutants, ${having("killed").length} killed, ${having("timed out").length} timed out (together ${percent} %), ` +
      `${survivors.length} survived, ${explained.length} of them explained; ${Math.round(cpuMs / 1000)} s of processor time\n` +
      `${name}: ${messageCount} mutants of messages were left out (${MESSAGE_RULE})`,
  );
  return unexplained.length === 0;
}

function refuse(message: string): never {
  console.error(`make mutants: ${message}`);
  process.exit(2);
}

for (const name of ["jobs", "sample", "seed"] as const)
  if (!/^[1-9]\d*$/.test(options[name] ?? "1"))
    refuse(`${name.toUpperCase()} must be a whole number from 1 on`);
const areas = options.area.map((name) => {
  const area =
    AREAS[name] ?? refuse(`there is no area ${name}; choose from ${Object.keys(AREAS).join(", ")}`);
  const globs = Object.keys(area.sources).map((glob) => new Bun.Glob(glob));
  const paths = listFiles().flatMap(({ path }) => (globs.some((glob) => glob.match(path)) ? [path] : []));
  return { name, area, paths };
});
for (const chosen of chosenFiles)
  if (!areas.some(({ paths }) => paths.some((path) => path.startsWith(chosen))))
    refuse(
      `${chosen} belongs to none of the areas ${options.area.join(", ")}; test/mutants/areas.ts lists their files`,
    );
for (const { name, area, paths } of areas)
  if (paths.some(isChosen) && !(await runArea(name, area))) process.exitCode = 1;
