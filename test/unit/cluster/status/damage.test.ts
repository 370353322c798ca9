/** The record of damaged pages: when it begins, what outlasts it, and what ends it. */
import { expect, test } from "bun:test";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { UPGRADED_DATA_ID_PREFIX } from "../../../../src/cluster/member.ts";
import { isUnconfirmed } from "../../../../src/cluster/monitoring/apply-unconfirmed.ts";
import { damageToRecord } from "../../../../src/cluster/status/damage.ts";
import { clusterState, member } from "../../../support/situation.ts";

class Story {
  state = clusterState();

  commit(change: Change, atMs = 0): string {
    const { state, outcome } = apply(this.state, { id: "c", atMs, by: "ann", change });
    this.state = state ?? this.state;
    return outcome.ok ? "ok" : outcome.code;
  }

  /** m2 reads its counter. @returns whether that has written to the log. */
  look(failedAtMs: number | null, dataId = "first"): boolean {
    const m2 = this.state.members.find(({ name }) => name === "m2") ?? member("m2");
    const change = damageToRecord(
      m2,
      dataId,
      failedAtMs === null ? null : { database: "shop", atMs: failedAtMs },
    );
    if (change !== null) expect(this.commit(change)).toBe("ok");
    return change !== null;
  }

  confirm(atMs: number): void {
    expect(this.commit({ kind: "confirm", subjects: ["damaged-pages"] }, atMs)).toBe("ok");
  }

  get warns(): boolean {
    return isUnconfirmed(this.state, "damaged-pages");
  }
}

test("a failure is recorded once, and outlasts the counter and a major upgrade, but not a clone", () => {
  const story = new Story();
  expect([story.look(null), story.warns]).toEqual([false, false]);
  expect([story.look(100), story.warns]).toEqual([true, true]);
  expect([story.look(200), story.look(null), story.look(null, `${UPGRADED_DATA_ID_PREFIX}1`)]).toEqual([
    false,
    false,
    false,
  ]);
  expect(story.warns).toBe(true);
  expect([story.look(null, "clone"), story.warns]).toEqual([true, false]);
  expect([story.look(300, "clone"), story.warns]).toEqual([true, true]);
});

test("a confirmation covers the failures before it, and none after it", () => {
  const story = new Story();
  story.confirm(150);
  story.look(100);
  expect(story.warns).toBe(true);
  story.confirm(250);
  expect([story.look(200), story.warns]).toEqual([false, false]);
  expect([story.look(300), story.warns]).toEqual([true, true]);
  // The clock of the confirming member is behind.
  story.confirm(290);
  expect([story.look(300), story.warns]).toEqual([false, false]);
});
