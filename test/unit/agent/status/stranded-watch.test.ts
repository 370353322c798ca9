import { expect, test } from "bun:test";
import { HungVolumeWatch } from "../../../../src/agent/status/stranded-watch.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { ownMember } from "../../../support/own-member.ts";
import { M1, M2, PRIMARY, stateOf, statusOf } from "../../api/fixture.ts";

const DISK = { place: "data", lastSyncMs: 1, freeBytes: 1, totalBytes: 2, isFull: false } as const;
const ignore = () => undefined;

/** What a member does in a minute of a stalled disk, and after the Raft worker has answered. */
async function played({
  forMs = 60_000,
  id = M1,
  pendingMs = 600_000,
  isStuck = true,
  state = stateOf() as ClusterState,
}) {
  let nowMs = 0;
  const asked: string[] = [];
  const thawed = Promise.withResolvers<[]>();
  if (!isStuck) thawed.resolve([]);
  const watch = new HungVolumeWatch({
    ...ownMember({ state, readEvents: () => thawed.promise }),
    status: () => ({ ...statusOf(id, PRIMARY), disks: [{ ...DISK, pendingMs }] }),
    supervisor: {
      request: async ({ kind }) => {
        asked.push(kind);
        return { ok: false, code: "unavailable", message: "it waits for its disk" };
      },
    },
    clock: { nowMs: () => nowMs, wallMs: () => 0, sleep: () => Promise.resolve() },
    log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
  });
  for (; nowMs < forMs; nowMs += 10_000) {
    watch.onChange();
    await Bun.sleep(0);
  }
  const during = watch.isStranded;
  thawed.resolve([]);
  await Bun.sleep(0);
  return { asked: [...new Set(asked)], during, after: watch.isStranded };
}

test("a primary whose disk also stops its Raft worker is stopped", async () => {
  expect(await played({})).toEqual({ asked: ["stop"], during: true, after: false });
});

test.each([
  ["the others hear of the disk", { isStuck: false }],
  ["the disk is only slow", { pendingMs: 500 }],
  ["the storage of all may be stalled, for ten seconds", { forMs: 10_000 }],
  ["it is a standby", { id: M2 }],
  ["failovers are paused", { state: { ...stateOf(), pauses: [{}] } as unknown as ClusterState }],
])("it is not stopped if %s", async (_why, change) => {
  expect(await played(change)).toEqual({ asked: [], during: false, after: false });
});
