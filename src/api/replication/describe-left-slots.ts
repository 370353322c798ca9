import { leftSlots, placeOfSlot } from "../../cluster/replication/left-slots.ts";
import { dropSlotsSql } from "../../cluster/replication/slot-advice.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";
import { subscriptionTroubles } from "./describe-subscriptions.ts";

/** Returns a warning for each slot that a dropped subscription has left behind on its publisher. */
export function describeLeftSlots(snapshot: ClusterSnapshot): Warning[] {
  const tries = subscriptionTroubles(snapshot).filter(({ kind }) => kind === "left-slot");
  return leftSlots(snapshot.state).map((left) => {
    const about = placeOfSlot(left);
    const why = tries.find(({ name }) => name === about)?.detail ?? "its publisher did not answer";
    return {
      code: "publisher-keeps-slot",
      about,
      reporters: [],
      text: `The subscription ${left.subscription} in ${left.database} was dropped, but its replication slot ${about} may still retain WAL there: ${why}.`,
      hint: `guacamole retries, and drops the slot once it can verify that it is the same one. To drop it yourself, run on the publisher: ${dropSlotsSql([left.slot])}. If that server is gone for good, or the slot should stay, run 'guacamole confirm left-slots'.`,
    };
  });
}
