/**
 * Runs tests and ends with the one line that people and programs read: `N passed, N failed` (and `, N skipped` where there
 * were any), summed over all runs. Right before it stands what failed, and how to run that alone.
 *
 * A run that says nothing (it crashed, a file would not load, a folder holds no test) counts as a failure: a guard that saw
 * nothing must not say yes.
 */

import { parseArgs } from "node:util";
import { type Outcome, runBunTest, type Surroundings } from "./bun-test.ts";
import { makeDebianBase, whyNoDebian } from "./debian-base.ts";
import { findEnclosure } from "./enclosure.ts";
import { type Clone, openClone, ownClone } from "./open-clone.ts";
import {
  type Lanes,
  LONG_PARTS,
  lanesOf,
  needsDebian,
  partOfCommit,
  shareOut,
  startsServers,
  type TestRun,
} from "./parts.ts";
import { add, type Counts, closingLine, isSuccess, NOTHING } from "./test-report.ts";

const PART_MINUTES_MAX = 20;
const USAGE = `usage: bun test/support/run-tests.ts [--then-part-of COMMIT] NAME|PATH…

NAME is check, test, long (all that test leaves out), or a part of it: ${Object.keys(LONG_PARTS).join(", ")}.
--then-part-of runs one of these parts afterwards, chosen by the commit's hash, for ${PART_MINUTES_MAX} minutes at most.
`;

const say = (text: string): void => void process.stdout.write(`${text}\n`);

class Tests {
  counts: Counts = NOTHING;
  readonly #stories: string[] = [];
  readonly #surroundings: Omit<Surroundings, "isShown" | "stop" | "clone">;
  readonly #openClone: Clone;

  constructor(enclose: Surroundings["enclose"], clone: Clone) {
    this.#surroundings = { enclose };
    this.#openClone = clone;
  }

  /** Once `stop` says so, the present runs end, and no other begins. */
  async run(lanes: Lanes, stop: AbortSignal): Promise<void> {
    if (lanes.flat().some(needsDebian) && whyNoDebian() === null) prepareDebian();
    const isShown = lanes.flat().length === 1;
    await Promise.all(
      shareOut(lanes).map(async (lane) => {
        for (const run of lane) {
          if (stop.aborted) return say(`tests: ${run.path}: not begun`);
          const clone = startsServers(run) ? this.#openClone : ownClone;
          this.#book(run, await runBunTest(run, { ...this.#surroundings, clone, isShown, stop }));
        }
      }),
    );
  }

  #book({ path }: TestRun, { counts, stories, output, isCut, cpuSeconds }: Outcome): void {
    this.counts = add(this.counts, counts);
    this.#stories.push(...stories);
    if (counts.failed > 0) process.stdout.write(`\n${output}`);
    const end = isCut ? " until it was told to end" : "";
    say(`tests: ${path}: ${closingLine(counts)}${end} (${cpuSeconds} s of processor time)`);
  }

  close(): void {
    // The first failure is the likeliest cause of the others, and only one fits into ten lines.
    const [first, ...more] = this.#stories;
    say(first === undefined ? "" : `\n${first}`);
    if (more.length > 0) say(`and ${more.length} more, above`);
    say(closingLine(this.counts));
  }
}

/** Without it the tests are skipped, and say why. */
function prepareDebian(): void {
  try {
    makeDebianBase();
  } catch (error) {
    say(`tests: no Debian hosts: ${error instanceof Error ? error.message : String(error)}`);
  }
}

/** Names with lanes of their own come one after the other; paths make one lane. */
function chosen(names: readonly string[]): readonly Lanes[] {
  return names.flatMap((name) => {
    if (name === "long") return Object.values(LONG_PARTS);
    return [lanesOf(name) ?? [[{ path: name }]]];
  });
}

async function main(args: string[]): Promise<number> {
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: { "then-part-of": { type: "string" }, help: { type: "boolean" } },
  });
  if (positionals.length === 0) {
    process.stderr.write(USAGE);
    return 2;
  }
  const interrupted = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
    process.on(signal, () => interrupted.abort());
  // Tests make files for PostgreSQL's user, too.
  process.umask(0o022);
  const found = findEnclosure();
  if ("refusal" in found)
    say(`tests: what they start is not enclosed, and outlives a runner that is killed: ${found.refusal}`);
  const commit = values["then-part-of"];
  const all = chosen(positionals);
  const clone = commit !== undefined || all.flat(2).some(startsServers) ? openClone() : ownClone;
  const tests = new Tests("refusal" in found ? null : found.enclose, clone);
  try {
    for (const lanes of all) await tests.run(lanes, interrupted.signal);
    if (commit !== undefined && !interrupted.signal.aborted) {
      const part = partOfCommit(commit, whyNoDebian() === null);
      say(`\ntests: of the rest, '${part}' by this commit's hash, for ${PART_MINUTES_MAX} minutes at most`);
      const time = AbortSignal.timeout(PART_MINUTES_MAX * 60_000);
      await tests.run(LONG_PARTS[part] ?? [], AbortSignal.any([time, interrupted.signal]));
      if (time.aborted) say(`tests: the time of '${part}' was over; what did not fit into it has not failed`);
    }
  } finally {
    clone.remove();
  }
  tests.close();
  return isSuccess(tests.counts) && !interrupted.signal.aborted ? 0 : 1;
}

if (import.meta.main) {
  try {
    process.exit(await main(process.argv.slice(2)));
  } catch (error) {
    process.stderr.write(`tests: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exit(1);
  }
}
