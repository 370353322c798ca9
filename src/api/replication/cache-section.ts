/**
 * The spec's section `cache`. It is separate from `replication`, because applying a file with a `replication`
 * section also replaces the slots and delays that were set with commands.
 */
import { t } from "elysia";
import { warmStandbys } from "../failover/policy-documents.ts";
import { NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { section } from "../spec/section.ts";

export const cache = section("cache", {
  scope: "operator",
  schema: orNull(
    t.Object(
      {
        warmStandbys: t.Optional(warmStandbys),
        ifPossible: t.Optional(
          t.Boolean({
            description:
              "A server that cannot be warmed raises no warning. Absent: false. A new cluster starts with true",
          }),
        ),
      },
      { ...NO_EXTRA_PROPERTIES, description: "Warm standbys; null turns them off" },
    ),
  ),
  show: (stored) => stored,
  read: ({ warmStandbys, ifPossible }) =>
    warmStandbys === true ? { warmStandbys, ...(ifPossible === true && { ifPossible }) } : null,
});
