import { expect, test } from "bun:test";
import { type SideLoop, SideLoops } from "../../../src/agent/side-loops.ts";
import { IDLE_FOREVER } from "../../../src/agent/wakeable-loop.ts";
import type { MemberStatus } from "../../../src/cluster/observation.ts";
import { CountingClock } from "../../support/counting-clock.ts";
import { primary, status } from "../../support/situation.ts";

const WELL = status("m1", { postgres: primary(1, []) });

function fail(message = "planted"): never {
  throw new Error(message);
}

function running(clock: CountingClock, loop: SideLoop, own: () => MemberStatus = () => WELL) {
  const logged: string[] = [];
  const note = (event: string) => void logged.push(event);
  const listeners = new Set<() => void>();
  const loops = new SideLoops({ clock, log: { error: note, warn: note, info: note, debug: note } });
  loops.status = own;
  loops.add(loop);
  loops.start({
    onChange: (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  });
  const failing = (seen = own()) => loops.reports(seen).flatMap((each) => each.failingLoops ?? []);
  /** The member publishes its status meanwhile. */
  const pass = async (seconds: number) => {
    for (let half = 0; half < 2 * seconds; half += 1) {
      failing();
      for (const listener of listeners) listener();
      await clock.pass(500);
    }
  };
  return { logged, failing, pass, stop: () => loops.stop(loop) };
}

test.each<[string, (mayFail: () => void) => Omit<SideLoop, "name">]>([
  ["a turn", (mayFail) => ({ iterate: () => mayFail() ?? IDLE_FOREVER })],
  ["a listener", (mayFail) => ({ onChange: mayFail })],
  ["the text that wakes it", (mayFail) => ({ wakeKey: () => mayFail() ?? "" })],
  ["the end of its rest", (mayFail) => ({ iterate: () => ({ until: () => mayFail() ?? false }) })],
  ["its report", (mayFail) => ({ reports: () => mayFail() ?? {} })],
  [
    "work beside a turn",
    (mayFail) => ({
      iterate() {
        void this.driver?.trackBackgroundWork(Promise.resolve().then(mayFail));
        return 1_000;
      },
    }),
  ],
  [
    "work that takes several turns",
    (mayFail) => {
      let finish: (() => void) | null = null;
      let turns = 0;
      return {
        iterate() {
          turns += 1;
          const isDue = turns % 3 === 2;
          if (isDue) finish?.();
          if (isDue || finish === null)
            void this.driver?.trackBackgroundWork(
              new Promise<void>((resolve) => (finish = resolve)).then(mayFail),
            );
          return 250;
        },
      };
    },
  ],
])("an error in %s is logged once, and is a warning from 10 s on until it ends", async (_, parts) => {
  using clock = new CountingClock(0);
  let isBroken = true;
  const { logged, failing, pass } = running(clock, {
    name: "odd",
    ...parts(() => void (isBroken && fail())),
  });
  await pass(9);
  expect(failing()).toEqual([]);
  await pass(2);
  for (let second = 0; second < 30; second += 1) {
    expect(failing()).toEqual([{ name: "odd", problem: "planted" }]);
    await pass(1);
  }
  isBroken = false;
  await pass(11);
  expect([failing(), logged]).toEqual([[], ["loop.failed", "loop.recovered"]]);
});

test("the pause doubles up to its limit, and begins anew after a success", async () => {
  using clock = new CountingClock(0);
  const times: number[] = [];
  const turn = () => (times.push(clock.nowMs() / 1_000) === 6 ? 1_000 : fail());
  const { logged, pass } = running(clock, { name: "odd", iterate: turn });
  await pass(21);
  expect(times).toEqual([0, 1, 3, 7, 12, 17, 18, 19, 21]);
  // The same problem so soon is no news.
  expect(logged).toEqual(["loop.failed", "loop.recovered"]);
});

test("a loop that needs PostgreSQL leaves it to the warnings of PostgreSQL, and shows no password", async () => {
  using clock = new CountingClock(0);
  const turn = () => fail("host=db password=secret");
  const { failing, pass } = running(clock, { name: "odd", needsPostgres: true, iterate: turn });
  await pass(11);
  expect(failing()).toEqual([{ name: "odd", problem: expect.not.stringContaining("secret") }]);
  expect(failing({ ...WELL, entry: { why: "locked out", remedy: "" } })).toEqual([]);
});

test("a loop that meets a stopped PostgreSQL has not failed, and is not warned of when it starts", async () => {
  using clock = new CountingClock(0);
  let own = status("m1", { postgres: { kind: "absent" } });
  const loop = { name: "odd", needsPostgres: true, retryMs: 5_000, iterate: () => fail() };
  const { logged, failing, pass } = running(clock, loop, () => own);
  await pass(31);
  expect(new Set(logged)).toEqual(new Set(["loop.awaits-postgres"]));
  own = WELL;
  await pass(9);
  expect(failing()).toEqual([]);
  await pass(7);
  expect(failing()).toEqual([{ name: "odd", problem: "planted" }]);
});

test.each([
  [undefined, ["turned", "closed", "stopped"]],
  ["interrupt", ["closed", "turned", "closed", "stopped"]],
  ["leave", ["closed", "stopped", "turned"]],
] as const)("a stop during a turn, with atStop %p", async (atStop, expected) => {
  using clock = new CountingClock(0);
  const steps: string[] = [];
  const { logged, stop } = running(clock, {
    name: "odd",
    ...(atStop === undefined ? {} : { iterationOnStop: atStop }),
    iterate: async () => {
      await clock.sleep(1_000);
      steps.push("turned");
      return fail("its connection is closed");
    },
    close: () => void steps.push("closed"),
  });
  await Promise.all([stop().then(() => steps.push("stopped")), clock.pass(60_000)]);
  expect([steps, logged]).toEqual([[...expected], []]);
});

test("an error in closing does not break the stop", async () => {
  using clock = new CountingClock(0);
  const { logged, stop } = running(clock, { name: "odd", close: () => fail() });
  await stop();
  expect(logged).toEqual(["loop.not-closed"]);
});
