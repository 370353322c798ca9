/** `make bench-applications`: how soon real applications commit again after each failure, on each path, beside Patroni behind HAProxy. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { cpus, release } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { systemClock } from "../../src/system/system-clock.ts";
import { whyNoApplications } from "../support/applications/install.ts";
import { HAPROXY } from "../support/applications/local-haproxy.ts";
import { STACKS } from "../support/applications/stacks.ts";
import { NamespaceNetwork } from "../support/hosts/network-namespaces.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../support/pooler/pgbouncer.ts";
import { whyNoHaproxy } from "../support/status/haproxy.ts";
import {
  type ApplicationsReport,
  eachApplication,
  markdown,
  type Route,
  summary,
} from "./applications/report.ts";
import { PROMPT_ENDS, type SetUp, setUpGuacamole, setUpPatroni } from "./applications/set-ups.ts";
import { FAILURES, runTrial, type Trial } from "./applications/trial.ts";
import { CleanUps } from "./clean-ups.ts";
import { short } from "./failover/report.ts";
import { patroniInstallations } from "./failover/rivals/patroni-installations.ts";
import { CHECKS } from "./failover/rivals/patroni-poolers.ts";
import { output, runAndExit, say, testedPostgres, wholeNumber } from "./program.ts";
import { publishTables } from "./publish.ts";

/** The peer comes after `haproxy`, whose strings its applications get. */
const ROUTES: readonly Route[] = ["haproxy", "haproxy-pooled", "direct", "pooled", "patroni"];
const MEASURED = join(import.meta.dir, "applications/measured.json");
const FORMATS = STACKS.map(({ format }) => format);

const HELP = `make bench-applications ARGS="[options]"

Small applications commit through their usual pools while the primary fails. Each path gets a new cluster, and then the
failures in turn (about 5 min a run). A list has commas between its words; without it, all are taken.

  --stacks LIST    ${FORMATS.join(", ")}
  --paths LIST     ${ROUTES.join(", ")} (the peer, which needs haproxy too)
  --failures LIST  ${FAILURES.join(", ")}
  --runs N         runs of each cell; medians are reported (3)
  --watch N        seconds after the server is back until an application is said to hang (30)
  --binary BINARY  measure another build of guacamole
  --keep-logs D    keep the logs of the clusters and of HAProxy in this directory
  --publish        rewrite the tables of docs/benchmarks.md and the README, and test/bench/applications/measured.json
                   with --paths or --failures: only those rows; all others are those of the last whole run

It needs root, HAProxy, node, a JDK and mmdebstrap. The frameworks and Patroni are unpacked from Debian's unstable into .tools.
`;

