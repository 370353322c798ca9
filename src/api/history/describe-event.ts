/** Describes events for the API. */

import type { ClusterEvent } from "../../cluster/command.ts";
import type { StoredEvent } from "../../cluster/consensus.ts";
import type { EventFields, EventName } from "../../cluster/history/event-fields.ts";
import { toInstant } from "../http/instant.ts";
import {
  formatByCode,
  listText,
  switchoverTargetText,
  syncStandbysText,
  unknownCodeText,
} from "../http/phrases.ts";
import type { EventDocument } from "./event-documents.ts";
import { EVENT_SENTENCES } from "./event-sentences.ts";

type Fields = ClusterEvent["fields"];

export function describeEvent(event: StoredEvent): EventDocument {
  const { id, name, atMs, fields } = event;
  return { id, name, at: toInstant(atMs), message: eventText(event), fields: shownFields(event, fields) };
}

/** Returns the event as a sentence. An event that was stored with its sentence is shown with that one. */
export function eventText({ name, message, fields }: ClusterEvent): string {
  const by = AUTHOR_TEXTS.get(fields["by"]);
  const readableFields = by === undefined ? fields : { ...fields, by };
  return (
    message ?? formatByCode<string>(EVENT_SENTENCES, name, readableFields) ?? unknownCodeText(name, fields)
  );
}

const AUTHOR_TEXTS = new Map<unknown, string>(
  Object.entries({ local: "a user on the local socket", leader: "guacamole" }),
);

function shownFields({ name, message }: ClusterEvent, fields: Fields): Fields {
  return message === undefined
    ? { ...fields, ...formatByCode<Fields>(READABLE_FIELDS, name, fields) }
    : fields;
}

const syncStandbysAsText = (fields: EventFields["cohort.changed"]): Fields => ({
  cohort: syncStandbysText(fields),
});
const targetAsText = ({ to }: EventFields["switchover.scheduled"]): Fields => ({
  to: switchoverTargetText(to),
});

/** For some events, the fields that the API adds or replaces with a readable text. */
const READABLE_FIELDS: { readonly [Name in EventName]?: (fields: EventFields[Name]) => Fields } = {
  "primary.appointed": syncStandbysAsText,
  "cohort.changing": syncStandbysAsText,
  "cohort.changed": syncStandbysAsText,
  "switchover.scheduled": targetAsText,
  "switchover.unscheduled": targetAsText,
  "switchover.not-done": targetAsText,
  "spec.changed": ({ changed = "", unnamed = 0 }) => ({ changed: listText(changed, unnamed) }),
  "role.certificate-revoked": ({ role, unnamed }) => ({ role: listText(role, unnamed) }),
};
