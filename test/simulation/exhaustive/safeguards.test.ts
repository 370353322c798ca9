/** The search can fail: it notices each safeguard that is removed, and calls nothing safe that it has not finished. */
import { expect, test } from "bun:test";
import { canonical } from "./canonical.ts";
import { afterAcknowledging } from "./laws.ts";
import { completePromotion, FIRST_RECORDS, stopped } from "./postgres.ts";
import { SAFEGUARDS } from "./safeguards.ts";
import { spawnSearch } from "./spawn-search.ts";

const SEARCH_MS_MAX = 900_000;

test.each(Object.entries(SAFEGUARDS))(
  "a law breaks unless %s",
  async (name, { search }) => {
    const { exitCode, output } = await spawnSearch(search, "--without", name);
    expect({ exitCode, output }).toEqual({
      exitCode: 1,
      output: expect.stringContaining(`${search}: broken,`),
    });
  },
  SEARCH_MS_MAX,
);

test("a broken law is printed with the shortest trace", async () => {
  const { output } = await spawnSearch(
    "pair-first-rule",
    "--without",
    "no number of pledges is enough if k is 0",
  );
  expect(output).toContain(
    "m2, the primary of epoch 2, lacks an acknowledged commit, and the history reports no loss",
  );
  expect(output.match(/(?<=^ +\d+\. ).*/gm)).toEqual([
    "m1 writes a commit",
    "the leader fences epoch 1",
    "m2 pledges for epoch 1",
    "the leader appoints m2, with ANY 0 ()",
  ]);
});

// Every removed safeguard loses a commit in fewer steps than it takes to acknowledge a second history.
test("a second history that is acknowledged is noticed", () => {
  const data = {
    records: FIRST_RECORDS,
    timeline: 2,
    ancestors: [],
    needsWalUpTo: null,
    damagedAt: null,
    isShutDown: false,
  };
  const primaryOn = (self: number) => canonical(completePromotion(stopped({ ...data, self })));
  const first = afterAcknowledging(
    canonical({ acknowledged: FIRST_RECORDS, contradictedBy: null, firstEpoch: 0 }),
    primaryOn(1),
  );
  expect(first.contradictedBy).toBeNull();
  expect(afterAcknowledging(first, primaryOn(2)).contradictedBy).toBe(2);
});

test("a search that does not finish has failed", async () => {
  const { exitCode, output } = await spawnSearch("three-one-fault", "--states-max", "100");
  expect({ exitCode, output }).toEqual({
    exitCode: 1,
    output: expect.stringContaining("three-one-fault: unfinished,"),
  });
});
