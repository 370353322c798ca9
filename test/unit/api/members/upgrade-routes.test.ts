import { expect, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { UpgradeDocument } from "../../../../src/api/members/upgrade-routes.ts";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import { FEATURE_LEVEL } from "../../../../src/cluster/feature-level.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  type Fake,
  living,
  M1,
  M2,
  M3,
  OPERATOR,
  observed,
  PRIMARY,
  read,
  request,
  STANDBY,
  statusOf,
  VIEWER,
} from "../fixture.ts";

const PATH = "/v1/upgrade";
const DAY_MS = 24 * 3_600_000;
const PREVIOUS_LEVEL = FEATURE_LEVEL - 1;
const NEW: Partial<MemberStatus> = { release: "0.9.0 (b)", upgradedAtMs: 1_000 };

/** Members m1 and m2 run the new release, the third what `third` says; null: it cannot be reached. */
function upgrading(third: Partial<MemberStatus> | null): Fake {
  const fake = living({ featureLevel: PREVIOUS_LEVEL });
  fake.local = statusOf(M1, PRIMARY, NEW);
  fake.observations = new Map([
    [M2, observed(statusOf(M2, STANDBY, { ...NEW, upgradedAtMs: 5_000 }))],
    [M3, observed(statusOf(M3, STANDBY, third ?? NEW), { isConnected: third !== null })],
  ]);
  return fake;
}

test("a downgrade is possible for one day after the last member was upgraded", async () => {
  const fake = upgrading(NEW);
  const finishesAt = new Date(5_000 + DAY_MS).toISOString();
  const upgrade = await read<UpgradeDocument>(await request(fake, "GET", PATH, undefined, {}, VIEWER));
  expect(upgrade).toMatchObject({ featureLevel: PREVIOUS_LEVEL, finishesAt });
  expect(upgrade.members).toContainEqual({ name: "m2", release: "0.9.0 (b)" });
  expect((await read<ClusterDocument>(await request(fake, "GET", "/v1/cluster"))).upgradeFinishesAt).toBe(
    finishesAt,
  );
});

test("an operator can finish an upgrade now", async () => {
  const fake = upgrading(NEW);
  expect((await request(fake, "POST", `${PATH}/finish`, {}, {}, VIEWER)).status).toBe(403);
  const finished = await request(fake, "POST", `${PATH}/finish`, {}, {}, OPERATOR);
  expect(await read<UpgradeDocument>(finished)).toMatchObject({
    featureLevel: FEATURE_LEVEL,
    finishesAt: null,
  });
});

test.each([
  ["one member runs the former release", { featureLevel: PREVIOUS_LEVEL }, wording("still-runs-old-release")],
  ["one member cannot be asked", null, wording("release-of-these-members", "m3")],
])("an upgrade is not finished while %s", async (_why, third, reason) => {
  const fake = upgrading(third);
  const { code, detail } = await read<ProblemDocument>(await request(fake, "POST", `${PATH}/finish`, {}));
  expect({ code, detail }).toEqual({ code: "upgrade-not-pending", detail: expect.stringContaining(reason) });
  expect(fake.commands).toEqual([]);
});
