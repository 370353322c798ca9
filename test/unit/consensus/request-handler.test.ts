import { expect, test } from "bun:test";
import type { MemberId } from "../../../src/base/ids.ts";
import { RequestHandler, type RequestPorts } from "../../../src/consensus/request-handler.ts";
import { PROPOSE_METHOD, READ_INDEX_METHOD } from "../../../src/consensus/worker-calls.ts";
import { wording } from "../../support/wording/wording.ts";

const MEMBER = "00000000-0000-4000-8000-000000000001" as MemberId;
const STRANGER = "00000000-0000-4000-8000-000000000009" as MemberId;

test("a certificate of the cluster's CA for nobody who is a member can propose, read and ask nothing", async () => {
  const done: string[] = [];
  const ports = {
    snapshots: { onCall: () => null },
    desk: { take: () => done.push(PROPOSE_METHOD) },
    reads: { indexForOther: () => done.push(READ_INDEX_METHOD) },
    incoming: { forwardCall: (_from: MemberId, method: string) => done.push(method) },
    planTurn: () => undefined,
    isMember: (id: MemberId) => id === MEMBER,
  } as unknown as RequestPorts;
  const handler = new RequestHandler(ports);
  const call = (from: MemberId, method: string) => handler.handleMemberCall(from, method, { data: "AA==" });
  for (const method of [PROPOSE_METHOD, READ_INDEX_METHOD, "reload"])
    await expect(call(STRANGER, method)).rejects.toThrow(wording("is-not-member"));
  await call(MEMBER, READ_INDEX_METHOD);
  await call(MEMBER, "reload");
  expect(done).toEqual([READ_INDEX_METHOD, "reload"]);
});
