import type { ExplanationDocument, LossOfferDocument } from "../../api/failover/failover-documents.ts";
import { wordLosses, wordUnknown } from "../../cluster/failover/price.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";

const NO_MAJORITY =
  "There is no Raft majority, so no failover and no change of settings is possible. Start members until more than half of the voters are running.";

/** The worst thing first: stopped writes, or else the warnings, which come sorted. Each is followed by what can be done. */
export function renderExplanation(explanation: ExplanationDocument): string {
  const { lost, sentence, wayOut, passedOver, cohort, successor, leader, lossOffer } = explanation;
  const isAsked = lost.length > 0;
  const isStopped = ["commits-wait", "held", "failover"].includes(explanation.outcome);
  const warnings = (explanation.warnings ?? [])
    .filter(({ code }) => !(isStopped && code === "not-writable"))
    .flatMap(({ text, hint }) => [`Warning: ${text}`, `  ${hint}`]);
  const lines = [
    ...(isStopped ? [] : warnings),
    ...(isAsked ? [`If ${lost.join(" and ")} ${lost.length === 1 ? "was" : "were"} lost now:`] : []),
    sentence,
    ...(wayOut === null ? [] : [`What to do: ${wayOut}`]),
    ...(successor === null || cohort === null
      ? []
      : [`Commits would then wait for any ${cohort.k} of ${cohort.standbys.join(", ") || "nobody"}.`]),
    ...passedOver
      .filter(({ member }) => !lost.includes(member))
      .map(({ member, reason }) => `${member} is not chosen: ${reason}.`),
    ...(explanation.isMajorityLeft
      ? []
      : [isAsked ? "Too few voters would be left for a Raft majority." : NO_MAJORITY]),
    ...(isStopped ? warnings : []),
    ...(isAsked || leader === null || leader.reason === "steady"
      ? []
      : ["", `The Raft leader ${leader.by} reports: ${leader.text}`]),
    ...(isAsked || leader?.wayOut == null || leader.wayOut === wayOut
      ? []
      : [`What to do: ${leader.wayOut}`]),
    ...(isAsked || explanation.recentFailover == null ? [] : [explanation.recentFailover.text]),
    ...(isAsked || explanation.archive == null ? [] : [explanation.archive]),
    ...(explanation.price?.losses ?? lossesByOlder(explanation)),
    ...(lossOffer === null ? [] : ["", ...renderLossOffer(lossOffer)]),
  ];
  const text = `${lines.map(withoutControls).join("\n")}\n`;
  if (explanation.ifLost.length === 0) return text;
  const rows = explanation.ifLost.map((each) => [each.member, each.sentence]);
  return `${text}\n${renderTable(["if lost", "then"], rows)}`;
}

/** A member of an older release tells no price, but some of its parts. */
function lossesByOlder({ unlogged, consumersLost = [] }: ExplanationDocument): readonly string[] {
  if (unlogged === undefined) return [];
  const slots = consumersLost.flatMap(({ member, slots: names }) =>
    names.map((name) => ({ name, isLogical: true, lostOn: [member] })),
  );
  const parts = { kind: "switchover", emptied: unlogged, slots, areSlotsKnown: true } as const;
  return [...wordLosses(parts), ...wordUnknown(parts)];
}

/** The loss that a person could accept, and the command for it. */
export function renderLossOffer(offer: LossOfferDocument): readonly string[] {
  const { member, position, wouldLose, token, expiresAt } = offer;
  return [
    `You can accept a loss: ${member} would become primary at ${position}, without ${wouldLose}.`,
    `  guacamole failover --accept-loss ${token}   (until ${expiresAt})`,
  ];
}
