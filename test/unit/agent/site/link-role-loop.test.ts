import { expect, test } from "bun:test";
import { LinkRoleLoop } from "../../../../src/agent/site/link-role-loop.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { ownMember } from "../../../support/own-member.ts";
import { after, LINK_ID, linkedStates } from "../../../support/site/linked-states.ts";
import { M2, STANDBY, statusOf } from "../../api/fixture.ts";

test("a standby's member that starts after an unlink ends the other site's sessions, however late it sees its server", async () => {
  const state = after(linkedStates().first, { kind: "remove-link", linkId: LINK_ID });
  let status: MemberStatus | null = null;
  let looks = 0;
  const unused = () => Promise.reject(new Error("only a primary does that"));
  const loop = new LinkRoleLoop({
    ...ownMember({ state }),
    selfId: M2,
    status: () => status,
    role: { ensure: unused, drop: unused, close: unused, terminateSessions: async () => ++looks === 1 },
  });
  for (let turn = 0; turn < 5; turn += 1) await loop.iterate();
  status = statusOf(M2, STANDBY);
  for (let turn = 0; turn < 5; turn += 1) await loop.iterate();
  // One finds a session, two find none, and then it rests.
  expect(looks).toBe(3);
});
