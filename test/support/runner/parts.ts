/**
 * Which tests belong to `make check`, to `make test` and to each part of `make test-long`. docs/development.md says what they
 * hold; test/tidy/parts.test.ts, that none is forgotten.
 */

import { listFiles, readTypeScript } from "../source-tree.ts";

/** One run of `bun test`. */
export interface TestRun {
  /** A folder or a file. */
  readonly path: string;
  /** Files in the folder that belong to another part. */
  readonly without?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  /** The file stands for a part of its folder, and may have no test for the majors of this run. */
  readonly mayBeEmpty?: true;
}

/** What runs beside each other; in each lane one run comes after the other. */
export type Lanes = readonly (readonly TestRun[])[];

const paths = (...all: readonly string[]): readonly TestRun[] => all.map((path) => ({ path }));

const RAFT_HISTORIES = "test/simulation/raft/raft-simulation.test.ts";
const HISTORIES = "test/simulation/control-plane/control-plane.test.ts";
const UNTHEMED = "test/simulation/control-plane/unthemed.test.ts";
const SITE_HISTORIES = "test/simulation/sites/sites.test.ts";
const MAJOR_HISTORIES = "test/simulation/major/major.test.ts";
const RAFT_BUGS = "test/simulation/raft/known-bugs.test.ts";
const FAULTS = "test/faults/faults.test.ts";
/** On hosts that are made before, because tests have no network. */
const PACKAGES = "test/packages";
const MANUAL = "test/manual";
/** Their tests start a real PostgreSQL, as its own system user where root runs them. */
const REAL_FOLDERS: readonly string[] = ["test/postgres", "test/e2e", "test/faults", "test/soak", MANUAL];
const UPGRADE = "test/e2e/members/upgrade.test.ts";
const SURFACE = "test/e2e/surface.test.ts";
const DEMO = "test/e2e/demo.test.ts";
const BEFORE_DROPS = "test/postgres/backup/before-drops.test.ts";
const JOB_TROUBLES = "test/postgres/host-job-troubles.test.ts";
const MAIN_RELEASE = { GUACAMOLE_TEST_RELEASES: "main" };
const OTHER_RELEASES = { GUACAMOLE_TEST_RELEASES: "others" };
const NEWEST = { GUACAMOLE_TEST_MAJORS: "newest" };
/** With it `pgbackrest` in the run's `PATH` is Debian 13's, and not the machine's. */
const LATER = { GUACAMOLE_TEST_PGBACKREST: "later" };

const units = (...names: readonly string[]): readonly TestRun[] =>
  paths(...names.map((name) => `test/unit/${name}`));

/** The longest first. */
const LIGHT_UNITS = units(
  "decision",
  "raft",
  "cluster",
  "supervisor",
  "agent",
  "outside",
  "postgres",
  "founding",
  "support",
  "base",
  "console",
  "demo",
  "disk",
  "faults",
  "packaging",
  "soak",
);
const EXHAUSTIVE_UNITS = [
  "test/unit/consensus/rolling-upgrade.test.ts",
  "test/unit/store/first-release-texts.test.ts",
  "test/unit/store/long-logs-beside-releases.test.ts",
  "test/unit/cli/spec/largest-spec.test.ts",
];
const HEAVY_UNITS: readonly TestRun[] = units("consensus", "store", "cli").map((run) => ({
  ...run,
  without: EXHAUSTIVE_UNITS,
  environment: { GUACAMOLE_FLIP_STEP: "701" },
}));
const SMALL_SIMULATIONS: readonly TestRun[] = [
  { path: "test/simulation/raft", environment: { SEEDS: "20" } },
  { path: UNTHEMED, environment: { CLUSTER_SEEDS: "6" } },
];

export const CHECK: Lanes = [
  [...paths("test/scenarios"), ...SMALL_SIMULATIONS],
  [...paths("test/tidy", "test/transcripts"), ...LIGHT_UNITS],
];

/** By the names of their files, in whichever subject's folder they lie. */
function e2e(...names: readonly string[]): readonly TestRun[] {
  const all = listFiles().filter(({ path }) => path.startsWith("test/e2e/"));
  return names.map((name) => {
    const [file, ...others] = all.filter(({ path }) => path.endsWith(`/${name}.test.ts`));
    if (file === undefined || others.length > 0)
      throw new Error(`test/e2e has not exactly one ${name}.test.ts`);
    return { path: file.path };
  });
}

