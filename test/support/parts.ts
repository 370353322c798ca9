/**
 * Which tests belong to `make check`, to `make test` and to each part of `make test-long`. docs/development.md says what they
 * hold; test/tidy/parts.test.ts, that none is forgotten.
 */

/** One run of `bun test`. */
export interface TestRun {
  /** A folder or a file. */
  readonly path: string;
  /** Only tests whose names match it. */
  readonly only?: string;
  readonly environment?: Readonly<Record<string, string>>;
}

/** What runs beside each other; in each lane one run comes after the other. */
export type Lanes = readonly (readonly TestRun[])[];

const paths = (...all: readonly string[]): readonly TestRun[] => all.map((path) => ({ path }));

const allBut = (title: string): string => `^(?!.*${title})`;

const RAFT_HISTORIES = "test/simulation/raft/raft-simulation.test.ts";
const HISTORIES = "test/simulation/control-plane/control-plane.test.ts";
/** Without themes and sabotages, which take many histories to show anything. */
const GENERAL = "F1 to F10: |same seed";
const SABOTAGES = "finds the sabotage";
const NO_SABOTAGES = allBut(SABOTAGES);
const FAULTS = "test/faults/faults.test.ts";
/** On hosts that are made before, because tests have no network. */
const PACKAGES = "test/packages";
const ONE_OF_EACH_KIND = "by itself: (one of each kind|power cuts)";
const UPGRADE = "test/e2e/upgrade.test.ts";
/** Each waits for a lease to end. `make test` has that of the first release, whose supervisor cannot hand over. */
const LATER_LEASES = "release (?!0\\.2\\.0).*under a lease";
const NEWEST = { GUACAMOLE_TEST_MAJORS: "newest" };

const units = (...names: readonly string[]): readonly TestRun[] =>
  paths(...names.map((name) => `test/unit/${name}`));

/** The longest first. */
const LIGHT_UNITS = units(
  "decision",
  "raft",
  "cluster",
  "supervisor",
  "agent",
  "postgres",
  "founding",
  "support",
  "base",
  "demo",
  "disk",
  "faults",
  "packaging",
);
/** Without their exhaustive tests; the part `bugs` runs them whole. */
const HEAVY_UNITS: readonly TestRun[] = [
  { path: "test/unit/consensus", only: allBut("agree in every mixture") },
  {
    path: "test/unit/store",
    only: allBut("(one more letter|at feature level 4 entries|hashes are the same.*limits)"),
    environment: { GUACAMOLE_FLIP_STEP: "701" },
  },
  { path: "test/unit/cli", only: allBut("the largest number of roles") },
];
const SMALL_SIMULATIONS: readonly TestRun[] = [
  { path: "test/simulation/raft", environment: { SEEDS: "20" } },
  { path: HISTORIES, only: GENERAL, environment: { CLUSTER_SEEDS: "6" } },
];

export const CHECK: Lanes = [
  [...paths("test/scenarios"), ...SMALL_SIMULATIONS],
  [...paths("test/tidy", "test/transcripts"), ...LIGHT_UNITS],
];

/** Whole clusters in `make test`: what nothing else shows, or what somebody sees first. */
const TELLING_LIVES = [
  "life-of-a-cluster",
  "consensus-partitions",
  "demo",
  "forming",
  "surface",
  "divergence",
  "failover",
  "outlived-lease",
  "who-may-do-what",
].map((name) => `test/e2e/${name}.test.ts`);

/** Short runs come last, where the other lane can take them over. */
export const TEST: Lanes = [
  [
    { path: "test/postgres", environment: { ...NEWEST, MANY_ROLES: "200" } },
    { path: UPGRADE, only: allBut(LATER_LEASES), environment: NEWEST },
    ...paths(...TELLING_LIVES).map((run) => ({ ...run, environment: NEWEST })),
  ],
  [
    ...paths("test/tidy", "test/transcripts", "test/scenarios"),
    { path: RAFT_HISTORIES, environment: { SEEDS: "100" } },
    ...paths("test/simulation/raft/disk.test.ts", "test/simulation/raft/config-rules.test.ts"),
    ...paths("test/simulation/founding"),
    { path: "test/simulation/raft/known-bugs.test.ts", environment: { SEEDS: "20" } },
    { path: HISTORIES, only: NO_SABOTAGES, environment: { CLUSTER_SEEDS: "16" } },
    { path: FAULTS, only: ONE_OF_EACH_KIND },
    ...HEAVY_UNITS,
    ...units("api", "main", "peer"),
    ...LIGHT_UNITS,
  ],
];

