/** An archive with files that nobody here knows of, played step by step against the decisions. */
import { describe, expect, test } from "bun:test";
import type { ArchiveComparison, ArchiverReport } from "../../../../src/cluster/backup/archive.ts";
import {
  decideInheritedWalSteps,
  fileStateAfterStep,
  type InheritedFileState,
} from "../../../../src/decision/backup/decide-archive.ts";

/** PostgreSQL's archiver with an archive that refuses what is there, as the command in PostgreSQL's manual does. */
class Played {
  readonly archive = new Map<string, string>();
  /** Each with its content, in the order in which the archiver takes them. */
  readonly files = new Map<string, { readonly text: string; mark: "ready" | "done" | null }>();
  isReachable = true;
  lastWal: string | null = null;
  nowMs = 0;
  readonly #trials = new Map<string, InheritedFileState>();
  readonly #canAsk: boolean;
  #takenCount = 0;
  #failedCount = 0;
  #failedWal: string | null = null;

  constructor(canAsk: boolean, ...inherited: readonly string[]) {
    this.#canAsk = canAsk;
    for (const wal of inherited) this.files.set(wal, { text: wal, mark: null });
  }

  get waiting(): readonly string[] {
    return [...this.files].flatMap(([wal, { mark }]) => (mark === "done" ? [] : [wal]));
  }

  /** The primary fills a file of its own timeline. */
  write(wal: string): void {
    this.files.set(wal, { text: wal, mark: "ready" });
  }

  /** One second: the archiver goes on to the first refusal, then the next steps are taken. */
  second(): void {
    this.nowMs += 1_000;
    for (const [wal, file] of this.files) {
      if (file.mark !== "ready") continue;
      if (!this.isReachable || this.archive.has(wal)) {
        this.#failedCount += 1;
        this.#failedWal = wal;
        break;
      }
      this.archive.set(wal, file.text);
      file.mark = "done";
      this.#takenCount += 1;
      this.#failedWal = null;
    }
    const inherited = [...this.files].filter(([wal, { mark }]) => wal < "2" && mark !== "done");
    const view = {
      files: inherited.map(([wal, { mark }]) => ({ wal, isOffered: mark === "ready" })),
      archiver: this.#report(),
      trials: this.#trials,
      lastWal: this.lastWal,
      canAsk: this.#canAsk,
      nowMs: this.nowMs,
    };
    for (const step of decideInheritedWalSteps(view)) {
      const file = this.files.get(step.wal);
      if (file === undefined) throw new Error("a step for a file that is not there");
      const answer = step.what === "ask" ? this.#ask(step.wal, file.text) : undefined;
      if (step.what !== "ask")
        file.mark = ({ offer: "ready", "put-aside": null, "count-as-archived": "done" } as const)[step.what];
      this.#trials.set(step.wal, fileStateAfterStep(step, view, answer));
    }
  }

  #ask(wal: string, text: string): ArchiveComparison {
    const there = this.isReachable ? this.archive.get(wal) : undefined;
    if (there === undefined) return "absent";
    return there === text ? "same" : "other";
  }

  #report(): ArchiverReport {
    return {
      lastWal: null,
      lastWrittenAt: null,
      segmentBytes: 16 * 2 ** 20,
      lastTakenAt: null,
      oldestWaitSeconds: 0,
      takenCount: this.#takenCount,
      tablespaceMark: "",
      failedCount: this.#failedCount,
      failedWal: this.#failedWal,
      waiting: 0,
      command: "",
    };
  }
}

describe.each([
  ["with a restore_command", true],
  ["without one", false],
])("%s", (_what, canAsk) => {
  test("what the archive lacks gets there, and what it has does not stop the others", () => {
    const played = new Played(canAsk, "1a", "1b", "1c");
    played.archive.set("1b", "1b");
    for (let second = 0; second < 60; second += 1) {
      if (second % 5 === 0) played.write(`2${String(second).padStart(3, "0")}`);
      played.second();
    }
    expect([...played.archive.keys()]).toEqual(expect.arrayContaining(["1a", "1b", "1c", "2000", "2055"]));
    expect(played.waiting).toEqual([]);
  });

  test.each([0, 3, 30, 90, 200])("nothing is given up while the archive is away for %d s", (awaySeconds) => {
    const played = new Played(canAsk, "1a", "1b", "1c");
    played.archive.set("1a", "1a");
    played.isReachable = false;
    for (let second = 0; second < awaySeconds + 200; second += 1) {
      if (second === awaySeconds) played.isReachable = true;
      if (second % 7 === 0) played.write(`2${String(second).padStart(3, "0")}`);
      played.second();
    }
    expect([...played.archive.keys()]).toEqual(expect.arrayContaining(["1a", "1b", "1c", "2000"]));
    expect(played.waiting).toEqual([]);
  });
});

test("another file under the same name is never written over, nor taken for the right one", () => {
  const played = new Played(true, "1a", "1b");
  played.archive.set("1a", "something else");
  for (let second = 0; second < 60; second += 1) played.second();
  expect(played.archive.get("1a")).toBe("something else");
  expect(played.archive.get("1b")).toBe("1b");
  expect(played.waiting).toEqual(["1a"]);
  // Somebody takes it away.
  played.archive.delete("1a");
  for (let second = 0; second < 30; second += 1) played.second();
  expect(played.archive.get("1a")).toBe("1a");
  expect(played.waiting).toEqual([]);
});

test("what a successor has archived meanwhile is not offered again", () => {
  const played = new Played(false, "1a", "1b", "1c");
  played.lastWal = "1b";
  played.isReachable = false;
  played.second();
  expect(played.waiting).toEqual(["1c"]);
});

test("a name that a given-up timeline has taken holds nothing up, and a segment of that name is a gap", () => {
  const names = ["00000006.history", "00000006000000000000000A"];
  const view = {
    archiver: { failedWal: null, failedCount: 0, takenCount: 0 } as ArchiverReport,
    trials: new Map(names.map((wal) => [wal, { refusals: 0, asked: { answer: "other" as const, atMs: 0 } }])),
    lastWal: null,
    canAsk: true,
    nowMs: 0,
  };
  const files = names.map((wal) => ({ wal, isOffered: false }));
  expect(decideInheritedWalSteps({ ...view, files })).toEqual([]);
  const steps = decideInheritedWalSteps({
    ...view,
    files: files.map((file) => ({ ...file, isDoubted: true })),
  });
  expect(steps.map(({ what, leavesGap }) => [what, leavesGap])).toEqual([
    ["count-as-archived", undefined],
    ["count-as-archived", true],
  ]);
});
