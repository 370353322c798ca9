import { expect, test } from "bun:test";
import { PROBLEM_DEFINITIONS, WARNING_CODES } from "../../../../src/cluster/monitoring/warning-codes.ts";
import {
  createFake,
  type Fake,
  M1,
  M2,
  M3,
  memberOf,
  observed,
  PRIMARY,
  reignOf,
  request,
  STANDBY,
  stateOf,
  statusOf,
} from "../fixture.ts";

async function linesOf(fake: Fake, metric: string): Promise<readonly string[]> {
  const text = await (await request(fake, "GET", "/metrics")).text();
  return text.split("\n").filter((line) => line.startsWith(`guacamole_${metric}`));
}

test("each code has a series, which counts its warnings for each member", async () => {
  const fake = createFake();
  const problem = { startProblem: "it has no huge pages" };
  fake.local = statusOf(M1, PRIMARY, problem);
  fake.observations.set(M2, observed(statusOf(M2, STANDBY, problem)));
  const lines = await linesOf(fake, "warning");
  expect(lines).toHaveLength(WARNING_CODES.length + 1);
  expect(lines.filter((line) => !line.endsWith(" 0"))).toEqual([
    'guacamole_warning{code="start-refused",severity="critical",member="m1"} 1',
    'guacamole_warning{code="start-refused",severity="critical",member="m2"} 1',
  ]);
});

test("a warning that lists several members has a series for each", async () => {
  const fake = createFake();
  for (const id of [M2, M3])
    fake.observations.set(
      id,
      observed(statusOf(id, { ...STANDBY, version: "18.1" }, { installedVersion: "18.2" })),
    );
  expect(await linesOf(fake, 'warning{code="postgres-updated"')).toEqual(
    ["m2", "m3"].map(
      (name) => `guacamole_warning{code="postgres-updated",severity="info",member="${name}"} 1`,
    ),
  );
});

test.each<[string, (fake: Fake) => void, readonly string[]]>([
  ["three members", () => {}, ["1"]],
  ["one of them away", (fake) => void fake.observations.delete(M3), ["0"]],
  [
    "two servers and a witness, where commits would wait for a standby",
    (fake) => {
      const members = [memberOf(M1, "m1"), memberOf(M2, "m2"), memberOf(M3, "m3", { kind: "witness" })];
      fake.state = stateOf({ members, reign: reignOf({ cohort: { standbyIds: [M2], k: 1 } }) });
      fake.observations.set(M3, observed(statusOf(M3, { kind: "witness" })));
    },
    ["0"],
  ],
  [
    "a lone server",
    (fake) => void Object.assign(fake, { state: stateOf({ members: [memberOf(M1, "m1")] }) }),
    [],
  ],
])("whether a failover is possible: %s", async (_title, arrange, values) => {
  const fake = createFake();
  arrange(fake);
  expect(await linesOf(fake, "failover_possible")).toEqual(
    values.map((v) => `guacamole_failover_possible ${v}`),
  );
});

test("a path stays one label, whatever it contains", async () => {
  const room = { freeBytes: 1, usedBytes: 2, freeInodes: 0, totalInodes: 0 };
  const disks = [{ path: '/a"}\\\nb', places: ["data", "wal"] as const, ...room }];
  const fake = createFake({
    measureHost: async () => ({ disks, slots: [], lastBackupAtMs: null }),
  });
  const labels = String.raw`{member="m1",path="/a\"}\\\nb",holds="data,wal"}`;
  expect(await linesOf(fake, "disk")).toEqual([
    `guacamole_disk_free_bytes${labels} 1`,
    `guacamole_disk_size_bytes${labels} 3`,
  ]);
});

test("each code has its remedy on a page that needs no token", async () => {
  const page = await (
    await request(createFake(), "GET", "/remedies", undefined, { authorization: "" })
  ).text();
  for (const code of Object.keys(PROBLEM_DEFINITIONS)) expect(page).toContain(`<section id="${code}">`);
  expect(page).not.toContain("<data-dir>");
});