/** Whole clusters in `make test`: what nothing else shows, or what somebody sees first. The other lane takes them from the end, so the shortest are in the middle. */
const TELLING_LIVES: readonly TestRun[] = [
  { path: UPGRADE },
  ...e2e("life-of-a-cluster", "consensus-partitions"),
  { path: DEMO },
  { path: SURFACE },
  ...e2e("forming", "who-may-do-what", "divergence", "failover", "generated-client"),
  ...e2e("outlived-lease", "unopened-servers"),
  ...e2e("in-a-browser"),
];

/** Short runs come last, where the other lane can take them over. */
export const TEST: Lanes = [
  [
    {
      path: "test/postgres",
      without: [BEFORE_DROPS, JOB_TROUBLES],
      environment: { ...NEWEST, ...MAIN_RELEASE, MANY_ROLES: "200" },
    },
    ...TELLING_LIVES.map((run) => ({ ...run, environment: { ...NEWEST, ...MAIN_RELEASE } })),
    ...e2e("planned-changes").map((run) => ({ ...run, environment: { SWITCHOVERS: "3" } })),
  ],
  [
    ...paths("test/tidy", "test/transcripts", "test/scenarios"),
    { path: RAFT_HISTORIES, environment: { SEEDS: "100" } },
    ...paths("test/simulation/raft/disk.test.ts", "test/simulation/raft/config-rules.test.ts"),
    ...paths("test/simulation/founding", "test/simulation/backup", "test/simulation/kubernetes"),
    ...paths(
      "test/simulation/control-plane/windows.test.ts",
      "test/simulation/control-plane/patience.test.ts",
      "test/simulation/members/headway.test.ts",
      "test/simulation/members/clean-stops.test.ts",
      "test/simulation/control-plane/preferred-zone.test.ts",
      "test/simulation/control-plane/poolers.test.ts",
      "test/simulation/control-plane/side-loops.test.ts",
      "test/simulation/control-plane/damaged-wal.test.ts",
      "test/simulation/kept-wal/kept-wal.test.ts",
    ),
    { path: RAFT_BUGS, environment: { SEEDS: "20" } },
    ...[HISTORIES, UNTHEMED].map((path) => ({ path, environment: { CLUSTER_SEEDS: "16" } })),
    ...paths(
      "test/simulation/control-plane/sabotages.test.ts",
      "test/simulation/sites",
      "test/simulation/major",
    ),
    { path: FAULTS },
    ...paths("test/soak/production-day.test.ts"),
    ...HEAVY_UNITS,
    ...units("api", "main", "peer"),
    ...LIGHT_UNITS,
  ],
];

/** Whole clusters in two lanes, the longest first. */
function lives(...names: readonly string[]): Lanes {
  return inTwoLanes(e2e(...names));
}

function inTwoLanes(runs: readonly TestRun[]): Lanes {
  return [0, 1].map((lane) => runs.filter((_, at) => at % 2 === lane));
}

/** Several runs of a file that passes its cases through `shareOf`. Together they have each case once. */
function inShares(count: number, path: string, environment = {}): readonly TestRun[] {
  return Array.from({ length: count }, (_, at) => ({
    path,
    environment: { ...environment, GUACAMOLE_TEST_SHARE: `${at + 1}/${count}` },
  }));
}

const IN_STORES = e2e("s3", "repository-host");

/**
 * Each test of pgBackRest once more, with the later release. A file has such tests if it imports `PGBACKREST` or `BACKUP_TOOLS`.
 * Those that have both releases anyway are left out.
 */
function withLaterPgBackRest(): readonly TestRun[] {
  return [...readTypeScript("test/e2e"), ...readTypeScript("test/postgres")]
    .filter(({ path, text }) => path.endsWith(".test.ts") && !text.includes("LATER_PGBACKREST"))
    .filter(({ path }) => !IN_STORES.some((run) => run.path === path))
    .filter(({ text }) => /import \{[^}]*\b(?:PGBACKREST|BACKUP_TOOLS)\b/.test(text))
    .map(({ path }) => ({ path, environment: LATER }));
}

