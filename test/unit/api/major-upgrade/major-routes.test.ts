/** What is refused before any host checks, and who keeps the way back. */

import { expect, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import { readSnapshot } from "../../../../src/api/http/read-snapshot.ts";
import { planUpgrade } from "../../../../src/api/major-upgrade/plan-upgrade.ts";
import { hashJson } from "../../../../src/base/json-hash.ts";
import { directoryArchiveCommands } from "../../../../src/cluster/backup/archive-setting.ts";
import { DEFAULT_TAGS } from "../../../../src/cluster/member.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  type Fake,
  living,
  M1,
  M2,
  M3,
  memberOf,
  observed,
  PRIMARY,
  read,
  request,
  STANDBY,
  statusOf,
} from "../fixture.ts";

const PATH = "/v1/postgres/major/upgrade";

function on16(over: Partial<ClusterState> = {}): Fake {
  const fake = living(over);
  fake.local = statusOf(M1, PRIMARY, { postgresMajor: 16 });
  fake.observations = new Map([M2, M3].map((id) => [id, observed(statusOf(id, STANDBY))]));
  return fake;
}

const refusalOf = async (fake: Fake, body: object, path = PATH) => {
  const { detail } = await read<ProblemDocument>(await request(fake, "POST", path, body));
  expect(fake.state?.upgrade).toBeUndefined();
  return detail;
};

const members = (m3: Parameters<typeof memberOf>[2]) => [
  memberOf(M1, "m1"),
  memberOf(M2, "m2"),
  memberOf(M3, "m3", m3),
];

test("a standby that commits can do without, and that may become primary, keeps the way back", async () => {
  const keptBy = async (fake: Fake, body: object = {}) => {
    expect((await request(fake, "POST", PATH, { to: 18, ...body })).status).toBe(202);
    return fake.state?.upgrade?.keeps?.memberId;
  };
  expect(await keptBy(on16())).toBe(M3);
  expect(await keptBy(on16({ members: members({ tags: { ...DEFAULT_TAGS, isNoFailover: true } }) }))).toBe(
    M2,
  );
  expect(await keptBy(on16(), { wayBackSeconds: 0 })).toBeUndefined();
  expect(await keptBy(on16(), { clone: ["m3"] })).toBeUndefined();
});

test.each([
  [{ to: 16 }, wording("it-runs-postgresql", "16")],
  [{ to: 99 }, wording("this-release-of-guacamole", "99")],
  [{ to: 18, clone: ["m1"] }, wording("names-primary")],
  [{ to: 18, clone: ["m2", "m3"] }, wording("commits-need-standby", "1")],
  [{ to: 18, dryRun: true, rehearse: true }, wording("cannot-be-given-with-dryrun")],
  [{ to: 18, restoreCommand: "cp" }, "archiveCommand"],
])("%j is refused", async (body, said) => {
  expect(await refusalOf(on16(), body)).toContain(said);
});

test("an untested major is accepted when the request allows it", async () => {
  const fake = on16();
  expect((await request(fake, "POST", PATH, { to: 99, allowUntested: true })).status).toBe(202);
  expect(fake.state?.upgrade?.to).toBe(99);
});

test("a stopped or delayed member has to be named", async () => {
  expect(
    await refusalOf(on16({ members: members({ stopped: { by: "ann", atMs: 0 } }) }), { to: 18 }),
  ).toContain("--clone m3");
  const spec = { ...SHORT_SPEC, replication: { delays: { m3: { ms: 60_000 } } } };
  expect(await refusalOf(on16({ spec }), { to: 18 })).toContain(`m3 ${wording("is-delayed-and-its-older")}`);
});

test("the new archive needs both commands, and another place", async () => {
  const cluster = { archive_command: "cp %p /old/%f", restore_command: "cp /old/%f %p" };
  const fake = on16({ spec: { ...SHORT_SPEC, postgres: { parameters: { cluster } } } });
  const archiveCommand = "cp %p /new/%f";
  expect(await refusalOf(fake, { to: 18, archiveCommand })).toContain(
    wording("whether-new-archive-is-empty"),
  );
  expect(
    await refusalOf(fake, { to: 18, archiveCommand, restoreCommand: cluster.restore_command }),
  ).toContain(wording("another-place"));
});

test.each([
  [{}, [], "/wal/major-18"],
  [{}, ["/wal/major-18"], "/wal/major-18.2"],
  [{ archiveDirectory: "/other/" }, [], "/other"],
])("with %j after %j, an archive in a directory goes on in %s", (asked, former, directory) => {
  const cluster = directoryArchiveCommands("/wal/major-16");
  const formerArchives = former.map((each) => hashJson(directoryArchiveCommands(each).archive_command));
  const fake = on16({
    spec: { ...SHORT_SPEC, postgres: { parameters: { cluster } } },
    formerArchives,
  });
  expect(planUpgrade(readSnapshot(fake.ports), { to: 18, ...asked }).plan.archive).toEqual(
    directoryArchiveCommands(directory),
  );
});

test("a new archive_command that does nothing is announced", async () => {
  const cluster = { archive_mode: "on", archive_command: "cp %p /old/%f", restore_command: "cp /old/%f %p" };
  const fake = on16({ spec: { ...SHORT_SPEC, postgres: { parameters: { cluster } } } });
  const body = { to: 18, archiveCommand: "/bin/true", restoreCommand: "cp /new/%f %p" };
  const refused = await request(fake, "POST", PATH, body, { "x-keep-protections": "true" });
  expect(await read(refused)).toMatchObject({ code: "protection-ends", ends: ["archive"] });
  expect(await (await request(fake, "POST", PATH, body)).text()).toContain(
    wording("this-ends", wording("announce-ends-archiving-of-wal")),
  );
});

test("without a way back there is nothing to finish or to roll back", async () => {
  for (const path of ["/v1/postgres/major/finish", "/v1/postgres/major/rollback"])
    expect(await refusalOf(on16(), {}, path)).toContain(wording("no-standby-is-kept"));
});

test.each<[string, Record<string, string>, boolean, number]>([
  ["is unset", { archive_command: "cp %p /archive/%f" }, false, 422],
  ["may be 'always' in postgresql.conf, with pgBackRest", {}, false, 202],
  ["is off", { archive_mode: "off" }, false, 422],
  ["is on", { archive_mode: "on" }, false, 202],
  ["is on in postgresql.conf", { archive_command: "cp %p /archive/%f" }, true, 202],
  ["is unset, and the command does nothing", { archive_command: "/bin/true" }, false, 202],
])(
  "the hosts judge an archive_command only if they can see it: archive_mode %s",
  async (_how, more, isArchiving, status) => {
    const cluster = { archive_command: "pgbackrest --stanza=main archive-push %p", ...more };
    const fake = on16({ spec: { ...SHORT_SPEC, postgres: { parameters: { cluster } } } });
    if (isArchiving && fake.local !== null) fake.local = { ...fake.local, archive: { lastWal: null } };
    expect((await request(fake, "POST", PATH, { to: 18 })).status).toBe(status);
  },
);
