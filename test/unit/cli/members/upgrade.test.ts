import { expect, test } from "bun:test";
import { FEATURE_LEVEL } from "../../../../src/cluster/feature-level.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  applyCommands,
  M1,
  M2,
  M3,
  observed,
  PRIMARY,
  STANDBY,
  stateOf,
  statusOf,
} from "../../api/fixture.ts";
import { startFakeMember } from "../fake-member.ts";

test("guacamole upgrade shows the releases and until when a downgrade is possible, and finish ends that", async () => {
  const member = await startFakeMember();
  member.fake.state = stateOf({ featureLevel: FEATURE_LEVEL - 1 });
  applyCommands(member.fake);
  const upgraded = { release: "0.9.0 (b)", upgradedAtMs: 0 };
  member.fake.local = statusOf(M1, PRIMARY, upgraded);
  member.fake.observations = new Map(
    [M2, M3].map((id) => [id, observed(statusOf(id, STANDBY, upgraded))] as const),
  );
  const { out } = await member.guacamole(["upgrade"]);
  expect(out.split("\n").slice(0, 2)).toEqual(["MEMBER  RELEASE", "m1      0.9.0 (b)"]);
  expect(out).toContain(wording("downgrade-is-possible-until", "1970-01-02T00:00:00.000Z"));
  expect((await member.guacamole(["status"])).out).toContain(
    wording("every-member-is-upgraded-downgrade", "1970-01-02"),
  );
  const finished = await member.guacamole(["upgrade", "finish"]);
  expect([finished.code, finished.out.includes(wording("downgrade-is-possible-until-guacamole"))]).toEqual([
    0,
    false,
  ]);
  expect(await member.guacamole(["upgrade", "finish"])).toMatchObject({ code: 3 });
  await member.close();
});

test.each([
  [["shared_preload_libraries"], ["PostgreSQL still needs a restart on m2, m3."]],
  [[], []],
])("finish names the members that report a pending restart for %j", async (pendingRestart, said) => {
  const member = await startFakeMember();
  member.fake.state = stateOf({ featureLevel: FEATURE_LEVEL - 1 });
  applyCommands(member.fake);
  member.fake.local = statusOf(M1, PRIMARY, { upgradedAtMs: 0 });
  member.fake.observations = new Map(
    [M2, M3].map((id) => [id, observed(statusOf(id, STANDBY, { upgradedAtMs: 0, pendingRestart }))] as const),
  );
  const { code, out } = await member.guacamole(["upgrade", "finish"]);
  await member.close();
  expect([code, [...(out.match(/PostgreSQL still needs[^.]*\./) ?? [])]]).toEqual([0, said]);
  expect(out).toEndWith("\n");
});
