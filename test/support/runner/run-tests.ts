/**
 * Runs tests and ends with the one line that people and programs read: `N passed, N failed` (and `, N skipped` where there
 * were any), summed over all runs. Before it stand what was skipped and why, the time, what failed, and how to run that alone.
 *
 * A run that crashed, hung, found no test, was interrupted or was not begun counts as a failure: a guard that saw nothing must not
 * say yes.
 */

import { existsSync, writeFileSync } from "node:fs";
import { availableParallelism, totalmem } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { installLicenceSources } from "../../../src/packaging/notices/component.ts";
import { fetchProjectTools } from "../../project/tools.ts";
import { fetchApplications } from "../applications/install.ts";
import { fetchLaterPgBackRest } from "../backup/later-pgbackrest.ts";
import { fetchSeaweedFs } from "../backup/s3-store.ts";
import { fetchClientGenerators } from "../generated-clients/install.ts";
import { makeGuestBase } from "../guest/guest-root.ts";
import { needsArm64, prepareArm64 } from "../hosts/arm64-emulator.ts";
import { type DebianRelease, makeDebianBase, whyNoDebian } from "../hosts/debian-base.ts";
import { prepareRelease } from "../hosts/release-clone.ts";
import { makeStockImages } from "../hosts/stock-images.ts";
import { fetchKubernetes } from "../kubernetes/programs.ts";
import { fetchPgBouncers } from "../pooler/pgbouncer.ts";
import { whyNotAllMajors } from "../postgres/find-postgres.ts";
import { fetchNewestPostgres, newestBuild, wantsNewestPostgres } from "../postgres/newest-postgres.ts";
import { fetchOlderMinor } from "../postgres/older-minor.ts";
import { fetchPgvector } from "../postgres/pgvector.ts";
import { allMajors } from "../postgres/postgres-majors.ts";
import { parseShare } from "../share.ts";
import { fetchPatroni } from "../site/patroni-programs.ts";
import { ROOT } from "../source-tree.ts";
import { fetchNeighbours } from "../status/patroni-neighbours.ts";
import { runsForChanges } from "./changes.ts";
import { findEnclosure } from "./enclosure.ts";
import { NAMED_PARTS, partsNamed, runsOf, runsOfPart } from "./long-parts.ts";
import { LongRun } from "./long-run.ts";
import {
  debianOf,
  needsApplications,
  needsClientGenerators,
  needsDebian,
  needsGuest,
  needsImages,
  needsKubernetes,
  needsNeighbours,
  needsNewestPostgres,
  needsOlderMinor,
  needsPatroni,
  needsPgvector,
  needsRelease,
  needsSeaweedFs,
  startsServers,
} from "./needs.ts";
import { COMPANIONS, fetchNewest, isWanted } from "./newest-companions.ts";
import { openClone, ownClone } from "./open-clone.ts";
import { REST_OF_FULL, TEST } from "./parts.ts";
import { findProcessorShares } from "./processor-shares.ts";
import { MAKE_TEST, MAKE_TEST_FULL, readKeys } from "./result-keys.ts";
import { RESULTS_DIRECTORY, Results } from "./results.ts";
import { fileByFile, type Runs, type TestRun } from "./runs.ts";
import { type Ended, Tally, whenAllHaveEnded } from "./tally.ts";
import { add, closingLine, isSuccess } from "./test-report.ts";

const USAGE = `usage: bun test/support/runner/run-tests.ts [OPTION…] NAME|PATH…

NAME is test, rest (what make test-full adds), long (what a release needs beside these), deep (what is run now and then), or a part.

The parts of long are ${partsNamed("long").join(", ")}.

The parts of deep are ${partsNamed("deep").join(", ")}.

  --jobs N                so many runs at once: by default one and a half for each core, but one if only paths are named
  --remember              of parts: keep each file's result, run only files that have none or have failed, and print a table
  --shard N/OF            with --remember: only this machine's share of the files, such as 2/8
  --table                 with --remember: run nothing
  --for-release           of test, and of rest after the static checks: keep their results, which make release asks for
  --for-changes           the paths are changed files: run the quick tests that concern them
  --complete              the machine should have all that tests need: a skipped test fails, and so does a missing PostgreSQL
  --closing-line-to FILE  the last line goes there instead
`;
const OPTIONS = {
  jobs: { type: "string" },
  remember: { type: "boolean", default: false },
  shard: { type: "string" },
  table: { type: "boolean", default: false },
  "for-release": { type: "boolean", default: false },
  "for-changes": { type: "boolean", default: false },
  complete: { type: "boolean", default: false },
  "closing-line-to": { type: "string" },
  help: { type: "boolean" },
} as const;