/** Whole clusters, in two lanes. */
function lives(...names: readonly string[]): Lanes {
  const runs = paths(...names.map((name) => `test/e2e/${name}.test.ts`));
  return [0, 1].map((lane) => runs.filter((_, at) => at % 2 === lane));
}

/** The rest, by the names that `make test-long PART=…` takes. */
export const LONG_PARTS: Readonly<Record<string, Lanes>> = {
  histories: [
    [{ path: HISTORIES, only: NO_SABOTAGES, environment: { CLUSTER_SEEDS: "672" } }],
    [{ path: HISTORIES, only: SABOTAGES }],
  ],
  bugs: [
    [{ path: "test/simulation/raft/known-bugs.test.ts", environment: { SEEDS: "500" } }],
    [
      { path: RAFT_HISTORIES, environment: { SEEDS: "500" } },
      ...paths("test/e2e/consensus-crashes.test.ts", ...HEAVY_UNITS.map(({ path }) => path)),
    ],
  ],
  access: lives(
    ...[
      "break-glass",
      "access",
      "authority",
      "certificates",
      "client-certificates",
      "declared-roles",
      "identity",
    ],
    ...[
      "local-access",
      "role-certificates",
      "scopes-in-effect",
      "syslog-daemon",
      "own-certificates",
      "existing-certificates",
    ],
  ),
  operations: lives(
    ...[
      "upgrade-with-replication",
      "upgrade",
      "accepted-loss",
      "archive",
      "automatic-initialization",
      "bad-input",
      "crowded-api",
      "consensus-disks",
      "cut-off",
      "delayed-standby",
      "existing-database",
      "former-start",
      "existing-standbys",
      "from-patroni",
      "from-repmgr",
      "full-disks",
      "fuzzed-api",
      "hooks",
      "host-changes",
      "late-data",
      "load-balancer",
      "membership",
      "new-addresses",
      "other-disks",
      "parameters",
    ],
    ...[
      "patroni-scenarios",
      "paused-subscriptions",
      "pgbackrest",
      "planned-restarts",
      "recover-group",
      "random-declarations",
      "remedies",
      "restore-ledger",
      "restores",
      "restored-by-hand",
      "said-and-done",
      "set-back-data",
      "sick-servers",
      "side-by-side",
      "spec",
      "stale-reads",
      "swagger-browser",
      "tablespace-restore",
      "takeover-completion",
      "takeover-plan",
    ],
    ...["replication-slots", "stopped-members", "trouble", "virtual-address", "wal-gone"],
  ),
  majors: [
    [
      { path: "test/postgres", environment: { GUACAMOLE_TEST_MAJORS: "others" } },
      {
        path: "test/e2e/logical-replication.test.ts",
        environment: { GUACAMOLE_TEST_MAJORS: "17,18", CHANGES_OF_PRIMARY: "10" },
      },
    ],
    [
      { path: "test/e2e/failover.test.ts", environment: { GUACAMOLE_TEST_MAJORS: "others" } },
      { path: "test/e2e/upstreams.test.ts" },
      { path: "test/e2e/existing-replication.test.ts" },
    ],
  ],
  faults: [paths("test/faults/break-glass.test.ts", FAULTS)],
  // Each file makes the hosts' network, and so needs an enclosure of its own.
  packages: [
    paths(...["containers", "debian-hosts", "debian-takeover"].map((name) => `${PACKAGES}/${name}.test.ts`)),
  ],
};

/** What each name on the command line stands for; null: it is none of these, but a path. */
export function lanesOf(name: string): Lanes | null {
  if (name === "check") return CHECK;
  if (name === "test") return TEST;
  return LONG_PARTS[name] ?? null;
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
  return path.includes(PACKAGES);
}

/**
 * One of the long parts, by a commit's hash: each commit has one, and many commits have all.
 *
 * @param hasDebian Debian hosts can be made on this machine.
 */
export function partOfCommit(hash: string, hasDebian: boolean): string {
  const names = Object.entries(LONG_PARTS)
    .filter(([, lanes]) => hasDebian || !lanes.flat().some(needsDebian))
    .map(([name]) => name);
  const name = names[Number.parseInt(hash.slice(0, 8), 16) % names.length];
  if (name === undefined) throw new Error(`'${hash}' is no hash of a commit`);
  return name;
}
