import { describe, expect, test } from "bun:test";
import { AssertionError } from "../../../src/base/assert.ts";
import type { LogIndex } from "../../../src/base/ids.ts";
import { decodeConfig, encodeConfig, Membership } from "../../../src/raft/engine/membership.ts";
import { MemoryLogStore } from "../../support/consensus/memory-log-store.ts";
import { Bench, config, configEntry, entry, id, M1, M2, M3, M4 } from "../../support/consensus/raft-bench.ts";

describe("configurations of the log", () => {
  test("go back if the latest one is truncated", () => {
    const bench = new Bench({
      entries: [configEntry(1, 1, [M1, M2, M3]), configEntry(2, 1, [M1, M2, M3, M4])],
    });
    expect(bench.status.config).toEqual(config([M1, M2, M3, M4]));
    bench.append(M2, 2, [1, 1], [entry(2, 2)]);
    expect(bench.status.config).toEqual(config([M1, M2, M3]));
  });

  test("go back only by the truncated ones of several uncommitted ones", () => {
    const bench = new Bench({
      entries: [configEntry(1, 1, [M1]), configEntry(2, 1, [M1, M2]), configEntry(3, 1, [M1, M2, M3])],
    });
    bench.append(M2, 2, [2, 1], [entry(3, 2)]);
    expect(bench.status).toMatchObject({ config: config([M1, M2]), isConfigPending: true });
    bench.append(M2, 2, [3, 2], [], 3);
    expect(bench.status).toMatchObject({ config: config([M1, M2]), isConfigPending: false });
  });

  test("after a restart are the latest in the log, committed or not", () => {
    const entries = [configEntry(1, 1, [M1, M2]), entry(2, 1), configEntry(3, 1, [M1, M2, M3])];
    expect(new Bench({ entries, commit: 2 }).status).toMatchObject({
      config: config([M1, M2, M3]),
      isConfigPending: true,
    });
  });

  test("go back to the one at the floor if a follower lacks the newer ones", () => {
    const bench = new Bench({ voters: [M1, M2, M3], entries: [entry(1, 1)] });
    expect(bench.status).toMatchObject({ config: config([M1, M2, M3]), lastIndex: 1 as LogIndex });
  });

  test("go back to the first one if all uncommitted ones are truncated", () => {
    const bench = new Bench({ entries: [entry(1, 1), configEntry(2, 1, [M1]), configEntry(3, 1, [M1, M2])] });
    bench.append(M2, 2, [1, 1], [entry(2, 2)], 2);
    expect(bench.status).toMatchObject({ config: config([M1, M2, M3]), isConfigPending: false });
    expect(bench.restart().status.config).toEqual(config([M1, M2, M3]));
  });

  test("after a snapshot go back to the snapshot's", () => {
    const placed = { index: 4 as LogIndex, config: config([M2, M3], [M1]) };
    const bench = new Bench().receiveSnapshot(M2, 1, { meta: { ...id(5, 1), config: placed }, content: [] });
    bench.append(M2, 1, [5, 1], [configEntry(6, 1, [M1, M2, M3])]);
    expect(bench.status).toMatchObject({ config: config([M1, M2, M3]), isConfigPending: true });
    bench.append(M3, 2, [5, 1], [entry(6, 2)]);
    expect(bench.status).toMatchObject({ config: config([M2, M3], [M1]), isConfigPending: false });
  });

  test("after a compaction go back to the compacted one", () => {
    const entries = [configEntry(1, 1, [M1, M2]), entry(2, 1), configEntry(3, 1, [M1, M2, M3])];
    const bench = new Bench({ entries, commit: 2 }).settle();
    bench.engine.compactedTo(bench.store.compact(2 as LogIndex));
    for (const member of [bench, bench.restart()]) {
      member.append(M2, 2, [2, 1], [entry(3, 2)]);
      expect(member.status).toMatchObject({ config: config([M1, M2]), isConfigPending: false, lastIndex: 3 });
    }
  });

  test("go back on a leader that stepped down and whose change is truncated", () => {
    const bench = new Bench({ learners: [M4] }).becomeLeader().acknowledgeAll();
    bench.changeConfig([M1, M2, M3, M4]);
    bench.append(M2, 2, [1, 1], [entry(2, 2)], 2);
    expect(bench.status.config).toEqual(config([M1, M2, M3], [M4]));
    bench.take();
    expect(
      bench
        .losePatience()
        .takeOf("pre-vote")
        .map(({ to }) => to),
    ).toEqual([M2, M3]);
  });
});

describe("an encoded configuration", () => {
  test("is read back unchanged", () => {
    const all = { voters: [M1, M2], outgoing: [M1, M3], learners: [M4], learnersNext: [M3] };
    expect(decodeConfig(encodeConfig(all))).toEqual(all);
  });

  test.each([
    "null",
    "[]",
    "{}",
    '{"voters":"m1","outgoing":[],"learners":[]}',
    '{"voters":[1],"outgoing":[],"learners":[],"learnersNext":[]}',
    '{"voters":[],"outgoing":[],"learners":[]}',
  ])("is refused if it is something else: %s", (text) => {
    expect(() => decodeConfig(new TextEncoder().encode(text))).toThrow("configuration");
  });
});

test("a member that has no configuration yet knows nobody, and does not campaign", () => {
  const bench = new Bench({ store: new MemoryLogStore() }).losePatience();
  expect(bench.status.config).toEqual(config([]));
  expect(bench.take()).toEqual([]);
});

test("a committed configuration is never overwritten", () => {
  const membership = new Membership({ index: 2 as LogIndex, config: config([M1]) });
  expect(() => membership.append([entry(2, 2)])).toThrow(AssertionError);
});

test("a configuration entry with a bare number is reported as damage", () => {
  expect(() => decodeConfig(new TextEncoder().encode("7"))).toThrow(AssertionError);
});
