/** The list of what a following site would lack as the writer, and how it is told. */
import { expect, test } from "bun:test";
import { describeReadinessTest, describeUnreadyChecks } from "../../../../src/api/site/describe-readiness.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { byPreference, preferenceOf } from "../../../../src/cluster/failover/preference.ts";
import type { CustomTlsInUse } from "../../../../src/cluster/identity/custom-tls.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { certificateNeedsOf } from "../../../../src/cluster/site/certificate-check.ts";
import { databaseProblemKey, type HandoverRequirements } from "../../../../src/cluster/site/readiness.ts";
import { type ReadinessView, readinessChecksOf } from "../../../../src/cluster/site/readiness-checks.ts";
import {
  READINESS_AGE_MS_MAX,
  type StorageTestResult,
} from "../../../../src/cluster/site/readiness-results.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { HISTORY, limitsOf, linkedStates } from "../../../support/site/linked-states.ts";
import { wording } from "../../../support/wording/wording.ts";
import { M1, M2, STANDBY, statusOf } from "../../api/fixture.ts";

const { second } = linkedStates();
const NEEDS: HandoverRequirements = {
  systemIdentifier: STANDBY.systemIdentifier,
  major: 17,
  history: HISTORY,
  lsn: STANDBY.receivedLsn,
  limits: { max_connections: 100 },
  wantedLimits: { max_connections: 100 },
  certificates: certificateNeedsOf([]),
  generation: 1,
  libraries: [],
  troubles: [],
  mirrorHash: "",
};
const VALID = { memberEndsAtMs: 9, apiEndsAtMs: 9, authorityEndsAtMs: 9, problems: [] };
const TAKEN = { state: "ready", why: "it has taken a file" } as const;
const PUSHED = { archive: TAKEN, hasFile: true };

interface Given {
  readonly needs?: Partial<HandoverRequirements>;
  readonly status?: Partial<MemberStatus>;
  readonly storage?: StorageTestResult;
  readonly theirs?: ReadinessView["storage"]["theirs"];
  readonly state?: ClusterState;
}

function viewOf({ needs, status, storage = {}, theirs = null, state = second }: Given): ReadinessView {
  const sound = { limits: limitsOf(100), certificates: VALID, databases: { troubles: [] }, ...status };
  return {
    state,
    hosts: new Map(
      state.members.map(({ id }) => [id, { status: statusOf(id, STANDBY, sound), libraries: [] }]),
    ),
    storage: { hosts: new Map(state.members.map(({ id }) => [id, ok(storage)])), theirs },
    needs: { ...NEEDS, ...needs },
    wallMs: 5,
  };
}

const told = (view: ReadinessView, ageMs = 0) =>
  describeReadinessTest("west", { checks: readinessChecksOf(view), ageMs });

const ROOT = { name: "CN=company", keyId: "aa" };
const COMPANY = { certificates: { root: ROOT, names: [], isHostNamed: true, clientAuthorities: [] } };
function showing(root = ROOT, names = ["*.test"], endsAtMs = 9): Partial<MemberStatus> {
  const path = { root, names, startsAtMs: 0, intermediatesEndAtMs: null };
  const postgres: CustomTlsInUse = {
    shown: { issuer: root.name, endsAtMs, path },
    clientAuthorities: [],
    hasClientRevocations: false,
  };
  return { certificates: { ...VALID, postgres } };
}

const pooled = { ...second, members: second.members.map((each) => ({ ...each, hasPooler: true as const })) };
const pooler = { address: "m:6432", clients: 0, waiting: 0 };
const theyPool = {
  ...second,
  link: second.link && {
    ...second.link,
    other: second.link.other && { ...second.link.other, hasPoolers: true },
  },
} as ClusterState;
const trouble = { database: "shop", kind: "library", name: "postgis", why: "no such file" } as const;

test.each<[string, Given]>([
  ["with nothing to archive", {}],
  [
    "with an archive of its own",
    { needs: { hasArchive: true }, storage: { archive: TAKEN }, theirs: ok({ hasFile: false }) },
  ],
  ["with the same CA", { needs: COMPANY, status: showing() }],
  [
    "with poolers that pass queries",
    { state: pooled, status: { pooler: { ...pooler, state: "read-only" } } },
  ],
  [
    "with a trouble that the primary has too",
    { needs: { troubles: [databaseProblemKey(trouble)] }, status: { databases: { troubles: [trouble] } } },
  ],
  [
    "while both sites lower a limit",
    { needs: { wantedLimits: { max_connections: 50 } }, status: { limits: limitsOf(100, 50) } },
  ],
])("it is ready %s", (_, given) => {
  const result = told(viewOf(given));
  expect([result.state, describeUnreadyChecks(result)]).toEqual(["ready", []]);
});

