import { expect, test } from "bun:test";
import type { MemberId } from "../../../src/base/ids.ts";
import { LeaderContact } from "../../../src/consensus/leadership/leader-contact.ts";
import { M1, M2 } from "../store/sample.ts";

/** Who is reported as gone when the connection to M1, which leads, has broken, and a new one to `id` fails. */
async function gone(id: MemberId, ask: (contact: LeaderContact) => boolean): Promise<readonly MemberId[]> {
  const ids: MemberId[] = [];
  const contact: LeaderContact = new LeaderContact({
    nowMs: () => 0,
    leaderId: () => M1,
    isRefusing: async () => ask(contact),
    onLeaderExited: (each) => ids.push(each),
  });
  await contact.onConnectionFailed(id, "while its connection stands");
  contact.recordDisconnect();
  await contact.onConnectionFailed(id, "afterwards");
  return ids;
}

test("a leader is gone when its connection broke, its port refuses, and it was not heard meanwhile", async () => {
  const heardMeanwhile = (contact: LeaderContact) => {
    contact.recordContact();
    return true;
  };
  expect(await gone(M1, () => true)).toEqual([M1]);
  expect(await gone(M1, () => false)).toEqual([]);
  expect(await gone(M1, heardMeanwhile)).toEqual([]);
  expect(await gone(M2, () => true)).toEqual([]);
});
