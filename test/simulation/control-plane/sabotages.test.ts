import { expect, test } from "bun:test";
import { live } from "./history.ts";
import { SABOTAGES, type Sabotage } from "./sabotage.ts";
import { InvariantBroken, type Theme } from "./world.ts";

/** What only happens in histories about something. */
const THEMES: Partial<Readonly<Record<Sabotage, Theme>>> = {
  "trust-a-named-outsider": "outsider",
  "give-a-standby-name-twice": "cohorts",
  "keep-no-leases": "leased",
  "count-a-lease-from-its-receipt": "leased",
  "count-a-lease-by-the-wall-clock": "leased",
  "appoint-before-the-lease-ends": "leased",
  "forget-whom-a-supervisor-promoted": "promotions",
  "take-a-silence-for-wal-that-is-gone": "short-wal",
  "sign-before-all-trust": "authorities",
  "take-the-first-step-for-the-last": "authorities",
  "forget-where-logs-end": "snapshots",
  "take-unknown-for-oldest": "volumes",
  "ignore-noted-data": "volumes",
  "take-the-primarys-word": "volumes",
  "report-no-new-address": "moves",
  "forget-where-others-are": "moves",
  "move-slots-on-too-far": "slots",
  "move-slots-past-their-members": "slots",
  "send-consumers-what-no-standby-has": "consumers",
  "recover-in-the-old-epoch": "recoveries",
};

test.each([...SABOTAGES])("finds the sabotage '%s' within 300 histories", (sabotage) => {
  const found = Array.from({ length: 300 }, (_, index) => index + 1).find((seed) => {
    try {
      live(seed, sabotage, THEMES[sabotage]);
      return false;
    } catch (error) {
      if (error instanceof InvariantBroken) return true;
      throw error;
    }
  });
  expect(found).toBeDefined();
});
