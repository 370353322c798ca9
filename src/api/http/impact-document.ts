/**
 * The impact of a planned change, as the API shows it: the downtime, and the sessions, unlogged rows and
 * slots that are lost. The API's name for the impact is `price`.
 */

import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import {
  CHANGE_KINDS,
  type ChangeImpact,
  DOWNTIME_ESTIMATE_SOURCES,
  describeImpact,
  describeKnownLosses,
  describeUnknownLosses,
} from "../../cluster/failover/impact.ts";
import { COMPLETE_LIST, orNull, queryFlag } from "./schema.ts";

export const UNLOGGED_TABLES_FIELDS = {
  count: t.Number(),
  first: t.Array(t.String(), { description: "The first ten, as database.schema.table" }),
  unreadDatabases: t.Number({ description: "Databases that could not be read in time" }),
};

export const ImpactSchema = t.Object(
  {
    kind: t.UnionEnum(CHANGE_KINDS, {
      description: "`standbys`: the primary is not touched. `in-place`: it restarts, and stays primary",
    }),
    isLoss: t.Boolean({ description: "Rows or slots are known to be lost" }),
    emptied: orNull(
      t.Object(UNLOGGED_TABLES_FIELDS, {
        description: "The unlogged tables and sequences that lose contents. Null: not known",
      }),
    ),
    sessions: t.Array(t.Object({ member: t.String(), isPrimary: t.Boolean(), count: orNull(t.Number()) }), {
      description: "The sessions that end, with those of poolers. `count` null: not known",
    }),
    pooled: orNull(
      t.Object(
        {
          clients: t.Number(),
          fate: t.Union([t.Literal("held"), t.Literal("cut"), t.Literal("by-role")], COMPLETE_LIST),
        },
        {
          description: "The clients of all poolers, and whether they stay connected. Null without a pooler",
        },
      ),
    ),
    slots: t.Array(t.Object({ name: t.String(), isLogical: t.Boolean(), lostOn: t.Array(t.String()) }), {
      description: "The primary's slots that are lost. `lostOn`: only if one of these members takes over",
    }),
    areSlotsKnown: t.Boolean({ description: "If false, more slots may be lost than `slots` lists" }),
    pause: t.Object(
      {
        ms: orNull(t.Number()),
        basis: t.UnionEnum(DOWNTIME_ESTIMATE_SOURCES, {
          ...COMPLETE_LIST,
          description: "`measured`: at the last switchover",
        }),
        replay: orNull(
          t.Object(
            { member: t.String(), leftBytes: t.Number(), bytesPerSecond: orNull(t.Number()), ms: t.Number() },
            { description: "The slowest replay that the next commit waits for. It is part of `ms`" },
          ),
        ),
        endsWait: t.Optional(
          t.Boolean({
            description: "Whether a removal unblocks commits that already wait for standbys",
          }),
        ),
      },
      { description: "The estimated downtime for writes. `ms` null: not known" },
    ),
    risks: t.Optional(
      t.Array(t.String(), {
        description:
          "The warnings that predict its failure: damaged pages, unresolved names, collation versions",
      }),
    ),
    siteToCopy: t.Optional(
      t.String({ description: "The linked site, which is not current until it has cloned all data again" }),
    ),
    sentences: t.Array(t.String(), { description: "The impact, described in sentences" }),
    losses: t.Array(t.String(), {
      description: "The sentences about rows and slots that are lost, or may be",
    }),
  },
  {
    title: "Price",
    description:
      "The impact of a planned change, as of now. The response that starts an operation includes it",
  },
);

export type ImpactDocument = Static<typeof ImpactSchema>;

/** The query parameter of a route whose change has an impact that can be previewed. */
export const DRY_RUN_QUERY = {
  dryRun: queryFlag(
    "Check the request, and return its impact (`price`). Nothing is changed, and no operation begins",
  ),
};

export function impactDocumentOf(impact: ChangeImpact): ImpactDocument {
  return {
    ...impact,
    sentences: describeImpact(impact),
    losses: [...describeKnownLosses(impact), ...describeUnknownLosses(impact)],
  };
}
