/** The parts of `make test-long`, which a release needs, and those of `make test-deep`. They hold what `parts.ts` leaves out. */

import { needsDebian } from "./needs.ts";
import { EXHAUSTIVE_UNITS, IS_PATCH, PATCH_RELEASE, REST_OF_FULL, SLOW_POSTGRES, TEST } from "./parts.ts";
import {
  BELIEFS,
  e2e,
  fileByFile,
  filesIn,
  filesOf,
  HIDDEN_LOSSES,
  HISTORIES,
  inShares,
  MAJOR_HISTORIES,
  MANUAL,
  NEWEST,
  OLDEST_AND_NEWEST,
  PACKAGES,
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
  using,
} from "./runs.ts";

const RAFT_BUGS = "test/simulation/raft/known-bugs.test.ts";
const WITHDRAWN_ACCESS = "test/e2e/roles/withdrawn-access.test.ts";

const OTHER_RELEASES = { GUACAMOLE_TEST_RELEASES: "others" };
const OLDEST = { GUACAMOLE_TEST_MAJORS: "oldest" };
/** With it `pgbackrest` in the run's `PATH` is Debian 13's, and not the machine's. */
const LATER = { GUACAMOLE_TEST_PGBACKREST: "later" };
/** With it the newest major is that of Debian's unstable or experimental, and upgrades begin at the one before. */
const NEWEST_POSTGRES = { GUACAMOLE_TEST_POSTGRES: "newest", ...NEWEST };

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
 * A release of pgBackRest can differ only in the options that it takes and in what it prints. So the newest one gets each command that guacamole gives,
 * and each message that it reads is provoked. It gets no file for what guacamole decides from them, such as schedules and fallbacks.
 */
const WITH_NEWEST_PGBACKREST: Runs = [
  ...e2e("backup-types", "own-stanza", "rehearsal-damage", "repository-host"),
  ...filesIn(POSTGRES, "backup/backup-troubles", "backup/pgbackrest-options", "backup/storage-trial"),
];

/** Debian 13's lies between the machine's and the newest, so it gets only the uses that the list above leaves out. */
const WITH_LATER_PGBACKREST: Runs = [
  ...e2e("restore-ledger", "ready-site", "lost-cluster", "retention", "clone-from-backup"),
  ...e2e("lost-wal-pgbackrest", "unsound-backups", "production-doctor", "container-logs"),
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
  kubernetes: [
    ...filesIn(PACKAGES, "kubernetes-checks"),
    ...e2e("stray-writers"),
    // The pods share the weight of one cgroup, while Linux gives that weight to each session of another test. Beside those, a primary starves and is replaced.
    { path: `${PACKAGES}/kubernetes.test.ts`, needsAllCores: true },
  ],
  // The sabotages and planted bugs test the simulators, and the safeguards test the search.
  histories: [
    ...using({ CLUSTER_SEEDS: "64" }, paths(HISTORIES, UNTHEMED, HIDDEN_LOSSES, PREDICTIONS)),
    ...filesIn(
      "test/simulation",
      "control-plane/sabotages",
      "sites/planted-bugs",
      "major-upgrade/planted-bugs",
    ),
    ...using({ SITE_SEEDS: "8" }, paths(SITE_HISTORIES)),
  ],
  searches: [
    ...inShares(2, SEARCHES, { SEARCH_SIZE: "large" }),
    ...filesIn("test/simulation", "exhaustive/safeguards"),
  ],
  silences: inShares(3, "test/faults/silences.test.ts"),
  raft: [
    ...using({ SEEDS: "500" }, paths(RAFT_BUGS, RAFT_HISTORIES)),
    ...e2e("consensus-crashes", "consensus-disks"),
  ],
  faults: [...inShares(2, "test/faults/rarer-faults.test.ts"), ...paths("test/faults/break-glass.test.ts")],
  releases: [
    ...using(OTHER_RELEASES, e2e("migration", "upgraded-roles")),
    ...(IS_PATCH ? [] : PATCH_RELEASE),
    ...e2e("migration-troubles"),
    ...EXHAUSTIVE_UNITS,
    ...e2e("hand-made-stanza"),
    ...using(OTHER_RELEASES, filesIn(POSTGRES, "released-supervisor")),
    ...filesIn("test/unit", "store/damage"),
  ],
  "releases-in-use": [
    // Each of their members has a session, and where the runs get no shares of the processors, other tests would starve beside them.
    { path: "test/e2e/members/upgrade-with-sites.test.ts", needsAllCores: true },
    { path: "test/e2e/members/migration-with-sites.test.ts", needsAllCores: true },
    ...e2e("upgrade-with-replication"),
  ],
} satisfies Readonly<Record<string, Runs>>;

