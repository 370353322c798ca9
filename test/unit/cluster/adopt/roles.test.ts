import { expect, test } from "bun:test";
import { combineParts } from "../../../../src/cluster/adopt/part.ts";
import { planRoles } from "../../../../src/cluster/adopt/roles.ts";
import { LINK_ROLE } from "../../../../src/cluster/site/link.ts";
import { accessOf } from "../../../support/adopt/slots-and-rules.ts";
import { takeoverOf } from "../../../support/adopt/takeover.ts";
import { verbatim, wording } from "../../../support/wording/wording.ts";

test("the plan has the rules for the poolers' role if there are poolers", () => {
  const seen = takeoverOf();
  const subjects = (state: typeof seen.state) =>
    planRoles({ ...seen, state }).changes?.map(({ subject }) => subject);
  const members = seen.state.members.map((member) => ({ ...member, hasPooler: true as const }));
  expect(subjects(seen.state)).not.toContain(wording("rules-for", "guacamole_pooler"));
  expect(subjects({ ...seen.state, members })).toContain(wording("rules-for", "guacamole_pooler"));
});

test("somebody else's role with the link's name is an obstacle, and that of an earlier link is dropped", () => {
  const planned = (isAsOurs: boolean) => {
    const access = { ...accessOf(""), roles: [{ name: LINK_ROLE, isAsOurs }] };
    return combineParts([planRoles(takeoverOf({}, [], [{ access }]))]);
  };
  expect(planned(false).obstacles).toEqual([
    expect.stringContaining(verbatim(`ALTER ROLE "${LINK_ROLE}" RENAME TO`)),
  ]);
  expect(planned(true).obstacles).toEqual([]);
  expect(planned(true).changes.find(({ subject }) => subject === `role ${LINK_ROLE}`)?.after).toStartWith(
    "dropped",
  );
});
