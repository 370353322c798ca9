/** The simulation notices each safety rule that is disabled on purpose. */

import { test } from "bun:test";
import { expectToFind } from "../search.ts";
import {
  type Ambush,
  bestStandbyIsSetBack,
  cloneWhileAStandbyIsBehind,
  damageAheadOfReplay,
  failoverBesideAWritingPrimary,
  failoversInACongestedNetwork,
  failoverToAnOutsiderThatIsBehind,
  failoverWhileTheCohortShrinks,
  failoverWhileTheToolIsAway,
  isolatedPrimary,
  isolatedPrimaryWithClockSetBack,
  lateGrants,
  promotedWithUnsentRecords,
  replacedStandbyStreamsOn,
  restartWithDamagedWal,
  secondFailoverTooSoon,
  slowStandbysAfterThePowerCut,
  supervisorRestartsDuringPromotion,
} from "./ambushes.ts";
import { crashLoop, firstRuleDuringCheckpoint, standbyAheadOfSuccessor } from "./false-confirmations.ts";
import { bestStandbyStartsLast, promotionStopsShort } from "./hidden-losses.ts";
import { live, liveAmbush } from "./history.ts";
import { quorumDuringStandbyCheckpoints, quorumWhileStandbysLag } from "./mode-changes.ts";
import { SABOTAGES, type Sabotage } from "./sabotage.ts";
import { InvariantBroken, type Theme } from "./world.ts";

const SEED_MAX = 300;

/** These sabotages show only in histories with a theme. */
const THEMES: Partial<Readonly<Record<Sabotage, Theme>>> = {
  // Promotions never share a timeline number, so only restored data can have one twice.
  "ignore-the-epoch-of-timelines": "restores",
  "trust-a-named-outsider": "outsider",
  "read-the-files-beside-a-receiver": "shut",
  "keep-no-leases": "leased",
  "count-a-lease-from-its-receipt": "leased",
  "count-a-lease-by-the-wall-clock": "leased",
  "appoint-before-the-lease-ends": "leased",
  "forget-whom-a-supervisor-promoted": "promotions",
  "take-a-silence-for-wal-that-is-gone": "short-wal",
  "give-a-named-member-a-backup": "backups",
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
  "follow-by-the-replayed-position": "patient",
  "follow-by-the-minimum-recovery-point": "patient",
  "skip-the-first-rules-checkpoint": "patient",
  "skip-the-successors-checkpoint": "patient",
};

/** Random faults expose these sabotages too rarely. */
const AMBUSHES: Partial<Readonly<Record<Sabotage, Ambush>>> = {
  "answer-before-the-pledge": failoverBesideAWritingPrimary,
  "give-a-standby-name-twice": replacedStandbyStreamsOn,
  "settle-without-holding": failoverWhileTheCohortShrinks,
  "count-the-new-rule-alone": failoverWhileTheCohortShrinks,
  "forget-whom-a-supervisor-promoted": supervisorRestartsDuringPromotion,
  "forget-inherited-rules": secondFailoverTooSoon,
  "trust-a-status-of-an-earlier-life": failoversInACongestedNetwork,
  "keep-no-leases": isolatedPrimary,
  "appoint-before-the-lease-ends": isolatedPrimary,
  "count-a-lease-by-the-wall-clock": isolatedPrimaryWithClockSetBack,
  "count-a-lease-from-its-receipt": lateGrants,
  "clone-from-who-is-behind": cloneWhileAStandbyIsBehind,
  "trust-a-named-outsider": failoverToAnOutsiderThatIsBehind,
  "take-received-for-replayable": damageAheadOfReplay,
  "forget-what-lies-beyond-a-gap": restartWithDamagedWal,
  "show-what-no-standby-has": promotedWithUnsentRecords,
  "move-slots-on-too-far": failoverWhileTheToolIsAway,
  "ignore-noted-data": bestStandbyIsSetBack,
  "take-the-primarys-word": slowStandbysAfterThePowerCut,
  "forget-where-a-primary-was-appointed": promotionStopsShort,
  "forget-the-old-primarys-pledge": bestStandbyStartsLast,
  "keep-the-first-copy": promotionStopsShort,
  "follow-by-the-replayed-position": standbyAheadOfSuccessor,
  "follow-by-the-minimum-recovery-point": crashLoop,
  "skip-the-first-rules-checkpoint": firstRuleDuringCheckpoint,
  "skip-the-successors-checkpoint": quorumDuringStandbyCheckpoints,
  "lift-the-limit-for-quorum": quorumWhileStandbysLag,
};

/** The search for these sabotages begins at the seed that has exposed them last, because the earlier ones take minutes. */
const FIRST_SEEDS: Partial<Readonly<Record<Sabotage, number>>> = {
  "take-the-first-step-for-the-last": 57,
  "take-unknown-for-oldest": 23,
  "read-the-files-beside-a-receiver": 45,
};

test.each([...SABOTAGES])(`finds the sabotage '%s' within ${SEED_MAX} histories`, (sabotage) => {
  const [theme = "all", ambush] = [THEMES[sabotage], AMBUSHES[sabotage]];
  const liveWith = (seed: number, what: Sabotage | "none") =>
    ambush === undefined ? live(seed, what, theme) : liveAmbush(seed, what, theme, ambush);
  const shows = (seed: number): boolean => {
    try {
      liveWith(seed, sabotage);
      return false;
    } catch (error) {
      if (error instanceof InvariantBroken) return true;
      throw error;
    }
  };
  expectToFind({
    firstSeed: FIRST_SEEDS[sabotage] ?? 1,
    seedMax: SEED_MAX,
    shows,
    liveSound: (seed) => liveWith(seed, "none"),
  });
});