const { values: flags } = parseArgs({
  options: {
    stacks: { type: "string" },
    paths: { type: "string" },
    failures: { type: "string" },
    runs: { type: "string", default: "3" },
    watch: { type: "string", default: "30" },
    "keep-logs": { type: "string" },
    binary: { type: "string" },
    publish: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});

if (flags.help) {
  process.stdout.write(HELP);
  process.exit();
}

if (flags.binary !== undefined) process.env["TESTED_BINARY"] = resolve(flags.binary);
const cleanUps = new CleanUps();
await runAndExit(main, cleanUps);

async function main(): Promise<void> {
  const formats = chosen("--stacks", flags.stacks, FORMATS);
  const stacks = STACKS.filter(({ format }) => formats.includes(format));
  const routes = chosen("--paths", flags.paths, ROUTES);
  const failures = chosen("--failures", flags.failures, FAILURES);
  const [runs, watchMs] = [wholeNumber("--runs", flags.runs), 1_000 * wholeNumber("--watch", flags.watch, 5)];
  if (flags.publish && flags.stacks !== undefined)
    throw new Error("a row holds all stacks: --publish goes without --stacks");
  if (routes.includes("patroni") && !routes.includes("haproxy"))
    throw new Error("the peer's applications get the strings of the path haproxy: add that to --paths");
  const refusal = NamespaceNetwork.refusal() ?? whyNoApplications() ?? whyNoHaproxy ?? whyNoPgBouncer();
  if (refusal !== null) throw new Error(refusal);

  const logsDirectory = flags["keep-logs"] ?? null;
  if (logsDirectory !== null) mkdirSync(logsDirectory, { recursive: true });
  const postgres = testedPostgres();
  const common = { ...postgres, mode: "sync", parameters: {}, logsDirectory, clock: systemClock } as const;
  const ground = { common, cleanUps };
  let behindHaproxy: SetUp["settings"] = new Map();
  const setUpFor = (route: Route): Promise<SetUp> => {
    if (route !== "patroni") return setUpGuacamole(route, stacks, ground);
    const [patroni] = patroniInstallations(postgres.postgresVersion);
    if (patroni === undefined) throw new Error("there is no Patroni in .tools: root gets it with mmdebstrap");
    return setUpPatroni(patroni, behindHaproxy, ground);
  };

  const setUps = new Set<string>();
  const trials: ApplicationsReport["trials"][number][] = [];
  for (let run = 1; run <= runs; run += 1) {
    for (const route of routes) {
      say(`bench: run ${run}, ${route}: the cluster comes up`);
      const setUp = await setUpFor(route);
      if (route === "haproxy") behindHaproxy = setUp.settings;
      const { version } = setUp.arena.rival;
      setUps.add(
        route === "patroni" ? `${version}, HAProxy with \`${[CHECKS, ...PROMPT_ENDS].join(", ")}\`` : version,
      );
      for (const failure of failures) {
        const trial = await runTrial(failure, setUp, watchMs, systemClock);
        trials.push({ route, ...trial });
        tell(route, trial);
      }
      if (logsDirectory !== null && setUp.haproxy !== null)
        writeFileSync(join(logsDirectory, `${route}-${run}.haproxy.log`), setUp.haproxy.said);
      await cleanUps.run();
    }
  }

  const place = [
    `PostgreSQL ${postgres.postgresVersion}`,
    `HAProxy ${/version ([\d.]+)/.exec(output([HAPROXY, "-v"]))?.[1]}`,
    output([pgBouncerProgram(), "--version"]).split("\n")[0],
    `${cpus().length} cores, Linux ${release()}`,
  ].join(", ");
  const report: ApplicationsReport = { place, setUps: [...setUps], trials };
  process.stdout.write(`\n${eachApplication(report)}\n\n${markdown(report)}\n`);
  if (!flags.publish) return;
  const isWhole = routes.length === ROUTES.length && failures.length === FAILURES.length;
  const published: ApplicationsReport = isWhole
    ? report
    : { ...JSON.parse(readFileSync(MEASURED, "utf8")), repeated: report };
  writeFileSync(MEASURED, `${JSON.stringify(published)}\n`);
  publishTables("applications", markdown(published));
  publishTables("each application", eachApplication(published));
  publishTables("applications", summary(published), ["README.md"]);
}

/** In the order of `all`. @throws if the list has another word. */
function chosen<Word extends string>(flag: string, list: string | undefined, all: readonly Word[]) {
  const words = list?.split(",") ?? all;
  const unknown = words.find((word) => !all.some((each) => each === word));
  if (unknown !== undefined) throw new Error(`${flag}: '${unknown}' is none of ${all.join(", ")}`);
  return all.filter((each) => words.includes(each));
}

function tell(route: Route, { failure, serverMs, busyShare, recoveries }: Trial): void {
  say(`bench: ${route}, ${failure}: server ${short(serverMs)}, cores ${Math.round(100 * busyShare)} % busy`);
  for (const { stack, outcome, backMs, longestWaitMs, errors, lost, messages } of recoveries) {
    const back = backMs === null ? outcome : `back after ${short(backMs)}`;
    say(`  ${stack}: ${back}, longest wait ${short(longestWaitMs)}, ${errors} errors, ${lost} lost`);
    for (const message of messages) say(`    ${message}`);
  }
}
