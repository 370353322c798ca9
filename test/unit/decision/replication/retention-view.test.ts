import { describe, expect, test } from "bun:test";
import type { ObservedSlot } from "../../../../src/cluster/replication/replication-slots.ts";
import { retentionSlotOf } from "../../../../src/cluster/replication/retention-slots.ts";
import type { ReplicationSpec } from "../../../../src/cluster/spec/spec.ts";
import { planSlots } from "../../../../src/decision/replication/plan-slots.ts";
import { retentionSlotsViewOf } from "../../../../src/decision/replication/retention-view.ts";
import {
  clusterState,
  epoch,
  id,
  lsn,
  observation,
  type Seen,
  SHORT_SPEC,
  standby,
} from "../../../support/situation.ts";

const name = retentionSlotOf(id("m2"));
const slot: ObservedSlot = {
  name,
  restartLsn: lsn(50),
  keptBytes: 50,
  isActive: false,
  isPhysical: true,
  isLost: false,
};
const at = (replayed: number): Seen => ({ postgres: standby({ replayedLsn: lsn(replayed) }) });

/** What m1 does, whose last checkpoint began at 60. */
function steps(
  m2: Seen,
  slots: readonly ObservedSlot[],
  replication: ReplicationSpec = { memberSlots: true },
) {
  const state = clusterState({ spec: { ...SHORT_SPEC, replication } });
  const observations = new Map([[id("m2"), observation("m2", m2)]]);
  return planSlots(retentionSlotsViewOf(state, id("m1"), observations, { slots, redoLsn: lsn(60) }));
}

describe("the slot for a member", () => {
  test("is created only if it would keep all that the member needs", () => {
    expect(steps(at(70), [])).toEqual([{ kind: "create", name, isReserving: true }]);
    expect(steps(at(59), [])).toEqual([]);
  });

  test("follows the member's position of this epoch only", () => {
    expect(steps(at(70), [slot])).toEqual([{ kind: "advance", name, toLsn: lsn(70) }]);
    expect(steps({ ...at(70), promises: { walEpoch: epoch(0) } }, [slot])).toEqual([]);
  });

  test("goes with the setting, and with a delay on either side; slots of others stay", () => {
    const slots = [slot, { ...slot, name: "backup" }];
    const delayed = (member: string) => ({ memberSlots: true, delays: { [member]: { ms: 1_000 } } });
    for (const replication of [{}, delayed("m1"), delayed("m2")])
      expect(steps(at(70), slots, replication)).toEqual([{ kind: "drop", name }]);
  });
});
