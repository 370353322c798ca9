/**
 * The limits of all tests. Only what hangs reaches them: no machine is so slow or so busy. What a test says about time it says
 * of a clock of its own, or by the order of events.
 */

/** Until one event that a test waits for has come. */
export const WAIT_MS_MAX = 300_000;

/** `MINUTES=30`: the trials of consensus (`test/e2e/consensus-*`) go on that long, one after the other. */
export const TRIAL_MINUTES = Number(process.env["MINUTES"] ?? 0);

/** One test, and what is done before and after it: several such events. `run-tests.ts` hands it to `bun test`. */
export const TEST_MS_MAX = 1_800_000 + TRIAL_MINUTES * 60_000;

/** A run in which no test has ended for so long hangs, in a way that `bun test` cannot end: in a loop, or outside its tests. */
export const HANG_MS = TEST_MS_MAX + WAIT_MS_MAX;
