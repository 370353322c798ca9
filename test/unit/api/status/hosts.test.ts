import { expect, test } from "bun:test";
import type { HostDocument } from "../../../../src/api/status/host-documents.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { renderHosts } from "../../../../src/cli/members/member-commands.ts";
import { wording } from "../../../support/wording/wording.ts";
import { createFake, type Fake, M1, M2, read, request, VIEWER } from "../fixture.ts";

const DISK = {
  path: "/pg",
  places: ["data", "wal"],
  freeBytes: 1024,
  usedBytes: 2048,
  room: "full",
} as const;

const hostsOf = async (fake: Fake) =>
  read<HostDocument[]>(await request(fake, "GET", "/v1/hosts", undefined, {}, VIEWER));

test("each host has its own disks and links, or the reason why it has none", async () => {
  const fake = createFake();
  fake.hosts["survey-host"] = (id) => {
    if (id === M1) return ok({ disks: [DISK], heardIds: [M2] });
    return err(`${id} did not answer 'survey-host' in time`);
  };
  const hosts = await hostsOf(fake);
  const silence = "m3 did not answer 'survey-host' in time";
  const links = [
    { member: "m2", isHeard: true },
    { member: "m3", isHeard: false },
  ];
  expect(hosts).toEqual([
    { member: "m1", problem: null, disks: [{ ...DISK, places: ["data", "wal"] }], links },
    { member: "m2", problem: expect.stringContaining("m2 did not answer"), disks: [], links: [] },
    {
      member: "m3",
      problem: expect.stringContaining(wording("not-answer", "m1", silence)),
      disks: [],
      links: [],
    },
  ]);
  const shown = renderHosts(hosts);
  expect(shown).toMatch(/^m1 +m2 +m3\nm2 +unknown +unknown$/m);
  expect(shown).toMatch(/^m1 +\/pg +data, wal .* full$/m);
  expect(shown).toContain(`\nm3: ${wording("host-routes-it-does-not-answer", "m1")}`);
});

test("the hosts are called side by side, and once a second however many ask", async () => {
  let nowMs = 0;
  const fake = createFake({ clock: { ...createFake().ports.clock, nowMs: () => nowMs } });
  const allCalled = Promise.withResolvers<void>();
  let calls = 0;
  fake.hosts["survey-host"] = async () => {
    calls += 1;
    if (calls === 3) allCalled.resolve();
    await allCalled.promise;
    return ok({ disks: [], heardIds: [] });
  };
  await Promise.all(Array.from({ length: 20 }, () => hostsOf(fake)));
  nowMs = 999;
  await hostsOf(fake);
  expect(calls).toBe(3);
  nowMs = 1_000;
  await hostsOf(fake);
  expect(calls).toBe(6);
});
