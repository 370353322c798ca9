/**
 * Which tests belong to `make test`, to the rest of `make test-full` and to each part of `make test-long`. docs/development.md says what they
 * hold; test/tidy/parts.test.ts, that none is forgotten.
 */

import type { DebianRelease } from "../hosts/debian-base.ts";
import { wantsNewestPostgres } from "../postgres/newest-postgres.ts";
import { listFiles, readSource } from "../source-tree.ts";

/** One run of `bun test`. */
export interface TestRun {
  /** A folder or a file. */
  readonly path: string;
  /** Files in the folder that belong to another part. */
  readonly without?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  /** The file may have no test for the majors of this run. */
  readonly mayBeEmpty?: true;
  /** The runner begins it after the others have ended. */
  readonly needsAllCores?: true;
}

/** The runner begins them in this order, several at a time. So the longest should come first. */
export type Runs = readonly TestRun[];

const paths = (...all: readonly string[]): Runs => all.map((path) => ({ path }));

const HISTORIES = "test/simulation/control-plane/control-plane.test.ts";
const HIDDEN_LOSSES = "test/simulation/control-plane/hidden-losses.test.ts";
const UNTHEMED = "test/simulation/control-plane/unthemed.test.ts";
const PREDICTIONS = "test/simulation/control-plane/predictions.test.ts";
const SEARCHES = "test/simulation/exhaustive/searches.test.ts";
const RAFT_HISTORIES = "test/simulation/raft/raft-simulation.test.ts";
const RAFT_BUGS = "test/simulation/raft/known-bugs.test.ts";
const WITHDRAWN_ACCESS = "test/e2e/roles/withdrawn-access.test.ts";
const POSTGRES = "test/postgres";
/** What PostgreSQL itself is believed to do. Every major runs all of it. */
const BELIEFS: TestRun = { path: `${POSTGRES}/beliefs` };
/** On hosts that are made before, because tests have no network. */
const PACKAGES = "test/packages";
const MANUAL = "test/manual";
/** Their tests start a real PostgreSQL, as its own system user where root runs them. */
const REAL_FOLDERS: readonly string[] = [POSTGRES, "test/e2e", "test/faults", "test/soak", MANUAL];

const MAIN_RELEASE = { GUACAMOLE_TEST_RELEASES: "main" };
const OTHER_RELEASES = { GUACAMOLE_TEST_RELEASES: "others" };
const NEWEST = { GUACAMOLE_TEST_MAJORS: "newest" };
const OLDEST = { GUACAMOLE_TEST_MAJORS: "oldest" };
const OLDEST_AND_NEWEST = { GUACAMOLE_TEST_MAJORS: "ends" };
/** With it `pgbackrest` in the run's `PATH` is Debian 13's, and not the machine's. */
const LATER = { GUACAMOLE_TEST_PGBACKREST: "later" };
/** With it the newest major is that of Debian's unstable or experimental, and upgrades begin at the one before. */
const NEWEST_POSTGRES = { GUACAMOLE_TEST_POSTGRES: "newest", ...NEWEST };

const using = (environment: Readonly<Record<string, string>>, runs: Runs): Runs =>
  runs.map((run) => ({ ...run, environment: { ...run.environment, ...environment } }));

const units = (...names: readonly string[]): Runs => paths(...names.map((name) => `test/unit/${name}`));

/** Test files by their paths below a folder, without the ending. */
const filesIn = (folder: string, ...names: readonly string[]): Runs =>
  paths(...names.map((name) => `${folder}/${name}.test.ts`));

const pathsOf = (runs: Runs): readonly string[] => runs.map(({ path }) => path);

const TEST_FILES = listFiles().filter(({ path }) => path.endsWith(".test.ts"));

/** By the names of their files, in whichever subject's folder they lie. */
function e2e(...names: readonly string[]): Runs {
  const all = TEST_FILES.filter(({ path }) => path.startsWith("test/e2e/"));
  return names.map((name) => {
    const [file, ...others] = all.filter(({ path }) => path.endsWith(`/${name}.test.ts`));
    if (file === undefined || others.length > 0)
      throw new Error(`test/e2e has not exactly one ${name}.test.ts`);
    return { path: file.path };
  });
}

/** Several runs of a file that passes its cases through `hostShareOf`. Together they have each case once. */
function inShares(count: number, path: string, environment = {}): Runs {
  return Array.from({ length: count }, (_, at) => ({
    path,
    environment: { ...environment, GUACAMOLE_TEST_SHARE: `${at + 1}/${count}` },
  }));
}

