/**
 * A major upgrade with each fault at each moment. `MAJOR_SEEDS` says how many histories each case gets; without it a sample of the cases gets one.
 * `CASE` and `SEED` repeat one.
 */

import { expect, test } from "bun:test";
import { shareOf } from "../../support/share.ts";
import { NEW_MAJOR, OLD_MAJOR } from "../control-plane/model-upgrading.ts";
import { CASES, type Case, nameOf } from "./cases.ts";
import { live } from "./history.ts";

const { CASE, SEED, MAJOR_SEEDS } = process.env;
/** A prime, so that the sample has every moment and every fault. */
const SAMPLED_EVERY = 23;

const histories = CASES.flatMap((which, at) => {
  const isChosen =
    CASE === undefined ? MAJOR_SEEDS !== undefined || at % SAMPLED_EVERY === 0 : CASE === nameOf(which);
  const seeds = Array.from({ length: Number(MAJOR_SEEDS ?? 1) }, (_, round) => 10_000 * (round + 1) + at);
  return isChosen
    ? (SEED === undefined ? seeds : [Number(SEED)]).map((seed) => [nameOf(which), seed, which] as const)
    : [];
});

/** Before the commit point a fault may come too late to matter, and so may the cancel of a rollback. */
function mayEndOn({ moment, fault }: Case): readonly number[] {
  if (moment === "undoing" || moment === "rolled-back") return [OLD_MAJOR];
  const isCommitted = ["committed", "completing", "way-back", "finished"].includes(moment);
  return isCommitted && fault !== "rollback" ? [NEW_MAJOR] : [OLD_MAJOR, NEW_MAJOR];
}

test.each(shareOf(histories))("Z1 to Z4 hold: %s (seed %d)", (_, seed, which) => {
  expect(mayEndOn(which)).toContain(live(seed, which));
});