/** Most tests of real servers wait for a third of their time or more. */
const JOBS_PER_CORE = 1.5;
/** Each run has its /tmp in memory. */
const BYTES_PER_JOB = 2 * 1024 ** 3;

const write = (text: string): void => void process.stdout.write(text);
const say = (text: string): void => write(`tests: ${text}\n`);
const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

/** Without it the tests are skipped, and say why. */
function prepareDebian(release: DebianRelease): void {
  try {
    if (whyNoDebian() === null) makeDebianBase(release);
  } catch (error) {
    say(`no Debian hosts: ${messageOf(error)}`);
  }
}

/** The same. */
function prepare(fetchPrograms: () => void): void {
  try {
    fetchPrograms();
  } catch (error) {
    say(messageOf(error));
  }
}

function chosen(names: readonly string[]): Runs {
  return names.flatMap(partsNamed).flatMap((name) => {
    const runs = runsOfPart(name);
    if (runs === null && !existsSync(join(ROOT, name)))
      throw new Error(`'${name}' is no part, file or folder\n\n${USAGE}`);
    return runs ?? runsOf(name);
  });
}

/** Whoever names only paths wants to watch their output, so those run one after the other. */
function jobsFor(names: readonly string[], wanted: string | undefined): number {
  if (wanted !== undefined) {
    if (!/^[1-9]\d*$/.test(wanted)) throw new Error(`'${wanted}' is no number of jobs`);
    return Number(wanted);
  }
  if (names.flatMap(partsNamed).every((name) => runsOfPart(name) === null)) return 1;
  return Math.ceil(Math.min(JOBS_PER_CORE * availableParallelism(), totalmem() / BYTES_PER_JOB));
}

/** @throws {Error} if a name is no long part. */
function longRunOf(names: readonly string[], shard: string, maySkip: boolean): LongRun {
  const parts = new Map(
    names.flatMap(partsNamed).map((name) => {
      if (!Object.hasOwn(NAMED_PARTS, name)) throw new Error(`'${name}' is no long part\n\n${USAGE}`);
      return [name, fileByFile(NAMED_PARTS[name] ?? [])];
    }),
  );
  return rememberedRun(parts, shard, maySkip);
}

function rememberedRun(parts: ReadonlyMap<string, Runs>, shard: string, maySkip: boolean): LongRun {
  const majors = allMajors().map(({ major }) => major);
  const { TESTED_BINARY: binary, ...environment } = process.env;
  const otherBinary =
    binary === undefined || resolve(binary) === join(ROOT, "dist/guacamole") ? null : binary;
  return new LongRun({
    parts,
    shard: parseShare(shard),
    results: new Results(RESULTS_DIRECTORY),
    readKeys: () => readKeys({ majors, environment, otherBinary }),
    maySkip,
  });
}

/** Returns listeners that each keep one result for a depth, once its last run has ended. */
function rememberDepths(maySkip: boolean): readonly ((run: TestRun, ended: Ended) => void)[] {
  const remembered = rememberedRun(new Map([["test", [MAKE_TEST, MAKE_TEST_FULL]]]), "1/1", maySkip);
  return [
    whenAllHaveEnded(TEST, (sum) => remembered.note(MAKE_TEST, sum, Date.now())),
    whenAllHaveEnded(REST_OF_FULL, (sum) => remembered.note(MAKE_TEST_FULL, sum, Date.now())),
  ];
}