/** Takes from both lists in turn. */
function alternate(one: Runs, other: Runs): Runs {
  return Array.from({ length: Math.max(one.length, other.length) }).flatMap((_, at) => [
    ...one.slice(at, at + 1),
    ...other.slice(at, at + 1),
  ]);
}

const EXHAUSTIVE_UNITS = filesIn("test/unit", "consensus/rolling-upgrade", "cli/spec/largest-spec");
const SLOW_POSTGRES = filesIn(
  POSTGRES,
  "backup/before-drops",
  "backup/large-segment-restore",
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

/** Of whole clusters, `make test-full` has what nothing else shows, and what a user sees first. */
const REAL_TESTS: Runs = [
  ...using({ ...NEWEST, ...MAIN_RELEASE, MANY_ROLES: "200" }, postgresByFolder()),
  ...paths("test/soak/production-day.test.ts", "test/faults/faults.test.ts"),
  ...using(OLDEST_AND_NEWEST, [...paths(WITHDRAWN_ACCESS), BELIEFS]),
  ...using({ ...NEWEST, ...MAIN_RELEASE }, [
    ...e2e(
      "upgrade",
      "patch-release",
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
  ...filesIn("test/simulation", "control-plane/sabotages", "exhaustive/safeguards"),
  ...paths(SEARCHES),
  ...paths("test/simulation/sites"),
  ...using({ CLUSTER_SEEDS: "16" }, paths(HISTORIES)),
  ...using({ GUACAMOLE_FLIP_STEP: "701" }, units("api", "cli", "consensus", "store")).map((run) => ({
    ...run,
    without: pathsOf(EXHAUSTIVE_UNITS),
  })),
  ...paths(
    "test/simulation/members",
    "test/scenarios",
    "test/simulation/major-upgrade",
    "test/simulation/backup",
  ),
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
  ...units("main", "host", "config", "doctor", "recovery", "logging"),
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
  ...units("peer", "migration"),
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

/**
 * `make test-full` runs `test/postgres` on the newest major. The oldest one takes the other branch of every comparison of majors in `src`, so it gets all
 * files but these. They test what the supervisor does with processes, disks and its own records, and PostgreSQL is only a process to them.
 */
const ALIKE_ON_EVERY_MAJOR = filesIn(
  POSTGRES,
  ...["host-jobs", "host-job-troubles", "host-shapes", "strangers", "concurrent-work", "newer-major"],
  ...["released-supervisor", "replaced-supervisor", "failover/hanging-disks", "failover/lease"],
  ...["replication/clone-room", "status/kept-report", "backup/storage-trial"],
);

/**
 * A major in between can differ from both ends only in the formats that guacamole reads itself, and where `src` has a branch that begins with that
 * major. Add a file here if it tests either, or if it has a test that only such a major runs.
 */
const DIFFERENT_ON_EACH_MAJOR = filesIn(
  POSTGRES,
  // One server goes through its whole life.
  "supervisor-life",
  // These read the WAL or the control file.
  ...[
    "backup/before-drops",
    "backup/ended-segments",
    "backup/exact-restore",
    "backup/look-back",
    "failover/control-file",
    "failover/whole-records",
  ],
  ...["failover/replay-end", "failover/reset-wal", "failover/torn-record", "replication/trim-wal"],
  "failover/spare-wal",
  "failover/hold-cancel",
  // These write parameters and rules that came or went with a major.
  ...["parameters/start-configuration", "failover/promotion", "hba/access", "backup/sealed-recovery"],
  ...["backup/rehearsal-powers", "login-fallbacks", "psql-sessions", "others-code"],
  // These use catalogs and SQL that differ by major.
  ...["roles/declared-roles", "roles/declared-grants", "status/glance"],
  ...["replication/declared-subscriptions", "replication/subscription-powers"],
);

/**
 * A release of pgBackRest can differ only in the options that it takes and in what it prints. So the later one gets a file for each of its commands and
 * outputs that guacamole uses, and none for what guacamole decides from them, such as schedules and fallbacks.
 */
const WITH_LATER_PGBACKREST: Runs = [
  ...e2e("restore-ledger", "ready-site", "lost-cluster", "own-stanza", "retention", "backup-types"),
  ...e2e("clone-from-backup", "lost-wal-pgbackrest", "rehearsal-damage", "unsound-backups"),
  ...e2e("production-doctor", "container-logs"),
  ...filesIn(POSTGRES, "backup/backup-troubles", "backup/pgbackrest-options", "backup/storage-trial"),
];

/** Each command that guacamole gives to pgBackRest runs once, and the messages that it reads are provoked. */
const WITH_NEWEST_PGBACKREST: Runs = [
  ...e2e("backup-types", "own-stanza", "rehearsal-damage", "repository-host"),
  ...filesIn(POSTGRES, "backup/backup-troubles", "backup/pgbackrest-options", "backup/storage-trial"),
];

/** A release of PgBouncer can differ in its settings, its console and its log, and in what it keeps of a client's session. */
const WITH_NEWEST_PGBOUNCER: Runs = [
  ...using({ SWITCHOVERS: "3" }, e2e("planned-changes")),
  ...e2e("server-connections", "pooled-failovers", "random-rules", "copies-and-cancels", "changed-modes"),
];

/** From 3.2 on, HAProxy keeps the connections of its checks. */
const WITH_NEWEST_HAPROXY: Runs = e2e("kept-checks", "haproxy-checks", "haproxy-names", "held-checks");

/** The long parts that are no subject's folder. */
const CROSS_PARTS = {
  // The one story of `kubelet-cluster` cannot be cut, and takes half an hour of one core.
  kubernetes: [
    ...filesIn(PACKAGES, "kubelet-cluster", "kubelet", "kubernetes-checks"),
    ...e2e("stray-writers"),
    // The pods share the weight of one cgroup, while Linux gives that weight to each session of another test. Beside those, a primary starves and is replaced.
    { path: `${PACKAGES}/kubernetes.test.ts`, needsAllCores: true },
  ],
  histories: using({ CLUSTER_SEEDS: "672" }, paths(HISTORIES, UNTHEMED, HIDDEN_LOSSES, PREDICTIONS)),
  searches: inShares(3, SEARCHES, { LARGE_SEARCHES: "1" }),
  soak: inShares(6, "test/soak/soak.test.ts"),
  "soak-judges": paths("test/soak/judges.test.ts"),
  "site-histories": inShares(2, "test/simulation/sites/sites.test.ts", { SITE_SEEDS: "150" }),
  "access-histories": inShares(6, WITHDRAWN_ACCESS, { ...OLDEST_AND_NEWEST, ACCESS_SEEDS: "300" }),
  silences: inShares(3, "test/faults/silences.test.ts"),
  "major-histories": inShares(2, "test/simulation/major-upgrade/major.test.ts", { MAJOR_SEEDS: "3" }),
  raft: [
    ...using({ SEEDS: "500" }, paths(RAFT_BUGS, RAFT_HISTORIES)),
    ...e2e("consensus-crashes", "consensus-disks"),
  ],
  faults: [...inShares(2, "test/faults/rarer-faults.test.ts"), ...paths("test/faults/break-glass.test.ts")],
  releases: [
    ...using(OTHER_RELEASES, e2e("migration", "upgraded-roles")),
    ...e2e("migration-troubles"),
    ...EXHAUSTIVE_UNITS,
    ...e2e("hand-made-stanza"),
    ...using(OTHER_RELEASES, filesIn(POSTGRES, "released-supervisor")),
    ...filesIn("test/unit", "store/damage"),
  ],
  "releases-in-use": [
    // Each of their six members has the scheduling weight of a whole test, so other tests would starve beside them.
    { path: "test/e2e/members/upgrade-with-sites.test.ts", needsAllCores: true },
    { path: "test/e2e/members/migration-with-sites.test.ts", needsAllCores: true },
    ...e2e("upgrade-with-replication"),
  ],
} satisfies Readonly<Record<string, Runs>>;

/** The runs that a subject's part has beside its folder's plain files: a file with variables, or one from elsewhere. */
const SUBJECT_EXTRAS: Readonly<Record<string, Runs>> = {
  defaults: [
    // Other tests would starve the pods, as they do in the part `kubernetes`.
    { path: `${PACKAGES}/defaults-by-chart.test.ts`, needsAllCores: true },
    ...filesIn(PACKAGES, "defaults-by-compose"),
    ...filesIn(MANUAL, "defaults-by-ansible"),
  ],
  failover: using(OLDEST_AND_NEWEST, e2e("vanished-wal", "abandoned-commits", "closed-servers")),
  replication: [
    ...using({ GUACAMOLE_TEST_MAJORS: "17,18", CHANGES_OF_PRIMARY: "10" }, e2e("logical-replication")),
    ...using(OLDEST_AND_NEWEST, e2e("upstreams", "warm-standbys")),
  ],
  pooler: e2e("planned-changes"),
  status: e2e("said-and-done"),
  console: paths("test/project"),
};

const PLACED_FILES = new Set(
  [TEST, REST_OF_FULL, ...Object.values(CROSS_PARTS), ...Object.values(SUBJECT_EXTRAS)]
    .flat()
    .flatMap(filesOf),
);

/** A run for each file of the folder that has no place above. So a new file needs no entry here. */
const restOf = (folder: string): Runs =>
  paths(...filesOf({ path: folder }).filter((file) => !PLACED_FILES.has(file)));

const SUBJECTS = new Set(TEST_FILES.flatMap(({ path }) => /^test\/e2e\/([^/]+)\//.exec(path)?.[1] ?? []));

/**
 * The rest, by the names that `make test-long PART=…` takes: one part for each subject's folder in `test/e2e`, and some across the subjects. All chosen
 * parts make one queue in this order: it should not end with a long file.
 */
export const LONG_PARTS: Readonly<Record<string, Runs>> = {
  ...CROSS_PARTS,
  packages: restOf(PACKAGES),
  manual: restOf(MANUAL),
  ...Object.fromEntries(
    [...SUBJECTS].map((name) => [name, [...(SUBJECT_EXTRAS[name] ?? []), ...restOf(`test/e2e/${name}`)]]),
  ),

  // These run files once more, with another version of a program.
  "later-pgbackrest": using(LATER, [...WITH_LATER_PGBACKREST, ...e2e("repository-host")]),
  "newest-pgbackrest": using({ GUACAMOLE_TEST_PGBACKREST: "newest" }, WITH_NEWEST_PGBACKREST),
  "newest-pgbouncer": using({ GUACAMOLE_TEST_PGBOUNCER: "newest" }, WITH_NEWEST_PGBOUNCER),
  "newest-haproxy": using({ GUACAMOLE_TEST_HAPROXY: "newest" }, WITH_NEWEST_HAPROXY),
  "newest-ansible": using({ GUACAMOLE_TEST_ANSIBLE: "newest" }, filesIn(MANUAL, "ansible")),
  majors: [
    ...using(NEWEST, SLOW_POSTGRES),
    ...using({ GUACAMOLE_TEST_MAJORS: "others" }, e2e("failover")),
    ...using(OLDEST, e2e("unopened-servers")),
    // A machine may have no major in between.
    ...using({ GUACAMOLE_TEST_MAJORS: "between" }, [...DIFFERENT_ON_EACH_MAJOR, BELIEFS]).map((run) => ({
      ...run,
      mayBeEmpty: true as const,
    })),
    { path: POSTGRES, without: [...pathsOf(ALIKE_ON_EVERY_MAJOR), ...filesOf(BELIEFS)], environment: OLDEST },
  ],

  "newest-postgres": using(NEWEST_POSTGRES, [
    ...using({ GUACAMOLE_TEST_PGBACKREST: "newest" }, e2e("upgraded-backups")),
    ...e2e("major-upgrade", "upgraded-replication", "pooled-upgrade"),
    ...using({ CHANGES_OF_PRIMARY: "2" }, e2e("logical-replication")),
    ...e2e("failover"),
    ...DIFFERENT_ON_EACH_MAJOR,
    BELIEFS,
    ...filesIn(
      POSTGRES,
      "replication/stop-with-consumers",
      "replication/replica-identity",
      "site/other-site",
    ),
  ]),
};

/** What each name on the command line stands for; null: it is none of these, but a path. */
export function runsOfPart(name: string): Runs | null {
  if (name === "test") return TEST;
  if (name === "rest") return REST_OF_FULL;
  return Object.hasOwn(LONG_PARTS, name) ? fileByFile(LONG_PARTS[name] ?? []) : null;
}

/** What a path on the command line stands for: one run, but one for each file on Debian hosts. */
export function runsOf(path: string): Runs {
  const folder = `${path.replace(/^\.\/|\/$/g, "")}/`;
  const inside = TEST_FILES.filter((file) => file.path.startsWith(folder));
  return needsDebian({ path }) && inside.length > 0 ? paths(...inside.map((file) => file.path)) : [{ path }];
}

/** The test files of a run. */
export function filesOf({ path, without = [] }: TestRun): readonly string[] {
  if (path.endsWith(".test.ts")) return [path];
  return TEST_FILES.map((file) => file.path).filter(
    (file) => file.startsWith(`${path}/`) && !without.includes(file),
  );
}

/** The same runs with one for each file, so that each file has a result of its own. */
export function fileByFile(runs: Runs): Runs {
  return runs.flatMap(
    ({ without, ...run }): Runs =>
      run.path.endsWith(".test.ts")
        ? [run]
        : filesOf({ ...run, without: without ?? [] }).map((path) => ({ ...run, path, mayBeEmpty: true })),
  );
}

/** Whether a run needs Debian hosts. */
export function needsDebian({ path }: TestRun): boolean {
  return path.includes(PACKAGES) || path.includes(MANUAL);
}

/** Whether a run needs the PostgreSQL that is unpacked from Debian. */
export function needsNewestPostgres({ environment = {} }: TestRun): boolean {
  return wantsNewestPostgres(environment);
}

const ON_DEBIAN_13 = pathsOf([
  ...filesIn(MANUAL, "quick-start", "three-hosts", "keepalived", "moves/from-managed"),
  ...filesIn(PACKAGES, "compose", "defaults-by-compose", "release-images"),
]);

/** The release of the hosts of a run that needs Debian hosts. */
export function debianOf({ path }: TestRun): DebianRelease {
  return ON_DEBIAN_13.some((file) => path.endsWith(file)) ? 13 : 12;
}

/** Whether a run may build container images. */
export function needsImages({ path }: TestRun): boolean {
  return path.includes(PACKAGES) && !/rpm-|strict-/.test(path);
}

/** Whether a run makes a release. */
export function needsRelease({ path }: TestRun): boolean {
  return path.includes(`${PACKAGES}/release`);
}

/** Whether a run boots the emulated guest. */
export function needsGuest({ path }: TestRun): boolean {
  return path.includes(`${PACKAGES}/kubelet`) || path.includes(`${PACKAGES}/strict-overcommit`);
}

/** Whether a run includes the test that starts Patroni on this machine. */
export function needsPatroni({ path }: TestRun): boolean {
  return "test/e2e/site/follow-patroni.test.ts".startsWith(path.replace(/^\.\//, ""));
}

/** Whether a run includes a test that starts the applications of `test/support/applications`. */
export function needsApplications({ path }: TestRun): boolean {
  const own = path.replace(/^\.\//, "");
  return TEST_FILES.some(
    (file) => file.path.startsWith(own) && readSource(file).text.includes("/applications/install.ts"),
  );
}

/** Whether a run includes the test that uses vip-manager and check_patroni. */
export function needsNeighbours({ path }: TestRun): boolean {
  return "test/e2e/status/patroni-neighbours.test.ts".startsWith(path.replace(/^\.\//, ""));
}

/** Whether a run includes the test that generates clients for other languages. */
export function needsClientGenerators({ path }: TestRun): boolean {
  return "test/e2e/server/other-languages.test.ts".startsWith(path.replace(/^\.\//, ""));
}

/** Whether a run includes the test that uses pgvector. */
export function needsPgvector({ path }: TestRun): boolean {
  return "test/e2e/parameters/extensions.test.ts".startsWith(path.replace(/^\.\//, ""));
}

/** Whether a run includes the test that updates PostgreSQL's minor version. */
export function needsOlderMinor({ path }: TestRun): boolean {
  return "test/e2e/members/updated-package.test.ts".startsWith(path.replace(/^\.\//, ""));
}

/** Whether a run includes a test that starts SeaweedFS. */
export function needsSeaweedFs({ path }: TestRun): boolean {
  const own = path.replace(/^\.\//, "");
  const tests = ["test/e2e/backup/s3.test.ts", `${MANUAL}/production.test.ts`, `${PACKAGES}/image.test.ts`];
  return tests.some((each) => each.startsWith(own));
}

/** Whether a run includes the tests of the Helm chart. */
export function needsKubernetes({ path }: TestRun): boolean {
  const own = path.replace(/^\.\//, "");
  const tests = [
    ...filesIn(PACKAGES, "kubernetes", "kubernetes-checks", "kubelet", "kubelet-cluster", "release-images"),
    ...filesIn(PACKAGES, "defaults-by-chart"),
    ...filesIn("test/unit", "packaging/chart"),
  ];
  return pathsOf(tests).some((each) => each.startsWith(own));
}

export function startsServers({ path }: TestRun): boolean {
  return REAL_FOLDERS.some((real) => path.includes(real));
}
