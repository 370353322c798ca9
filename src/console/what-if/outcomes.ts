/** What an answer of `GET /v1/explain` means, in words. */
import type { ExplanationDocument } from "../../api/failover/failover-documents.ts";
import { awaitedOf } from "../parts/durability.ts";
import { counted, type Tone } from "../parts/words.ts";

/** The outcome of a loss, in a few words. */
export function outcomeOf({ outcome, successor, loss, isMajorityLeft }: ExplanationDocument): {
  readonly tone: Tone;
  readonly words: string;
} {
  switch (outcome) {
    case "failover":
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

/** What else follows from a loss, a sentence each. */
export function consequencesOf(explained: ExplanationDocument): readonly string[] {
  const { lost, successor, cohort, passedOver, isMajorityLeft } = explained;
  return [
    ...(isMajorityLeft
      ? []
      : ["Too few voters are left for a majority: no failover, and no change of settings."]),
    ...(successor === null || cohort === null ? [] : [`Commits then wait for ${awaitedOf(cohort)}.`]),
    ...passedOver
      .filter(({ member }) => !lost.includes(member))
      .map(({ member, reason }) => `${member} is not chosen (${whyPassedOver(reason)}).`),
    ...(successor === null ? [] : costsOfChange(explained, successor)),
  ];
}

/** What any change of the primary loses besides commits. @param to null: it is not known yet. */
export function costsOfChange(
  { unlogged, consumersLost }: ExplanationDocument,
  to: string | null,
): readonly string[] {
  const stranded = consumersLost
    .filter(({ member }) => to === null || member === to)
    .map(
      ({ member, slots }) =>
        `On ${member} these consumers of logical replication would have to copy everything anew: ${slots.join(", ")}.`,
    );
  if (unlogged === undefined) return stranded;
  if (unlogged === null)
    return [...stranded, "Unlogged tables are emptied. It is not known whether there are any."];
  const { count, first, unreadDatabases } = unlogged;
  const more = count > first.length ? `, and ${count - first.length} more` : "";
  return [
    ...stranded,
    ...(count === 0 ? [] : [`These unlogged tables are emptied: ${first.join(", ")}${more}.`]),
    ...(unreadDatabases === 0
      ? []
      : [
          `${counted(unreadDatabases, "database")} could not be searched for unlogged tables, which are emptied.`,
        ]),
  ];
}

/** The record's reason why a member was not appointed, without the words of the rules. */
export function whyPassedOver(reason: string): string {
  return reason.replace(/^as good$/, "as much WAL").replace(/^no pledged standby \((.*)\)$/, "not ready: $1");
}
