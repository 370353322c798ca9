/** The real loop and the real `apply` through a week of a schedule, under leaders that overlap, die between two steps, and lose proposals (M1, M2). */

import { expect, test } from "bun:test";
import { JobLoop } from "../../../src/agent/backup/job-loop.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { ok } from "../../../src/base/result.ts";
import { apply } from "../../../src/cluster/apply.ts";
import type { Change, Command } from "../../../src/cluster/command.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { refused } from "../../../src/decision/refused.ts";
import { commandOf } from "../../support/applied-commands.ts";
import { drive } from "../../support/drive.ts";
import { SeededRandom } from "../../support/seeded-random.ts";
import { clusterState, id, member, observation, primary, standby } from "../../support/situation.ts";

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000];
/** A Monday. On the Sunday Berlin's clocks skip 02:30. */
const MONDAY = Date.parse("2027-03-22T00:00:00Z");
const BACKUPS = {
  schedule: { full: "30 2 * * sun", incremental: "30 2 * * *" },
  rehearsal: { schedule: "30 2 * * sun" },
  timeZone: "Europe/Berlin",
};
const NAMES = ["m1", "m2", "m3"];
const QUIET = { error: () => {}, warn: () => {}, info: () => {}, debug: () => {} };

class Week {
  nowMs = MONDAY;
  state: ClusterState = clusterState();
  leaders: readonly string[] = ["m1"];
  /** The work that members have finished. */
  readonly done: { readonly what: string; readonly atMs: number }[] = [];
  readonly #random: SeededRandom;
  readonly #passed = new Set<string>();
  readonly #listeners = new Set<() => void>();
  readonly #alarms = new Set<{ readonly atMs: number; readonly ring: () => void }>();
  #index = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    const { generation, spec } = this.state;
    this.#commit({ kind: "change-spec", generation, spec: { ...spec, backups: BACKUPS } });
    for (const name of NAMES) this.#start(name);
  }

  #is(percent: number): boolean {
    return this.#random.integer(1, 100) <= percent;
  }

  #commit(change: Change, command: Command = commandOf(change, "m2", this.nowMs)) {
    const applied = apply(this.state, command);
    this.state = applied.state as ClusterState;
    this.#index += 1;
    this.lead(this.leaders);
    return applied.outcome;
  }

  lead(names: readonly string[]): void {
    this.leaders = names;
    for (const listener of this.#listeners) listener();
  }

  #sleep = (durationMs: number, signal?: AbortSignal) =>
    new Promise<void>((ring, reject) => {
      const alarm = { atMs: this.nowMs + Math.max(1, durationMs), ring };
      this.#alarms.add(alarm);
      signal?.addEventListener("abort", () => this.#alarms.delete(alarm) && reject(signal.reason));
    });

  #start(name: string): void {
    const skewMs = this.#random.integer(-3_000, 3_000);
    const life = { isOver: false };
    const consensus = Object.defineProperties(
      {
        onChange: (listener: () => void) => {
          this.#listeners.add(listener);
          return () => this.#listeners.delete(listener);
        },
        propose: async (command: Command) => {
          await this.#sleep(this.#random.integer(1, 4_000));
          if (this.#is(20)) return { kind: "unknown", reason: "lost" };
          const outcome = this.#commit(command.change, command);
          if (!this.#is(30)) return { kind: "applied", outcome };
          // The process ends before it hears the answer.
          life.isOver = true;
          void driver.stop();
          this.#start(name);
          return new Promise(() => {});
        },
      },
      {
        state: { get: () => this.state },
        appliedIndex: { get: () => this.#index },
        raft: {
          get: () => ({
            role: !life.isOver && this.leaders.includes(name) ? "leader" : "follower",
            isReady: true,
          }),
        },
        observations: { get: () => this.#observations() },
      },
    ) as unknown as Consensus;
    const clock = { nowMs: () => this.nowMs, wallMs: () => this.nowMs + skewMs, sleep: this.#sleep };
    const loop = new JobLoop({
      status: () => null,
      selfId: id(name),
      consensus,
      planJob: async (job, { type }) =>
        ok({
          member: member("m3"),
          begin: async ({ operationId = "" }) => this.#work(operationId, type ?? job),
        }),
      newId: () => `${this.#random.integer(0, 2 ** 30)}`,
      clock,
      log: QUIET,
    });
    const driver: { stop(): Promise<void> } = drive(loop, { consensus, clock, log: QUIET });
  }

  #observations(): ReadonlyMap<MemberId, unknown> {
    const seen = (name: string) =>
      observation(name, { postgres: name === "m1" ? primary(1, []) : standby() });
    return new Map(
      NAMES.map((name) => [id(name), { ...seen(name), heardAtMs: this.nowMs, statusAtMs: this.nowMs }]),
    );
  }

  /** As a supervisor does it: once for each operation. */
  #work(operationId: string, what: string) {
    if (this.#passed.has(operationId)) return ok(null);
    const isRetry = (this.state.jobs?.[what === "rehearsal" ? what : "backup"]?.turn?.attempt ?? 1) > 1;
    this.#passed.add(operationId);
    const fails = !isRetry && this.#is(30);
    void this.#sleep(this.#random.integer(1, 20) * MINUTE).then(() => {
      if (!fails) this.done.push({ what, atMs: this.nowMs });
      this.#commit({
        kind: "finish-operation",
        operationId,
        status: fails ? "failed" : "succeeded",
        message: what,
      });
    });
    return fails && this.#is(50) ? refused("backup-refused", "the storage is away", "") : ok(null);
  }

  async pass(durationMs: number, elects = true): Promise<void> {
    const untilMs = this.nowMs + durationMs;
    for (;;) {
      await new Promise(setImmediate);
      const [next] = [...this.#alarms].sort((a, b) => a.atMs - b.atMs);
      if (next === undefined || next.atMs > untilMs) break;
      this.#alarms.delete(next);
      this.nowMs = next.atMs;
      // Two members may believe that they lead.
      if (elects && this.#is(10))
        this.lead(NAMES.filter(() => this.#is(50)).concat(this.#is(50) ? "m1" : "m2"));
      next.ring();
    }
    this.nowMs = untilMs;
  }
}

const days = ({ done }: Week) => done.map(({ what, atMs }) => `${Math.floor((atMs - MONDAY) / DAY)} ${what}`);
const SEEDS = Array.from({ length: Number(process.env["SEEDS"] ?? 3) }, (_, at) => at + 1);

test.each(SEEDS)("each time of a week gets one backup of its type, with seed %d", async (seed) => {
  const week = new Week(seed);
  await week.pass(7 * DAY);
  const incrementals = [0, 1, 2, 3, 4, 5].map((day) => `${day} incremental`);
  expect(days(week).toSorted()).toEqual(["0 full", ...incrementals, "6 full", "6 rehearsal"]);
});

test("days without a leader are made up by one backup, of the largest type that was missed", async () => {
  const week = new Week(1);
  await week.pass(HOUR);
  week.lead([]);
  await week.pass(7 * DAY + 10 * HOUR, false);
  week.lead(["m2"]);
  await week.pass(3 * HOUR);
  expect(days(week).toSorted()).toEqual(["0 full", "7 full", "7 rehearsal"]);
});
