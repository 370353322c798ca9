/** The API's schemas of events and of the audit trail. */

import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { growingText, instant, orNull } from "../http/schema.ts";
import { EVENT_SENTENCES } from "./event-sentences.ts";

const EVENT_NAMES = Object.keys(EVENT_SENTENCES).toSorted();

export const EventSchema = t.Object(
  {
    id: t.Number(),
    name: growingText(
      EVENT_NAMES,
      `What happened. \`primary.promoted\` announces a new primary, and \`spec.declared\` a change of roles or databases. The names are ${EVENT_NAMES.map((name) => `\`${name}\``).join(", ")}`,
    ),
    at: instant,
    message: t.String({
      description: "The event as a sentence for people. Programs use `name` and `fields`",
    }),
    fields: t.Record(t.String(), t.Union([t.String(), t.Number(), t.Boolean(), t.Null()])),
  },
  { title: "Event" },
);

export type EventDocument = Static<typeof EventSchema>;

export const EventPageSchema = t.Object(
  { events: t.Array(EventSchema), next: t.Number({ description: "Send it as ?after= for the next page" }) },
  { title: "EventPage" },
);

export type EventPageDocument = Static<typeof EventPageSchema>;

export const AuditRecordSchema = t.Object(
  {
    id: t.String({ description: "Unique. The same entry has the same id on every member" }),
    at: instant,
    outcome: t.Union([t.Literal("changed"), t.Literal("refused"), t.Literal("read")], {
      description:
        "`changed`: every member has this entry, unless `why` says that it was not committed. `refused`, and `read` (a backup, which contains secrets): only the answering member has it",
    }),
    by: orNull(
      t.String({
        description:
          "A token's id, `issuer#subject` of an identity provider, `local` for a Unix socket, or null if unknown",
      }),
    ),
    byName: orNull(t.String({ description: "Name of the token, or the name from the identity provider" })),
    address: orNull(t.String({ description: "IP address; null over a Unix socket" })),
    member: orNull(t.String({ description: "The member that got the request. Null: unknown" })),
    request: t.String({
      description:
        "Method and path, followed by `(console)` if it had a ticket; or `TLS handshake` for a rejected client certificate",
    }),
    named: t.Array(t.String(), {
      description: "The keys in the body of a refused change, without the values: `cluster.work_mem`",
    }),
    reason: orNull(t.String({ description: "The reason from the header `X-Reason`" })),
    status: orNull(t.Number({ description: "The HTTP status of the refusal, if it had one" })),
    code: orNull(t.String({ description: "The code of the refusal" })),
    why: orNull(t.String({ description: "More details than the client received" })),
    kind: orNull(t.String({ description: "The type of the change" })),
    values: t.Array(
      t.Object({
        path: t.String(),
        before: orNull(t.String({ description: "JSON. Null: it did not exist" })),
        after: orNull(t.String({ description: "JSON. Null: it no longer exists" })),
      }),
      {
        description:
          "Values before and after. Secrets are masked, and a text of more than 2,000 characters is cut",
      },
    ),
    untold: t.Number({ description: "How many more values changed" }),
    part: t.Optional(
      t.Object(
        { number: t.Integer({ description: "From 1" }), count: t.Integer() },
        { description: "Present if the values of one change are spread over several records" },
      ),
    ),
  },
  { title: "AuditRecord" },
);

export type AuditRecordDocument = Static<typeof AuditRecordSchema>;

export const AuditPageSchema = t.Object(
  {
    records: t.Array(AuditRecordSchema),
    next: t.String({ description: "Send it as ?after= for the next page" }),
    answeredBy: t.String({ description: "The member whose refusals are shown" }),
  },
  { title: "AuditPage" },
);

export type AuditPageDocument = Static<typeof AuditPageSchema>;