async function main(args: string[]): Promise<number> {
  const { values, positionals: names } = parseArgs({ args, allowPositionals: true, options: OPTIONS });
  const { complete, "for-changes": isForChanges, "closing-line-to": closingFile } = values;
  if (values.help || (names.length === 0 && !isForChanges)) {
    write(USAGE);
    return values.help ? 0 : 2;
  }
  if (!values.remember && (values.table || values.shard !== undefined))
    throw new Error("--shard and --table need --remember");
  const jobs = jobsFor(isForChanges ? ["test"] : names, values.jobs);
  const long = values.remember ? longRunOf(names, values.shard ?? "1/1", !complete) : null;
  const all = values.table ? [] : (long?.remaining ?? (isForChanges ? runsForChanges(names) : chosen(names)));
  const depthListeners = values["for-release"] ? rememberDepths(!complete) : [];

  const interrupted = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
    process.on(signal, () => interrupted.abort());
  // Tests make files for PostgreSQL's user, too.
  process.umask(0o022);
  const found = findEnclosure();
  if ("refusal" in found)
    say(`what they start is not enclosed, and outlives a runner that is killed: ${found.refusal}`);
  if (all.some((run) => startsServers(run) && !TEST.includes(run)))
    for (const each of [fetchPgBouncers, fetchLaterPgBackRest]) prepare(each);
  if (wantsNewestPostgres(process.env) || all.some(needsNewestPostgres))
    prepare(() => {
      fetchNewestPostgres();
      say(`GUACAMOLE_TEST_POSTGRES=newest is ${newestBuild()}`);
    });
  for (const companion of COMPANIONS)
    if (all.some((run) => isWanted(companion, { ...process.env, ...run.environment })))
      prepare(() => say(fetchNewest(companion)));
  if (all.some(needsApplications)) prepare(fetchApplications);
  if (all.some(needsClientGenerators)) prepare(fetchClientGenerators);
  if (all.some(needsPatroni)) prepare(fetchPatroni);
  if (all.some(needsNeighbours)) prepare(fetchNeighbours);
  if (!isForChanges && all.some(needsKubernetes)) prepare(fetchKubernetes);
  if (all.some(needsOlderMinor)) prepare(fetchOlderMinor);
  if (all.some(needsGuest)) prepare(makeGuestBase);
  if (all.some(needsPgvector)) prepare(fetchPgvector);
  if (all.some(needsSeaweedFs)) prepare(fetchSeaweedFs);
  if (all.some(needsDebian)) prepare(installLicenceSources);
  if (all.some(needsImages)) prepare(makeStockImages);
  if (all.some(needsRelease)) prepare(prepareRelease);
  if (all.some(({ path }) => path.includes("test/project"))) prepare(fetchProjectTools);
  if (all.some(needsArm64)) prepare(prepareArm64);
  for (const release of new Set(all.filter(needsDebian).map(debianOf))) prepareDebian(release);
  const clone = all.some(startsServers) ? openClone() : ownClone;
  if (process.env["RECORD"] === "1" && clone !== ownClone)
    throw new Error(
      "what is recorded in an open copy is lost with it: record in a clone that everybody may read",
    );
  const tally = new Tally({
    enclose: "refusal" in found ? null : found.enclose,
    shareProcessors: findProcessorShares(),
    cloneOf: (run) => (startsServers(run) ? clone : ownClone),
    stop: interrupted.signal,
    maySkip: !complete,
    write,
    isResumable: long !== null,
    onEnded(run, ended) {
      long?.note(run, ended, Date.now());
      for (const listen of depthListeners) listen(run, ended);
    },
  });
  // Tests that loop over the majors are not even skipped where one is missing.
  const lack = complete ? whyNotAllMajors(allMajors()) : null;
  if (lack !== null) tally.fail(lack);
  const before = tally.counts;
  try {
    await tally.run(all, jobs);
  } finally {
    clone.remove();
  }
  tally.tellSkipped();
  say(
    `${(performance.now() / 60_000).toFixed(1)} minutes, and ${(tally.cpuSeconds / 60).toFixed(1)} of processor time`,
  );
  tally.tellFirstFailure();
  if (long !== null) write(`\n${long.table}\n`);
  const counts = long === null ? tally.counts : add(before, long.counts);
  const line = `${closingLine(counts)}\n`;
  if (closingFile === undefined) write(line);
  else writeFileSync(closingFile, line);
  return isSuccess(counts) ? 0 : 1;
}

if (import.meta.main) {
  try {
    process.exitCode = await main(process.argv.slice(2));
  } catch (error) {
    process.stderr.write(`tests: ${messageOf(error)}\n`);
    process.exitCode = 1;
  }
}