/** The same runs with each release of pgBackRest, in a lane each. */
function withBothPgBackRests(runs: readonly TestRun[]): Lanes {
  return [runs, runs.map((run) => ({ ...run, environment: LATER }))];
}

/** Files on Debian hosts, in one lane. Each makes the hosts' network, and so needs an enclosure of its own. */
function onHosts(folder: string, ...names: readonly string[]): Lanes {
  return [paths(...names.map((name) => `${folder}/${name}.test.ts`))];
}

/** The rest, by the names that `make test-long PART=…` takes. Each ends in about ten minutes on two quiet cores: cut one that grows. */
export const LONG_PARTS: Readonly<Record<string, Lanes>> = {
  histories: [HISTORIES, UNTHEMED].map((path) => [{ path, environment: { CLUSTER_SEEDS: "672" } }]),
  "site-histories": inTwoLanes(inShares(2, SITE_HISTORIES, { SITE_SEEDS: "150" })),
  "major-histories": inTwoLanes(inShares(2, MAJOR_HISTORIES, { MAJOR_SEEDS: "3" })),
  raft: [
    [{ path: RAFT_BUGS, environment: { SEEDS: "500" } }],
    [{ path: RAFT_HISTORIES, environment: { SEEDS: "500" } }, ...e2e("consensus-crashes", "consensus-disks")],
  ],
  releases: [
    [
      ...paths(...EXHAUSTIVE_UNITS, "test/unit/store/damage.test.ts"),
      ...e2e("hand-made-stanza"),
      { path: "test/postgres/released-supervisor.test.ts", environment: OTHER_RELEASES },
      { path: SURFACE, environment: OTHER_RELEASES },
    ],
    [{ path: UPGRADE, environment: OTHER_RELEASES }],
  ],
  "releases-in-use": lives("upgrade-with-sites", "upgrade-with-replication"),
  access: lives(
    ...["break-glass", "declared-roles", "own-certificates", "authority", "certificates"],
    ...["role-certificates", "access", "existing-certificates", "swagger-browser", "fuzzed-api"],
    ...["scopes-in-effect", "bad-input", "local-access", "client-certificates", "identity"],
    ...["syslog-daemon", "crowded-api"],
  ),
  operations: lives(
    ...["load-balancer", "spec", "said-and-done", "planned-restarts", "parameters", "new-addresses"],
    ...["membership", "automatic-initialization", "side-by-side", "stale-reads", "hooks"],
    ...["patroni-scenarios", "maintenance-window", "preferred-zone", "host-file", "removed-disk"],
  ),
  recovery: lives(
    ...["archive", "restore-ledger", "restores", "tablespace-restore", "restored-by-hand"],
    ...["set-back-data", "recover-group", "wal-gone", "other-disks", "accepted-loss", "late-data"],
    ...["former-members", "small-wal-disks"],
  ),
  backups: lives(
    ...["week-of-backups", "unscheduled-backups", "retention", "backup-types"],
    ...["unsound-backups", "damage-reports", "own-stanza", "production-doctor"],
    ...["rehearsals", "rehearsal-safety", "rehearsal-damage", "damaged-backup"],
  ),
  "from-backups": lives(
    ...["lost-cluster", "clone-fallbacks", "clone-from-backup", "lost-archive", "lost-restored-host"],
    ...["lost-wal", "lost-wal-pgbackrest", "clone-hangs", "drill"],
  ),
  "later-pgbackrest": inTwoLanes(withLaterPgBackRest()),
  s3: withBothPgBackRests(IN_STORES),
  pooler: lives(
    ...["planned-changes", "pauses", "logins", "pooled-tls", "pooled-failovers", "pooler-process"],
    "closed-ports",
    "copies-and-cancels",
    "budget",
    "random-rules",
    "changed-names",
    "changed-modes",
    "server-connections",
    "borne-pauses",
    "lost-commits",
    "pooled-demo",
  ),
  replication: [
    [
      {
        path: "test/e2e/replication/logical-replication.test.ts",
        environment: { GUACAMOLE_TEST_MAJORS: "17,18", CHANGES_OF_PRIMARY: "10" },
      },
      ...e2e("replication-slots", "paused-subscriptions", "publication-guards"),
    ],
    e2e("upstreams", "random-declarations", "delayed-standby", "failing-starts"),
  ],
  takeovers: lives(
    ...["former-start", "existing-replication", "takeover-plan"],
    ...["existing-database", "existing-standbys", "takeover-completion"],
    "from-one-file",
  ),
  majors: [
    [
      { path: "test/postgres", environment: { GUACAMOLE_TEST_MAJORS: "between" } },
      { path: BEFORE_DROPS, environment: NEWEST },
    ],
    [
      { path: "test/postgres", environment: { GUACAMOLE_TEST_MAJORS: "oldest" } },
      { path: "test/e2e/failover/failover.test.ts", environment: { GUACAMOLE_TEST_MAJORS: "others" } },
      {
        path: "test/e2e/failover/unopened-servers.test.ts",
        environment: { GUACAMOLE_TEST_MAJORS: "oldest" },
      },
    ],
  ],
  faults: [
    [...paths("test/faults/rarer-faults.test.ts", "test/faults/break-glass.test.ts")],
    e2e(
      "locked-catalogs",
      "torn-records",
      "vanished-wal",
      "crowded-primary",
      "remedies",
      "sick-servers",
      "host-changes",
      "cut-off",
      "full-disks",
      "trouble",
      "hosts",
      "at-rest",
    ),
  ],
  silences: inTwoLanes(inShares(2, "test/faults/silences.test.ts")),
  packages: [
    [...onHosts(PACKAGES, "containers", "rpm-file", "rpm-on-hosts"), ...onHosts(MANUAL, "install")].flat(),
  ],
  images: onHosts(PACKAGES, "image", "arm64"),
  shutdowns: [...onHosts(PACKAGES, "reboot"), e2e("orderly-end", "clean-stops", "container-logs")],
  ansible: onHosts(MANUAL, "ansible"),
  production: onHosts(MANUAL, "production", "three-hosts"),
  kubernetes: onHosts(PACKAGES, "kubernetes"),
  "helm-checks": onHosts(PACKAGES, "kubernetes-checks"),
  kubelet: onHosts(PACKAGES, "kubelet"),

  // The manual: from the installation to daily work.
  "manual-basics": onHosts(MANUAL, "daily-work", "readme", "connect", "quick-start", "api", "monitoring"),

  // The manual: backups, replication and security.
  "manual-recipes": onHosts(
    MANUAL,
    ...[
      "backup-and-restore",
      "backup-schedule",
      "backup-retention",
      "rehearsals",
      "pooler",
      "lost-cluster",
      "pgbackrest",
      "lone-member",
      "replication",
      "logical-replication",
      "security",
    ],
    "notifications",
  ),

  // The manual: existing databases.
  "manual-moves": onHosts(
    MANUAL,
    "existing-databases",
    ...["patroni", "patroni-to-8008", "repmgr", "pg-auto-failover"].map((name) => `moves/from-${name}`),
  ),

  // The manual: upgrades and maintenance.
  "manual-upgrades": onHosts(
    MANUAL,
    "upgrades-and-maintenance",
    "major-by-hand",
    "major-upgrade",
    "upgrade-guacamole",
    "copy-data",
    "second-site",
    "patroni-counterparts",
  ),

  monitoring: lives("prometheus", "notifications", "support-bundle"),

  drivers: lives("both-ports", "drivers"),

  sites: lives(
    "handover",
    "operated-follower",
    "pooled-sites",
    "after-handover",
    "sites-from-file",
    "carried-slots",
  ),

  "ready-site": lives("ready-site", "hanging-archive"),

  "certified-sites": lives("certified-sites", "certified-old-sites", "certified-follower", "unlinked-sites"),

  "upgraded-sites": lives("upgraded-sites", "undone-sites"),

  sources: lives("follow-plain", "follow-patroni", "follow-least", "unopened-head", "source-from-file"),

  "major-upgrade": lives("major-upgrade", "upgrade-crashes", "upgrade-layouts"),

  "around-upgrades": lives("upgraded-backups", "upgraded-replication", "pooled-upgrade", "tried-schema"),

  extensions: lives("extensions"),

  console: lives("maintenance-in-a-browser", "tickets"),

  // The random operator.
  soak: inTwoLanes(inShares(4, "test/soak/soak.test.ts")),
  "soak-judges": [paths("test/soak/judges.test.ts")],
};

