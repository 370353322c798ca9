/** The spec's section `consensus`, which sets the maximum number of Raft voters. */
import { t } from "elysia";
import { DEFAULT_SPEC, votersMaxOf } from "../../cluster/spec/spec.ts";
import { NO_EXTRA_PROPERTIES, orNull } from "../http/schema.ts";
import { section } from "../spec/section.ts";

const votersMax = t.Union([t.Literal(1), t.Literal(3), t.Literal(5), t.Literal(7)], {
  description: "The maximum number of voters",
});

export const consensus = section("consensus", {
  scope: "admin",
  schema: orNull(t.Object({ votersMax }, { ...NO_EXTRA_PROPERTIES, description: "The Raft group" })),
  defaultToShow: () => ({ votersMax: votersMaxOf(DEFAULT_SPEC) }),
  show: (stored) => ({ votersMax: stored.votersMax as typeof votersMax.static }),
  read: (sent) => sent,
});
