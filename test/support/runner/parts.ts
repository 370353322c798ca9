/**
 * Which tests belong to `make test` and to the rest of `make test-full`, which CI runs for each commit. `long-parts.ts` has all others.
 * docs/development.md says what they hold; test/tidy/parts.test.ts, that none is forgotten.
 */

import { version } from "../../../package.json";
import { patchedTagOf } from "../../../src/packaging/release/patch-release.ts";
import { readSource } from "../source-tree.ts";
import {
  BELIEFS,
  e2e,
  filesIn,
  filesOf,
  HIDDEN_LOSSES,
  HISTORIES,
  MAIN_RELEASE,
  MAJOR_HISTORIES,
  MANUAL,
  NEWEST,
  OLDEST_AND_NEWEST,
  POSTGRES,
  PREDICTIONS,
  paths,
  pathsOf,
  RAFT_HISTORIES,
  type Runs,
  SEARCHES,
  SITE_HISTORIES,
  TEST_FILES,
  UNTHEMED,
  units,
  using,
} from "./runs.ts";

/** Takes from both lists in turn. */
function alternate(one: Runs, other: Runs): Runs {
  return Array.from({ length: Math.max(one.length, other.length) }).flatMap((_, at) => [
    ...one.slice(at, at + 1),
    ...other.slice(at, at + 1),
  ]);
}

export const EXHAUSTIVE_UNITS = filesIn("test/unit", "consensus/rolling-upgrade", "cli/spec/largest-spec");
export const SLOW_POSTGRES = filesIn(
  POSTGRES,
  "backup/before-drops",
  "backup/large-segment-restore",
  "backup/look-back",
  "backup/undo-obstacles",
  "backup/undo-settings",
  "host-job-troubles",
);

/** One run for each large folder of `test/postgres`, and one for the rest. The files of a run share one `initdb`. */
function postgresByFolder(): Runs {
  const folders = ["failover", "backup", "replication", "roles", "status"].map((name) => ({
    path: `${POSTGRES}/${name}`,
    without: pathsOf(SLOW_POSTGRES),
  }));
  const without = [...pathsOf(SLOW_POSTGRES), ...[...folders, BELIEFS].flatMap(filesOf)];
  return [{ path: POSTGRES, without }, ...folders];
}

/** A patch passes no long part, so on its branch CI runs this. */
export const PATCH_RELEASE = using({ ...NEWEST, ...MAIN_RELEASE }, e2e("patch-release"));
export const IS_PATCH = patchedTagOf(version) !== null;

/** Each subject's main job on a whole cluster, once. Where a variable shortens a file, the subject's long part runs the rest. */
const MAIN_JOBS: Runs = [
  ...filesIn(MANUAL, "three-hosts", "quick-start"),
  ...e2e("handover"),
  ...using({ GUACAMOLE_TEST_PGBACKREST: "none" }, e2e("restore-ledger")),
  ...using({ UPGRADED_FROM: "15" }, e2e("major-upgrade")),
  ...using({ ...NEWEST, CHANGES_OF_PRIMARY: "1" }, e2e("logical-replication")),
  ...e2e(
    "existing-database",
    "access",
    "parameters",
    "spec",
    "printed-for-applications",
    "notifications",
    "syslog-daemon",
  ),
];

/** Of whole clusters, `make test-full` has each subject's main job, what nothing else shows, and what a user sees first. */
const REAL_TESTS: Runs = [
  ...MAIN_JOBS,
  ...using({ ...NEWEST, ...MAIN_RELEASE, MANY_ROLES: "200" }, postgresByFolder()),
  ...paths("test/soak/production-day.test.ts", "test/faults/faults.test.ts"),
  ...using(OLDEST_AND_NEWEST, [BELIEFS]),
  ...(IS_PATCH ? PATCH_RELEASE : []),
  ...using({ ...NEWEST, ...MAIN_RELEASE }, [
    ...e2e(
      "upgrade",
      "withdrawn-access",
      "migration",
      "in-a-browser",
      "consensus-partitions",
      "life-of-a-cluster",
      "outlived-lease",
      "closed-servers",
      "defaults-by-commands",
    ),
    ...using({ SWITCHOVERS: "3" }, e2e("planned-changes")),
    ...e2e("api-laws", "surface", "demo", "generated-client", "unopened-servers", "forming", "divergence"),
    ...e2e("failover", "who-may-do-what", "memory-limits", "upgraded-roles"),
  ]),
];

