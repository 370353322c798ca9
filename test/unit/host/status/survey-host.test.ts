import { expect, test } from "bun:test";
import { type SurveyedHost, surveyHost } from "../../../../src/host/status/survey-host.ts";
import { ownMember } from "../../../support/own-member.ts";
import { M2, M3, stateOf } from "../../api/fixture.ts";

/** m2 answers, and the call to m3 fails so. */
function survey(failure: string, roomWatch: SurveyedHost["roomWatch"] = { disks: [], status: {} }) {
  const call = async (id: unknown) => (id === M2 ? null : Promise.reject(new Error(failure)));
  return surveyHost({ ...ownMember({ state: stateOf(), call }), roomWatch }, 500);
}

test("a member is heard only if it answers the ping", async () => {
  expect((await survey(`${M3} did not answer 'peer.alive' within 500 ms`)).heardIds).toEqual([M2]);
});

test("the room of a disk is that of its warning", async () => {
  const room = { places: [], freeBytes: 2 ** 30, usedBytes: 2 ** 40, freeInodes: 0, totalInodes: 9 };
  const disks = ["/a", "/b", "/c"].map((path) => ({ path, ...room }));
  const lowDisks = [
    { path: "/b", ...room, lacks: "bytes" },
    { path: "/c", ...room, lacks: "inodes" },
  ] as const;
  const surveyed = await survey("lost", { disks, status: { lowDisks } });
  expect(surveyed.disks.map(({ room }) => room)).toEqual(["enough", "low", "full"]);
});
