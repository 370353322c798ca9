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
      { warmStandbys: t.Optional(warmStandbys) },
      { ...NO_EXTRA_PROPERTIES, description: "Warm standbys" },
    ),
  ),
  show: (stored) => stored,
  read: ({ warmStandbys }) => (warmStandbys === true ? { warmStandbys } : null),
});
