/** Turns an answer of `GET /v1/explain`, which predicts the effect of losing members, into text. */
import type { ExplanationDocument } from "../../api/failover/failover-documents.ts";
import type { PriceDocument } from "../../api/http/price-document.ts";
import { wordLosses, wordUnknown } from "../../cluster/failover/price.ts";
import { awaitedOf } from "../parts/durability.ts";
import type { Tone } from "../parts/words.ts";

/** Summarizes the predicted outcome of losing members in a few words. */
export function outcomeOf({
  outcome,
  successor,
  loss,
  isMajorityLeft,
  writableAfterMs,
}: ExplanationDocument): {
  readonly tone: Tone;
  readonly words: string;
} {
  switch (outcome) {
    case "failover":
      if (writableAfterMs === null)
        return { tone: "bad", words: `${successor} takes over, but commits wait` };
      return { tone: loss === null ? "good" : "warn", words: `${successor ?? "Another member"} takes over` };
    case "goes-on":
      return { tone: isMajorityLeft ? "good" : "warn", words: "Writes continue" };
    case "commits-weaker":
      return { tone: "warn", words: "Writes continue, with fewer copies" };
    case "commits-wait":
      return { tone: "bad", words: "Commits wait" };
    case "held":
      return { tone: "bad", words: "No failover" };
    case "no-primary":
      return { tone: "plain", words: "There is no primary yet" };
  }
}

/** Returns the further consequences of losing the members, with one sentence for each. */
export function consequencesOf(explained: ExplanationDocument): readonly string[] {
  const { lost, successor, cohort, passedOver, isMajorityLeft, price } = explained;
  return [
    ...(isMajorityLeft
      ? []
      : ["Too few voters are left for a majority: no failover, and no change of settings."]),
    ...(successor === null || cohort === null ? [] : [`Commits then wait for ${awaitedOf(cohort)}.`]),
    ...passedOver
      .filter(({ member }) => !lost.includes(member))
      .map(({ member, reason }) => `${member} is not chosen (${whyPassedOver(reason)}).`),
    ...(successor === null || price === undefined ? [] : lossesOn(price, successor)),
  ];
}

function lossesOn(price: PriceDocument, successor: string): readonly string[] {
  const slots = price.slots.filter(({ lostOn }) => lostOn.length === 0 || lostOn.includes(successor));
  return [...wordLosses({ ...price, slots }), ...wordUnknown(price)];
}

/**
 * Returns the recorded reason why a member was not chosen for promotion. Two reasons that earlier releases
 * recorded in internal terms are reworded.
 */
export function whyPassedOver(reason: string): string {
  return reason.replace(/^as good$/, "as much WAL").replace(/^no pledged standby \((.*)\)$/, "not ready: $1");
}
