import { leftoverSlotsOf, slotLabelOf } from "../../cluster/replication/leftover-slots.ts";
import { dropSlotsSql } from "../../cluster/replication/slot-advice.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";
import { subscriptionProblems } from "./describe-subscriptions.ts";

/** Returns a warning for each slot that a dropped subscription has left behind on its publisher. */
export function describeLeftoverSlots(snapshot: ClusterSnapshot): Warning[] {
  const dropProblems = subscriptionProblems(snapshot).filter(({ kind }) => kind === "left-slot");
  return leftoverSlotsOf(snapshot.state).map((leftover) => {
    const about = slotLabelOf(leftover);
    const why = dropProblems.find(({ name }) => name === about)?.detail ?? "its publisher did not answer";
    return {
      code: "publisher-keeps-slot",
      about,
      reporters: [],
      text: `The subscription ${leftover.subscription} in ${leftover.database} was dropped, but its replication slot ${about} may still retain WAL there: ${why}.`,
      hint: `guacamole retries, and drops the slot once it can verify that it is the same one. To drop it yourself, run on the publisher: ${dropSlotsSql([leftover.slot])}. If that server is gone for good, or the slot should stay, run 'guacamole confirm left-slots'.`,
    };
  });
}
