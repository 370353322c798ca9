/**
 * Runs tests and ends with the one line that people and programs read: `N passed, N failed` (and `, N skipped` where there
 * were any), summed over all runs. Right before it stands what failed, and how to run that alone.
 *
 * A run that crashed, hung, found no test, was interrupted or was not begun counts as a failure: a guard that saw nothing must not
 * say yes.
 */

import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { fetchLaterPgBackRest } from "../backup/later-pgbackrest.ts";
import { fetchSeaweedFs } from "../backup/s3-store.ts";
import { makeGuestBase } from "../guest/guest-root.ts";
import { needsArm64, prepareArm64 } from "../hosts/arm64-emulator.ts";
import { makeDebianBase, whyNoDebian } from "../hosts/debian-base.ts";
import { makeStockImages } from "../hosts/stock-images.ts";
import { fetchKubernetes } from "../kubernetes/programs.ts";
import { fetchPgBouncers } from "../pooler/pgbouncer.ts";
import { whyNotAllMajors } from "../postgres/find-postgres.ts";
import { fetchPgvector } from "../postgres/pgvector.ts";
import { allMajors } from "../postgres/postgres-majors.ts";
import { fetchPatroni } from "../site/patroni-programs.ts";
import { ROOT } from "../source-tree.ts";
import { findEnclosure } from "./enclosure.ts";
import { openClone, ownClone } from "./open-clone.ts";
import {
  type Lanes,
  LONG_PARTS,
  lanesOf,
  needsDebian,
  needsGuest,
  needsImages,
  needsKubernetes,
  needsPatroni,
  needsPgvector,
  needsSeaweedFs,
  partOfCommit,
  runsOf,
  startsServers,
} from "./parts.ts";
import { Tally } from "./tally.ts";
import { closingLine, isSuccess } from "./test-report.ts";

const USAGE = `usage: bun test/support/runner/run-tests.ts [OPTION…] NAME|PATH…

NAME is check, test, before-release, long (all that these leave out), or a part of it: ${Object.keys(LONG_PARTS).join(", ")}.

  --then-part-of COMMIT   one of these parts afterwards, chosen by the commit's hash
  --complete              the machine should have all that tests need: a skipped test fails, and so does a missing PostgreSQL
  --closing-line-to FILE  the last line goes there instead
`;
const OPTIONS = {
  "then-part-of": { type: "string" },
  complete: { type: "boolean", default: false },
  "closing-line-to": { type: "string" },
  help: { type: "boolean" },
} as const;

const write = (text: string): void => void process.stdout.write(text);
const say = (text: string): void => write(`tests: ${text}\n`);
const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

/** Without it the tests are skipped, and say why. */
function prepareDebian(): void {
  try {
    if (whyNoDebian() === null) makeDebianBase();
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

/** Names with lanes of their own come one after the other; paths make one lane. */
function chosen(names: readonly string[]): readonly Lanes[] {
  return names.flatMap((name) => {
    if (name === "long") return Object.values(LONG_PARTS);
    const lanes = lanesOf(name);
    if (lanes === null && !existsSync(join(ROOT, name)))
      throw new Error(`'${name}' is no part, file or folder\n\n${USAGE}`);
    if (lanes?.flat().length === 0) throw new Error(`the part '${name}' holds no test`);
    return [lanes ?? [runsOf(name)]];
  });
}

async function main(args: string[]): Promise<number> {
  const { values, positionals } = parseArgs({ args, allowPositionals: true, options: OPTIONS });
  if (values.help || positionals.length === 0) {
    write(USAGE);
    return values.help ? 0 : 2;
  }
  const { complete, "then-part-of": commit, "closing-line-to": closingFile } = values;
  const rest = commit === undefined ? [] : [partOfCommit(commit, complete || whyNoDebian() === null)];
  const all = chosen([...positionals, ...rest]);
  for (const part of rest) say(`of the rest, '${part}' follows, by this commit's hash`);

  const interrupted = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
    process.on(signal, () => interrupted.abort());
  // Tests make files for PostgreSQL's user, too.
  process.umask(0o022);
  const found = findEnclosure();
  if ("refusal" in found)
    say(`what they start is not enclosed, and outlives a runner that is killed: ${found.refusal}`);
  if (all.flat(2).some(startsServers)) prepare(fetchPgBouncers);
  if (all.flat(2).some(startsServers)) prepare(fetchLaterPgBackRest);
  if (all.flat(2).some(needsPatroni)) prepare(fetchPatroni);
  if (all.flat(2).some(needsKubernetes)) prepare(fetchKubernetes);
  if (all.flat(2).some(needsGuest)) for (const each of [fetchKubernetes, makeGuestBase]) prepare(each);
  if (all.flat(2).some(needsPgvector)) prepare(fetchPgvector);
  if (all.flat(2).some(needsSeaweedFs)) prepare(fetchSeaweedFs);
  if (all.flat(2).some(needsImages)) prepare(makeStockImages);
  if (all.flat(2).some(needsArm64)) prepare(prepareArm64);
  const clone = all.flat(2).some(startsServers) ? openClone() : ownClone;
  if (process.env["RECORD"] === "1" && clone !== ownClone)
    throw new Error(
      "what is recorded in an open copy is lost with it: record in a clone that everybody may read",
    );
  const tally = new Tally({
    enclose: "refusal" in found ? null : found.enclose,
    cloneOf: (run) => (startsServers(run) ? clone : ownClone),
    stop: interrupted.signal,
    maySkip: !complete,
    write,
  });
  try {
    // Tests that loop over the majors are not even skipped where one is missing.
    const lack = complete ? whyNotAllMajors(allMajors()) : null;
    if (lack !== null) tally.fail(lack);
    for (const lanes of all) {
      if (lanes.flat().some(needsDebian) && !interrupted.signal.aborted) prepareDebian();
      await tally.run(lanes);
    }
  } finally {
    clone.remove();
  }
  tally.tellFirstFailure();
  const line = `${closingLine(tally.counts)}\n`;
  if (closingFile === undefined) write(line);
  else writeFileSync(closingFile, line);
  return isSuccess(tally.counts) ? 0 : 1;
}

if (import.meta.main) {
  try {
    process.exitCode = await main(process.argv.slice(2));
  } catch (error) {
    process.stderr.write(`tests: ${messageOf(error)}\n`);
    process.exitCode = 1;
  }
}
