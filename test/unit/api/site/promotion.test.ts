/** A promotion is called free of loss only on evidence, and a loss is accepted only as it was shown. */
import { expect, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { PromotionDocument } from "../../../../src/api/site/site-documents.ts";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import { EPOCH_ZERO, type Epoch, type TimelineId } from "../../../../src/base/ids.ts";
import type { Lsn, Position } from "../../../../src/base/lsn.ts";
import { err, ok } from "../../../../src/base/result.ts";
import type { SourceProbeHistory } from "../../../../src/cluster/site/source-probe-history.ts";
import type { SourceHost, StandbyClusterState } from "../../../../src/cluster/site/standby-cluster.ts";
import { verbatim, wording } from "../../../support/wording/wording.ts";
import {
  applyCommands,
  createFake,
  type Fake,
  M1,
  read,
  request,
  STANDBY,
  stateOf,
  statusOf,
} from "../fixture.ts";

const PATH = "/v1/site/promotion";
const { timeline } = STANDBY;

function following(
  hosts: readonly SourceHost["state"][],
  isShutdown: boolean,
  extra: Partial<StandbyClusterState> = {},
): Fake {
  const fake = createFake();
  const source = { hosts: ["a:5432"], user: "r", password: "secret", tls: "require" } as const;
  const history = { timeline, ancestors: [], mark: null };
  fake.state = stateOf({
    reign: null,
    following: {
      epoch: 1 as Epoch,
      sinceMs: 0,
      source,
      headId: M1,
      address: "a:5432",
      history,
      timelines: [],
      endedEpoch: EPOCH_ZERO,
      ending: null,
      ...extra,
    },
  });
  fake.local = statusOf(M1, STANDBY);
  fake.hosts["wal-end"] = () => ok({ timeline, lsn: 4_096 as Lsn, isShutdown });
  const seen = hosts.map((state, at) => ({ address: `h${at}:5432`, state, problem: null }));
  fake.hosts["survey-source"] = () => ok({ primary: null, hosts: seen, objections: [], notices: [] });
  applyCommands(fake);
  return fake;
}

const planOf = async (fake: Fake) => read<PromotionDocument>(await request(fake, "GET", PATH));
const codeOf = async (fake: Fake, body: object) =>
  (await read<ProblemDocument>(await request(fake, "POST", PATH, body))).code;

test("after a clean stop that every host confirms, nothing is lost", async () => {
  const fake = following(["refused", "standby"], true);
  expect(await planOf(fake)).toMatchObject({ wouldLose: null, token: null });
  expect((await request(fake, "POST", PATH, {})).status).toBe(202);
  expect(fake.state?.following?.ending).toMatchObject({ loss: null, isLast: true, position: { lsn: 4_096 } });
});

test.each([
  ["the last record is another", ["refused"], false],
  ["a host is silent", ["refused", "silent"], true],
  ["a host refuses the login", ["failed"], true],
  ["a host accepts writes", ["primary"], true],
] as const)("there is no proof if %s", async (_what, hosts, isShutdown) => {
  const fake = following(hosts, isShutdown);
  expect(await codeOf(fake, {})).toBe("loss-not-accepted");
  expect(fake.commands).toEqual([]);
  expect((await request(fake, "POST", PATH, { acceptLoss: (await planOf(fake)).token })).status).toBe(202);
  expect(fake.state?.following?.ending?.loss).toContain("after");
});

test.each([
  ["further on this timeline", { timeline, lsn: 8_192 }],
  ["on a later timeline", { timeline: timeline + 1, lsn: 1_024 }],
])("nor if a standby of the source is, or its primary was seen, %s", async (_what, place) => {
  const position = place as Position;
  const withStandby = following([], true);
  const hosts = [{ address: "b:5432", state: "standby" as const, problem: null, position }];
  withStandby.hosts["survey-source"] = () => ok({ primary: null, hosts, objections: [], notices: [] });
  expect(await codeOf(withStandby, {})).toBe("loss-not-accepted");

  const seen = following(["refused"], true);
  const source = {
    epoch: 1 as Epoch,
    primary: null,
    hosts: [],
    lookedAtMs: 9,
    lastFound: { ...position, atMs: 5 },
  };
  seen.local = { ...statusOf(M1, STANDBY), source };
  expect(await codeOf(seen, {})).toBe("loss-not-accepted");
});

test.each([
  [
    "ran after the last record had come",
    { ranAfter: { address: "b", timeline, lsn: 4_096 } },
    wording("was-seen-running", "b"),
  ],
  [
    "has WAL beyond the end of its timeline",
    { lastPositions: [{ address: "b", timeline: timeline - 1, lsn: 2_048 }] },
    wording("was-seen-with-wal", "b"),
  ],
  ["ran before that record", { ranAfter: { address: "b", timeline, lsn: 4_000 } }, null],
  ["has stayed behind", { lastPositions: [{ address: "b", timeline: timeline - 1, lsn: 1_024 }] }, null],
])("a host that %s", async (_what, seen, finding) => {
  const ancestors = [{ timeline: (timeline - 1) as TimelineId, endLsn: 1_024 as Lsn }];
  const fake = following(["refused"], true, { history: { timeline, ancestors, mark: null } });
  const source = {
    epoch: 1 as Epoch,
    primary: null,
    hosts: [],
    lookedAtMs: 9,
    ...(seen as SourceProbeHistory),
  };
  fake.local = { ...statusOf(M1, STANDBY), source };
  const { wouldLose, findings } = await planOf(fake);
  expect(wouldLose === null).toBe(finding === null);
  if (finding !== null) expect(findings.join()).toContain(finding);
});

test("after a halt it asks, and tells of the halt and of subscriptions", async () => {
  const fake = following(["refused"], true, { halt: "it was set back" });
  expect(await codeOf(fake, {})).toBe("loss-not-accepted");
  expect((await planOf(fake)).findings.join()).toMatch(verbatim(/it was set back.*subscriptions/));
});

test("nor if the source cannot be asked", async () => {
  const fake = following([], true);
  fake.hosts["survey-source"] = () => err("no psql");
  expect(await planOf(fake)).toMatchObject({
    wouldLose: expect.any(String),
    findings: expect.arrayContaining([expect.stringContaining("no psql")]),
  });
});

test("a token is void if it was changed, or if less WAL is left than it names", async () => {
  const fake = following(["silent"], false);
  const { token } = await planOf(fake);
  expect(await codeOf(fake, { acceptLoss: token?.replace(":4096:", ":1:") })).toBe("invalid-request");
  fake.hosts["wal-end"] = () => ok({ timeline, lsn: 1_024 as Lsn, isShutdown: false });
  expect(await codeOf(fake, { acceptLoss: token })).toBe("stale-epoch");
});

test("a cluster that follows says so, and not its password; its head is the standby leader", async () => {
  const fake = following([], false);
  const cluster = await read<ClusterDocument>(await request(fake, "GET", "/v1/cluster"));
  expect(cluster).toMatchObject({
    isWritable: false,
    site: { role: "standby", head: "m1", source: "a:5432" },
  });
  expect(JSON.stringify(cluster)).not.toContain("secret");
  expect((await request(fake, "GET", "/standby-leader")).status).toBe(200);
  expect((await request(fake, "GET", "/primary")).status).toBe(503);
  expect((await request(createFake(), "GET", "/standby-leader")).status).toBe(503);
  expect(await codeOf(createFake(), {})).toBe("not-following");
});
