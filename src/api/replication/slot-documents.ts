/** The API's schemas for declared replication slots. */
import { type Static, t } from "elysia";
import { DECLARED_SLOTS_MAX, SLOT_NAME_PATTERN } from "../../cluster/replication/replication-slots.ts";
import { orNull } from "../http/schema.ts";

export const slotName = t.String({
  pattern: SLOT_NAME_PATTERN.source,
  description: "PostgreSQL allows lower-case letters, digits and underscores",
  examples: ["nightly_backup"],
});

export const slotNames = t.Array(slotName, {
  maxItems: DECLARED_SLOTS_MAX,
  description:
    "Physical replication slots for external consumers, such as backup tools. They exist on every member, so they survive a failover",
});

export const SlotsSchema = t.Array(
  t.Object(
    {
      name: t.String(),
      owner: orNull(
        t.String({ description: "The member that it keeps WAL for. Null for an external consumer" }),
      ),
      isDeclared: t.Boolean({ description: "False: it is being dropped" }),
      members: t.Array(
        t.Object({
          member: t.String(),
          position: orNull(t.String({ description: "The oldest WAL that it keeps. Null: none, or unknown" })),
          keptBytes: orNull(t.Number({ description: "How much WAL it keeps. Null: unknown" })),
          isActive: t.Boolean({ description: "Somebody receives WAL through it" }),
          isReady: t.Boolean({
            description: "Whoever uses it could continue on this member, without a gap",
          }),
          problem: orNull(t.String({ description: "Why it is not as declared" })),
        }),
      ),
    },
    { title: "ReplicationSlot" },
  ),
);

export type SlotsDocument = Static<typeof SlotsSchema>;