const COMPUTING_TESTS: Runs = [
  ...paths(SEARCHES, SITE_HISTORIES),
  ...using({ CLUSTER_SEEDS: "16" }, paths(HISTORIES)),
  ...using({ GUACAMOLE_FLIP_STEP: "701" }, units("api", "cli", "consensus", "store")).map((run) => ({
    ...run,
    without: pathsOf(EXHAUSTIVE_UNITS),
  })),
  ...paths("test/simulation/members", "test/scenarios", MAJOR_HISTORIES, "test/simulation/backup"),
  ...filesIn(
    "test/simulation/control-plane",
    "poolers",
    "patience",
    "preferred-zone",
    "damaged-wal",
    "false-confirmations",
    "mode-changes",
    "local-faults",
  ),
  ...units("migration", "main", "host", "config", "doctor", "recovery", "logging"),
  ...using({ CLUSTER_SEEDS: "16" }, paths(UNTHEMED, HIDDEN_LOSSES)),
  ...using({ CLUSTER_SEEDS: "12" }, paths(PREDICTIONS)),
  ...filesIn("test/simulation/control-plane", "windows", "side-loops"),
  ...paths(
    "test/tidy",
    "test/simulation/kubernetes",
    "test/simulation/kept-wal",
    "test/simulation/bootstrap",
  ),
  { path: "test/simulation/raft", environment: { SEEDS: "100" } },
  ...units("peer"),
  ...units("decision", "raft", "cluster", "supervisor", "agent", "system", "postgres", "bootstrap"),
  ...units("support", "base", "console", "demo", "disk", "faults", "packaging", "soak"),
  ...paths("test/transcripts"),
];

/**
 * The files and folders of `make test`. It must fit into five minutes on two cores, so a new entry needs a measurement. It takes only the files that
 * skip nothing, and so needs no root, no git history and no program beside PostgreSQL.
 */
const QUICK = pathsOf([
  ...e2e("life-of-a-cluster", "failover", "who-may-do-what", "memory-limits"),
  ...filesIn(POSTGRES, "backup/sealed-recovery", "hba/access"),
  ...filesIn(`${POSTGRES}/failover`, "promotion", "second-failover", "lease", "short-pause"),
  ...paths(UNTHEMED, SEARCHES, RAFT_HISTORIES, "test/transcripts"),
  ...units("decision", "raft", "cluster", "supervisor", "agent", "postgres", "base", "disk", "config"),
  ...units("api/identity", "api/console", "api/server/authorization.test.ts", "api/spec/wiring.test.ts"),
  ...filesIn("test/unit/store", "sqlite-log-store", "transactions", "crash"),
]);

const QUICK_FILES = new Set(
  TEST_FILES.filter(({ path }) => QUICK.some((each) => path === each || path.startsWith(`${each}/`)))
    .filter((file) => !readSource(file).text.includes("skipIf"))
    .map(({ path }) => path),
);

/** The same runs with only some of their files. A run that has none of them is dropped. */
function narrowed(runs: Runs, isKept: (file: string) => boolean): Runs {
  return runs.flatMap((run) => {
    const dropped = filesOf(run).filter((file) => !isKept(file));
    if (dropped.length === 0) return [run];
    if (dropped.length === filesOf(run).length) return [];
    return [{ ...run, without: [...(run.without ?? []), ...dropped] }];
  });
}

/** Tests of real servers mostly wait, so each should run beside one that computes. */
const depthOf = (isKept: (file: string) => boolean): Runs =>
  alternate(narrowed(REAL_TESTS, isKept), narrowed(COMPUTING_TESTS, isKept));

export const TEST: Runs = depthOf((file) => QUICK_FILES.has(file));
export const REST_OF_FULL: Runs = depthOf((file) => !QUICK_FILES.has(file));