/** `make test-release`: too slow for a part, so no commit's hash chooses it. */
export const BEFORE_RELEASE: Lanes = onHosts(PACKAGES, "kubelet-cluster");

/** What each name on the command line stands for; null: it is none of these, but a path. */
export function lanesOf(name: string): Lanes | null {
  if (name === "check") return CHECK;
  if (name === "test") return TEST;
  if (name === "before-release") return BEFORE_RELEASE;
  return Object.hasOwn(LONG_PARTS, name) ? (LONG_PARTS[name] ?? null) : null;
}

/** What a path on the command line stands for: one run, but one for each file on Debian hosts. */
export function runsOf(path: string): readonly TestRun[] {
  const folder = `${path.replace(/^\.\/|\/$/g, "")}/`;
  const inside = listFiles().filter((file) => file.path.startsWith(folder) && file.path.endsWith(".test.ts"));
  return needsDebian({ path }) && inside.length > 0 ? paths(...inside.map((file) => file.path)) : [{ path }];
}

/** The test files of a run. */
export function filesOf({ path, without = [] }: TestRun): readonly string[] {
  if (path.endsWith(".test.ts")) return [path];
  return listFiles()
    .map((file) => file.path)
    .filter((file) => file.startsWith(`${path}/`) && file.endsWith(".test.ts") && !without.includes(file));
}