/** What is worth its time only now and then, by the names that `make test-deep PART=…` takes. A release needs none of it. */
export const DEEP_PARTS: Readonly<Record<string, Runs>> = {
  // Emulation is slow: the one story of `kubelet-cluster` cannot be cut, and takes half an hour of one core.
  guest: filesIn(PACKAGES, "kubelet-cluster", "kubelet", "strict-overcommit"),
  "cluster-histories": using(
    { CLUSTER_SEEDS: "672" },
    paths(HISTORIES, UNTHEMED, HIDDEN_LOSSES, PREDICTIONS),
  ),
  "access-histories": inShares(6, WITHDRAWN_ACCESS, { ...OLDEST_AND_NEWEST, ACCESS_SEEDS: "300" }),
  "site-histories": inShares(2, SITE_HISTORIES, { SITE_SEEDS: "150" }),
  "major-histories": inShares(2, MAJOR_HISTORIES, { MAJOR_SEEDS: "3" }),
  "largest-searches": inShares(2, SEARCHES, { SEARCH_SIZE: "largest" }),
  soak: inShares(6, "test/soak/soak.test.ts"),
  "soak-judges": paths("test/soak/judges.test.ts"),
  "newest-ansible": using({ GUACAMOLE_TEST_ANSIBLE: "newest" }, filesIn(MANUAL, "ansible")),
};

/** The runs that a subject's part has beside its folder's plain files: a file with variables, or one from elsewhere. */
const SUBJECT_EXTRAS: Readonly<Record<string, Runs>> = {
  defaults: [
    // Other tests would starve the pods, as they do in the part `kubernetes`.
    { path: `${PACKAGES}/defaults-by-chart.test.ts`, needsAllCores: true },
    ...filesIn(PACKAGES, "defaults-by-compose"),
    ...filesIn(MANUAL, "defaults-by-ansible"),
  ],
  failover: [
    ...using(OLDEST_AND_NEWEST, e2e("vanished-wal")),
    // These take only the newest of the chosen majors.
    ...using(OLDEST, e2e("abandoned-commits", "closed-servers")),
    ...using(NEWEST, e2e("abandoned-commits")),
  ],
  "major-upgrade": using({ UPGRADED_FROM: "17" }, e2e("major-upgrade")),
  roles: using({ ...OLDEST, ACCESS_SEEDS: "12" }, paths(WITHDRAWN_ACCESS)),
  replication: [
    ...using({ GUACAMOLE_TEST_MAJORS: "17,18", CHANGES_OF_PRIMARY: "3" }, e2e("logical-replication")),
    ...using(NEWEST, e2e("upstreams")),
  ],
  pooler: using({ SWITCHOVERS: "10" }, e2e("planned-changes")),
  status: e2e("said-and-done"),
  console: paths("test/project"),
};

const PLACED_FILES = new Set(
  [
    TEST,
    REST_OF_FULL,
    ...[CROSS_PARTS, SUBJECT_EXTRAS, DEEP_PARTS].flatMap((parts) => Object.values<Runs>(parts)),
  ]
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
    [...SUBJECTS]
      .map((name) => [name, [...(SUBJECT_EXTRAS[name] ?? []), ...restOf(`test/e2e/${name}`)]] as const)
      .filter(([, runs]) => runs.length > 0),
  ),

  // These run files once more, with another version of a program.
  "later-pgbackrest": using(LATER, WITH_LATER_PGBACKREST),
  "newest-pgbackrest": using({ GUACAMOLE_TEST_PGBACKREST: "newest" }, WITH_NEWEST_PGBACKREST),
  "newest-pgbouncer": using({ GUACAMOLE_TEST_PGBOUNCER: "newest" }, WITH_NEWEST_PGBOUNCER),
  "newest-haproxy": using({ GUACAMOLE_TEST_HAPROXY: "newest" }, WITH_NEWEST_HAPROXY),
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

/** The parts whose results are remembered file by file. */
export const NAMED_PARTS: Readonly<Record<string, Runs>> = { ...LONG_PARTS, ...DEEP_PARTS };

/** `long` and `deep` stand for all their parts, and any other name for itself. */
export function partsNamed(name: string): readonly string[] {
  if (name === "long") return Object.keys(LONG_PARTS);
  return name === "deep" ? Object.keys(DEEP_PARTS) : [name];
}

/** What each name on the command line stands for; null: it is none of these, but a path. */
export function runsOfPart(name: string): Runs | null {
  if (name === "test") return TEST;
  if (name === "rest") return REST_OF_FULL;
  return Object.hasOwn(NAMED_PARTS, name) ? fileByFile(NAMED_PARTS[name] ?? []) : null;
}

/** What a path on the command line stands for: one run, but one for each file on Debian hosts. */
export function runsOf(path: string): Runs {
  const folder = `${path.replace(/^\.\/|\/$/g, "")}/`;
  const inside = TEST_FILES.filter((file) => file.path.startsWith(folder));
  return needsDebian({ path }) && inside.length > 0 ? paths(...inside.map((file) => file.path)) : [{ path }];
}
