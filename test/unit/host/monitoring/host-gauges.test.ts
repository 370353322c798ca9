import { expect, test } from "bun:test";
import { err, ok } from "../../../../src/base/result.ts";
import { hostGauges } from "../../../../src/host/monitoring/host-gauges.ts";
import { CountingClock } from "../../../support/counting-clock.ts";
import { ownMember } from "../../../support/own-member.ts";
import { clusterState } from "../../../support/situation.ts";

const state = clusterState();
const never = () => new Promise<never>(() => {});

function gaugesOf(clock: CountingClock, ask: () => Promise<unknown>, allSlots = async () => []) {
  const { measure } = hostGauges({
    ...ownMember({ state, observations: new Map() }),
    roomWatch: { disks: [] },
    probe: { allSlots },
    ask: ask as never,
    clock,
  });
  return async () => (await Promise.all([measure(), clock.pass(1_000)]))[0];
}

test("a server and a storage that hang are asked once, and hold up no scrape", async () => {
  using clock = new CountingClock(0);
  let asked = 0;
  const hang = () => {
    asked += 1;
    return never();
  };
  const measure = gaugesOf(clock, hang, hang);
  for (let scrape = 0; scrape < 60; scrape += 1)
    expect(await measure()).toMatchObject({ slots: [], lastBackupAtMs: null });
  expect(asked).toBe(2);
});

test("only a backup of this cluster counts, and none that cannot be read", async () => {
  using clock = new CountingClock(0);
  const backups = [
    { endedAtMs: 1, systemIdentifier: state.systemIdentifier },
    { endedAtMs: 2, systemIdentifier: "another" },
  ];
  let answer: unknown = ok({ backups });
  const measure = gaugesOf(clock, async () => answer);
  expect((await measure()).lastBackupAtMs).toBe(1);
  answer = err("Input/output error");
  await clock.pass(60_000);
  expect((await measure()).lastBackupAtMs).toBe(0);
});