/** The same lanes with a run for each file, so that each file has a result of its own. */
export function fileByFile(lanes: Lanes): Lanes {
  return lanes.map((lane) =>
    lane.flatMap((run): readonly TestRun[] =>
      run.path.endsWith(".test.ts")
        ? [run]
        : filesOf(run).map((path) => ({ ...run, path, mayBeEmpty: true })),
    ),
  );
}

/** The runs of each lane, and after them the last ones that another lane has not begun: on every machine all end together. */
export function shareOut(lanes: Lanes): readonly IterableIterator<TestRun>[] {
  const waiting = lanes.map((lane) => [...lane]);
  return waiting.map(function* (own) {
    const next = () => own.shift() ?? waiting.find(({ length }) => length > 0)?.pop();
    for (let run = next(); run !== undefined; run = next()) yield run;
  });
}

/** Whether a run needs Debian hosts. */
export function needsDebian({ path }: TestRun): boolean {
  return path.includes(PACKAGES) || path.includes(MANUAL);
}

/** Whether a run may build container images. */
export function needsImages({ path }: TestRun): boolean {
  return path.includes(PACKAGES) && !path.includes("rpm-");
}

/** Whether a run boots the guest that has a kubelet. */
export function needsGuest({ path }: TestRun): boolean {
  return path.includes(`${PACKAGES}/kubelet`);
}

/** Whether a run includes the test that starts Patroni on this machine. */
export function needsPatroni({ path }: TestRun): boolean {
  return "test/e2e/site/follow-patroni.test.ts".startsWith(path.replace(/^\.\//, ""));
}

/** Whether a run includes the test that uses pgvector. */
export function needsPgvector({ path }: TestRun): boolean {
  return "test/e2e/parameters/extensions.test.ts".startsWith(path.replace(/^\.\//, ""));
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
  return [`${PACKAGES}/kubernetes.test.ts`, "test/unit/packaging/chart.test.ts"].some((each) =>
    each.startsWith(own),
  );
}

export function startsServers({ path }: TestRun): boolean {
  return REAL_FOLDERS.some((real) => path.includes(real));
}

/**
 * One of the long parts, by a commit's hash: each commit has one, and many commits have all.
 *
 * @param hasDebian Debian hosts can be made on this machine.
 */
export function partOfCommit(hash: string, hasDebian: boolean): string {
  const names = Object.entries(LONG_PARTS)
    .filter(([, lanes]) => lanes.flat().length > 0)
    .filter(([, lanes]) => hasDebian || !lanes.flat().some(needsDebian))
    .map(([name]) => name);
  const name = names[Number.parseInt(hash.slice(0, 8), 16) % names.length];
  if (name === undefined) throw new Error(`'${hash}' is no hash of a commit`);
  return name;
}
