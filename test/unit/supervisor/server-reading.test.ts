/** The reading of an existing server may take any number of requests, and its result is never an old one. */
import { expect, test } from "bun:test";
import { err } from "../../../src/base/result.ts";
import { READING_WAIT_MS_MAX } from "../../../src/cluster/adopt/host.ts";
import { ServerReading } from "../../../src/supervisor/adopt/server-reading.ts";
import { CountingClock } from "../../support/counting-clock.ts";

const DATABASE_MS = 999;

/** The result of each reading is its number. `ask` lets one request's time pass. */
function slowServer(clock: CountingClock, databaseCount: number) {
  let readings = 0;
  const reading = new ServerReading(clock, async ({ onProgress }) => {
    readings += 1;
    for (let readCount = 0; readCount < databaseCount; readCount += 1) {
      onProgress?.(readCount, databaseCount);
      await clock.sleep(DATABASE_MS);
    }
    return err(`reading ${readings}`);
  });
  return async () => {
    const answer = reading.resultOrProgress();
    await clock.pass(READING_WAIT_MS_MAX);
    return answer;
  };
}

const progress = (count: number) => ({
  server: err(expect.stringContaining(`${count} of 50 `)),
  isStillReading: true as const,
});

test("a long reading shows its progress, and the request after its result reads anew", async () => {
  using clock = new CountingClock(0);
  const ask = slowServer(clock, 50);
  for (const number of [1, 2])
    expect([await ask(), await ask(), await ask()]).toEqual([
      progress(20),
      progress(40),
      { server: err(`reading ${number}`) },
    ]);
});

test("a result that arrives between two requests is kept only briefly", async () => {
  using clock = new CountingClock(0);
  const ask = slowServer(clock, 50);
  await ask();
  await clock.pass(35_000);
  expect(await ask()).toEqual({ server: err("reading 1") });
  await ask();
  await clock.pass(120_000);
  expect(await ask()).toEqual(progress(20));
});
