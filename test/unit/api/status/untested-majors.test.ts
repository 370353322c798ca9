import { expect, test } from "bun:test";
import { describeUntestedMajors } from "../../../../src/api/status/describe-majors.ts";
import { NEWEST_TESTED_MAJOR } from "../../../../src/cluster/members/tested-majors.ts";
import type { ClusterSnapshot } from "../../../../src/decision/cluster-snapshot.ts";
import { regex, wording } from "../../../support/wording/wording.ts";
import { M1, M2, M3, observed, STANDBY, stateOf, statusOf } from "../fixture.ts";

test("a major version that was never tested is one warning, with the members that have it", () => {
  const texts = (postgresMajor: number) =>
    describeUntestedMajors({
      selfId: M1,
      selfStatus: null,
      state: stateOf(),
      observations: new Map([M2, M3].map((id) => [id, observed(statusOf(id, STANDBY, { postgresMajor }))])),
    } as unknown as ClusterSnapshot).map(({ text }) => text);
  expect(texts(NEWEST_TESTED_MAJOR)).toEqual([]);
  expect(texts(99)).toEqual([
    expect.stringMatching(
      regex`^${wording("postgresql-is-on", "99", "m2, m3")}.*${wording("this-release-of-guacamole", "99")}\.$`,
    ),
  ]);
});