test.each<[string, Given]>([
  [wording("none-is-in-force"), { needs: { hasArchive: true }, theirs: ok({ hasFile: false }) }],
  ["on m1, m2, m3: no stanza", { storage: { archive: { state: "lacking", why: "no stanza" } } }],
  [wording("share-archive"), { storage: { archive: TAKEN }, theirs: ok({ hasFile: true }) }],
  [wording("no-schedule-of-backups"), { needs: { hasSchedule: true } }],
  [wording("has-place-for-backups"), { needs: { hasBackups: true } }],
  ["backups.publicKeys", { needs: { hasStateKey: true } }],
  [
    wording("encrypted-on-and-not-on", "east", "west"),
    { storage: { isEncrypted: false }, theirs: ok({ isEncrypted: true }) },
  ],
  [wording("has-poolers-and-has-none", "east", "west"), { state: theyPool }],
  [
    wording("do-not-serve", "on m1: it is gone"),
    { state: pooled, status: { pooler: { ...pooler, state: "down", problem: "it is gone" } } },
  ],
  [wording("trust-only", "CN=company"), { needs: COMPANY }],
  [wording("leads-to-another-ca"), { needs: COMPANY, status: showing({ ...ROOT, keyId: "bb" }) }],
  [wording("does-not-name", "m1.test"), { needs: COMPANY, status: showing(ROOT, ["other"]) }],
  [wording("postgresqls-certificate-has-expired"), { status: showing(ROOT, ["*.test"], 4) }],
  ["ends soon", { status: { certificates: { ...VALID, problems: ["it ends soon"] } } }],
  [
    "client-ca-file",
    { needs: { certificates: { ...COMPANY.certificates, clientAuthorities: ["f0"] } }, status: showing() },
  ],
  [
    wording("readiness-has-and-primary", "max_connections", "100", "200"),
    { needs: { limits: { max_connections: 200 } } },
  ],
  [wording("is-set-to-and-primary", "max_connections", "50"), { status: { limits: limitsOf(100, 50) } }],
  [
    wording("readiness-lacks-in-shared-preload-libraries", "timescaledb"),
    { needs: { libraries: ["timescaledb"] } },
  ],
  ["wal_level = logical", { needs: { isLogical: true } }],
  [wording("it-cannot-use-database", "shop"), { status: { databases: { troubles: [trouble] } } }],
  [
    wording("another-version-of-collation"),
    { status: { databases: { troubles: [{ ...trouble, kind: "version" }] } } },
  ],
])("it is lacking: %s", (said, given) => {
  const result = told(viewOf(given));
  expect([result.state, describeUnreadyChecks(result)]).toEqual(["lacking", [expect.stringContaining(said)]]);
});

test("what was not tried, or long ago, is never ready", () => {
  const view = viewOf({ storage: { archive: TAKEN } });
  const silent = new Map(view.storage.hosts).set(M2, err("it hangs"));
  const untried = [
    told({ ...view, storage: { hosts: silent, theirs: null } }),
    told({ ...view, needs: null }),
    told(viewOf({ storage: { archive: TAKEN }, theirs: err("it is silent") })),
    told(viewOf({ storage: { archive: { state: "untried", why: "one of your own" } } })),
    told(view, READINESS_AGE_MS_MAX + 1),
    describeReadinessTest("west", undefined),
    describeReadinessTest("west", {
      ageMs: 0,
      checks: [{ subject: "new", state: "of a later release" as never, text: "\u001b[2J" }],
    }),
  ];
  for (const each of untried)
    expect([each.state, describeUnreadyChecks(each).length]).toEqual(["untried", 1]);
  expect(JSON.stringify(untried)).not.toContain("u001b");
});

test.each<[string, Given, string]>([
  ["no file was written", { storage: { archive: { state: "lacking", why: "no stanza" } } }, "untried"],
  [
    "the source is no linked site",
    { storage: { archive: TAKEN }, state: { ...second, link: null } },
    "untried",
  ],
  ["the writer has not found the file", { storage: PUSHED, theirs: ok({ hasFile: false }) }, "ready"],
])("the check for a shared archive has its line if %s", (_, given, state) => {
  const checks = readinessChecksOf(viewOf({ needs: { hasArchive: true }, ...given }));
  expect(checks.find(({ subject }) => subject === "separate-archive")?.state).toBe(state as never);
});

test("a member that the leader has found unable to archive ranks behind the others", () => {
  const status = statusOf(M1, STANDBY, { cannotArchive: [M1] });
  const seen = { status, statusAtMs: 0, heardAtMs: 0, isConnected: true };
  const hosts = { state: second, observations: new Map([[M1, seen]]) };
  const ranked = second.members.toSorted((one, other) =>
    byPreference(preferenceOf(hosts, one), preferenceOf(hosts, other)),
  );
  expect(ranked.map(({ name }) => name)).toEqual(["m2", "m3", "m1"]);
});
