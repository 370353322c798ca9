/** `make soak`: a random operator on real servers. docs/development.md says how it is used, and how a feature joins it. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { whyNoPgBouncer } from "../support/pooler/pgbouncer.ts";
import { postgresMajors } from "../support/postgres/postgres-majors.ts";
import { releasedBinary } from "../support/releases/released-binary.ts";
import { whyNoHistory } from "../support/releases/releases.ts";
import { ROOT } from "../support/source-tree.ts";
import { play } from "./episode.ts";
import { actionNamed, drawScript, type Possible, readScript, writeScript } from "./script.ts";
import { FORMER_RELEASES, formerRelease, SHAPES } from "./shape.ts";
import { Finding, loadSubjects } from "./subject.ts";
import { whyNoSoak } from "./world.ts";

const USAGE = `usage: make soak ARGS="OPTION…"

  --minutes N      one cluster after another, for so long (default: one cluster)
  --seed N         of the first cluster; each next one has the next (default: by the time)
  --rounds N       for each cluster (default: 12)
  --focus A,B      one of these actions is in each round
  --script FILE    play this script instead; '-' is standard input
  --release 0.9.0  test that release instead of this build
  --keep-going     go on with the next cluster after a failure
  --print          print the script of the seed, and play nothing
  --quiet          print results only
`;

const say = (text: string): void => void process.stdout.write(`${text}\n`);

function numberOf(option: string, text: string | undefined, otherwise: number): number {
  if (text === undefined) return otherwise;
  if (!/^\d{1,9}$/.test(text)) throw new Error(`--${option} needs a whole number, not '${text}'`);
  return Number(text);
}

function whatIsPossible(release: string | undefined): Possible {
  const canUpgrade = release === undefined && FORMER_RELEASES.every((each) => whyNoHistory(each) === null);
  const majors = SHAPES.major.filter((each) => postgresMajors().some(({ major }) => String(major) === each));
  const hasPgBackRest = majors.includes("15") && Bun.which("pgbackrest") !== null;
  return {
    major: majors,
    archive: SHAPES.archive.filter((each) => each !== "pgbackrest" || hasPgBackRest),
    origin: SHAPES.origin.filter((origin) => formerRelease({ origin }) === null || canUpgrade),
    pooler: SHAPES.pooler.filter((each) => each === "no" || whyNoPgBouncer() === null),
  };
}

async function main(args: string[]): Promise<number> {
  const [text, flag] = [{ type: "string" }, { type: "boolean" }] as const;
  const { values } = parseArgs({
    args,
    options: {
      minutes: text,
      seed: text,
      rounds: text,
      focus: text,
      script: text,
      release: text,
      "keep-going": flag,
      print: flag,
      quiet: flag,
      help: flag,
    },
  });
  if (values.help === true) {
    say(USAGE);
    return 0;
  }
  const endMs = performance.now() + numberOf("minutes", values.minutes, 0) * 60_000;
  const isTimeUp = (): boolean => values.minutes !== undefined && performance.now() > endMs;
  const rounds = numberOf("rounds", values.rounds, 12);
  const given =
    values.script === undefined ? null : readFileSync(values.script === "-" ? 0 : values.script, "utf8");
  if (values.release !== undefined) {
    const release = FORMER_RELEASES.find(({ version }) => version === values.release);
    if (release === undefined)
      throw new Error(`--release can be ${FORMER_RELEASES.map(({ version }) => version).join(" or ")}`);
    process.env["TESTED_BINARY"] = releasedBinary(release);
  }
  const possible = whatIsPossible(values.release);
  const refusal = values.print === true ? null : whyNoSoak();
  if (refusal !== null) throw new Error(refusal);
  process.umask(0o022);
  const total = { clusters: 0, rounds: 0, commits: 0, failed: 0 };
  let seed = numberOf("seed", values.seed, Date.now() % 1_000_000);
  do {
    const subjects = await loadSubjects();
    const actions = subjects.flatMap((subject) => subject.actions);
    const focus = values.focus?.split(",").map((name) => actionNamed(name, actions));
    const script =
      given === null ? drawScript(seed, rounds, actions, possible, focus) : readScript(given, actions);
    const name = given === null ? `seed ${seed}` : `script ${seed}`;
    if (values.print === true) {
      process.stdout.write(writeScript(script));
      return 0;
    }
    say(`${name}: ${writeScript({ ...script, rounds: [] }).trim()}`);
    const keepIn = join(ROOT, ".tools/soak", name.replace(" ", "-"));
    const played = await play(script, {
      subjects,
      say: values.quiet === true ? () => {} : say,
      keepIn,
      isTimeUp,
    });
    total.clusters += 1;
    total.rounds += played.rounds;
    total.commits += played.commits;
    if (played.failure === null) say(`${name}: passed, ${played.rounds} rounds`);
    else {
      const { error, script: lines } = played.failure;
      const release = values.release === undefined ? "" : ` --release ${values.release}`;
      total.failed += 1;
      say(
        `${name}: FAILED in round ${played.rounds}: ${error instanceof Finding ? error.message : error.stack}`,
      );
      say(
        `Logs are in ${keepIn}. To repeat it:\n\nmake soak ARGS="--script -${release}" <<'END'\n${lines}END\n`,
      );
    }
    seed += 1;
  } while (
    values.minutes !== undefined &&
    !isTimeUp() &&
    (total.failed === 0 || values["keep-going"] === true)
  );
  say(`soak: ${total.rounds} rounds, ${total.commits} acknowledged commits`);
  say(`${total.clusters - total.failed} passed, ${total.failed} failed`);
  return total.failed === 0 ? 0 : 1;
}

try {
  process.exit(await main(process.argv.slice(2)));
} catch (error) {
  process.stderr.write(`soak: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exit(2);
}
