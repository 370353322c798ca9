/** Turns the member's prediction of the effect of losing members into text. */
import type { ExplanationDocument } from "../../api/failover/failover-documents.ts";
import type { PredictionDocument } from "../../api/failover/prediction-document.ts";
import type { ImpactDocument } from "../../api/http/impact-document.ts";
import { describeKnownLosses, describeUnknownLosses } from "../../cluster/failover/impact.ts";
import { formatAwaitedStandbys } from "../parts/durability.ts";
import type { Tone } from "../parts/format-text.ts";

/** What a prediction in the status has in common with an answer of `GET /v1/explain`. */
type Prediction = Omit<PredictionDocument, "member"> &
  Partial<Pick<ExplanationDocument, "isMajorityLeft" | "isWritableUnknown">>;

/** Summarizes the predicted outcome of losing members in a few words. */
export function summarizeOutcome({
  outcome,
  writes,
  successor,
  loss,
  isMajorityLeft,
  isWritableUnknown,
}: Prediction): {
  readonly tone: Tone;
  readonly summary: string;
} {
  if (writes === "unknown") return { tone: "unknown", summary: "Unknown" };
  if (isWritableUnknown && (outcome === "goes-on" || outcome === "commits-weaker"))
    return { tone: "unknown", summary: "It is unknown whether writes continue" };
  switch (outcome) {
    case "failover":
      if (writes === "blocked") return { tone: "bad", summary: "Writes stay blocked" };
      return {
        tone: loss === null ? "good" : "warn",
        summary: `${successor ?? "Another member"} takes over`,
      };
    case "goes-on":
      return { tone: isMajorityLeft ? "good" : "warn", summary: "Writes continue" };
    case "commits-weaker":
      return { tone: "warn", summary: "Writes continue, with fewer copies" };
    case "commits-wait":
      return { tone: "bad", summary: "Commits wait" };
    case "held":
      return { tone: "bad", summary: "No failover" };
    case "no-primary":
      return { tone: "plain", summary: "There is no primary yet" };
    default:
      return { tone: "unknown", summary: "Unknown" };
  }
}

/** Returns the further consequences of losing the members, with one sentence for each. */
export function consequencesOf(explanation: ExplanationDocument): readonly string[] {
  const { lost, successor, cohort, passedOver, isMajorityLeft, price } = explanation;
  return [
    ...(isMajorityLeft
      ? []
      : ["Too few voters are left for a majority: no failover, and no change of settings."]),
    ...(successor === null || cohort === null
      ? []
      : [`Commits then wait for ${formatAwaitedStandbys(cohort)}.`]),
    ...passedOver
      .filter(({ member }) => !lost.includes(member))
      .map(({ member, reason }) => `${member} is not chosen (${whyNotPromoted(reason)}).`),
    ...(successor === null || price === undefined ? [] : describeLossesIfPromoted(price, successor)),
  ];
}

function describeLossesIfPromoted(impact: ImpactDocument, successor: string): readonly string[] {
  const slots = impact.slots.filter(({ lostOn }) => lostOn.length === 0 || lostOn.includes(successor));
  return [...describeKnownLosses({ ...impact, slots }), ...describeUnknownLosses(impact)];
}

/**
 * Returns the recorded reason why a member was not chosen for promotion. Two reasons that a stored record may
 * have in internal terms are reworded.
 */
export function whyNotPromoted(reason: string): string {
  return reason.replace(/^as good$/, "as much WAL").replace(/^no pledged standby \((.*)\)$/, "not ready: $1");
}
