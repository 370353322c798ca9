/** Describes events for the API. */

import type { ClusterEvent } from "../../cluster/command.ts";
import type { StoredEvent } from "../../cluster/consensus.ts";
import type { EventFields, EventName } from "../../cluster/history/event-fields.ts";
import { toInstant } from "../http/instant.ts";
import { codeText, cohortText, listText, lookUp, targetText } from "../http/words.ts";
import type { EventDocument } from "./event-documents.ts";
import { EVENT_SENTENCES } from "./event-sentences.ts";

type Fields = ClusterEvent["fields"];

export function describeEvent(event: StoredEvent): EventDocument {
  const { id, name, atMs, fields } = event;
  return { id, name, at: toInstant(atMs), message: eventText(event), fields: shownFields(event, fields) };
}

/** Returns the event as a sentence. An event that an older release stored already contains its sentence. */
export function eventText({ name, message, fields }: ClusterEvent): string {
  const by = AUTHORS.get(fields["by"]);
  const worded = by === undefined ? fields : { ...fields, by };
  return message ?? lookUp<string>(EVENT_SENTENCES, name, worded) ?? codeText(name, fields);
}

const AUTHORS = new Map<unknown, string>(
  Object.entries({ local: "a user on the local socket", leader: "guacamole" }),
);

function shownFields({ name, message }: ClusterEvent, fields: Fields): Fields {
  return message === undefined ? { ...fields, ...lookUp<Fields>(FIELDS_IN_WORDS, name, fields) } : fields;
}

const cohort = (fields: EventFields["cohort.changed"]): Fields => ({ cohort: cohortText(fields) });
const target = ({ to }: EventFields["switchover.scheduled"]): Fields => ({ to: targetText(to) });

/**
 * For some events, the fields that the API adds or replaces with a readable text, as release 0.2.0 showed
 * them.
 */
const FIELDS_IN_WORDS: { readonly [Name in EventName]?: (fields: EventFields[Name]) => Fields } = {
  "primary.appointed": cohort,
  "cohort.changing": cohort,
  "cohort.changed": cohort,
  "switchover.scheduled": target,
  "switchover.unscheduled": target,
  "switchover.not-done": target,
  "spec.changed": ({ changed = "", unnamed = 0 }) => ({ changed: listText(changed, unnamed) }),
  "role.certificate-revoked": ({ role, unnamed }) => ({ role: listText(role, unnamed) }),
};
