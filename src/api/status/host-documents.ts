/**
 * The API's schemas for what each host reports about itself: its disks, its connections to other members, and
 * the usage of its PostgreSQL.
 */

import type { Static } from "@sinclair/typebox";
import { t } from "elysia";
import { orNull } from "../http/schema.ts";

export const HostSchema = t.Object(
  {
    member: t.String(),
    problem: orNull(t.String({ description: "Why this host gave no answer. The lists are empty then" })),
    disks: t.Array(
      t.Object({
        path: t.String({ description: "The directory of the first entry in `places`" }),
        places: t.Array(t.String(), {
          description: "What is kept there: data, wal, tablespace, backups; guacamole's own: state, member",
        }),
        freeBytes: t.Number(),
        usedBytes: t.Number(),
        room: t.Union([t.Literal("enough"), t.Literal("low"), t.Literal("full")], {
          description: "The free space and inodes. A disk that is `low` or `full` has a warning",
        }),
      }),
      { description: "One for each file system, as seen some seconds ago" },
    ),
    links: t.Array(
      t.Object({
        member: t.String(),
        isHeard: t.Boolean({ description: "It has answered a ping of this host within half a second" }),
      }),
      { description: "One for each other member" },
    ),
  },
  { title: "Host" },
);

export type HostDocument = Static<typeof HostSchema>;

export const UsageSchema = t.Object(
  {
    member: t.String(),
    connections: t.Number({ description: "Client connections, including guacamole's and the poolers'" }),
    maxConnections: t.Number(),
    sizeBytes: orNull(t.Number({ description: "All databases' size, without WAL. Null after a timeout" })),
  },
  { title: "Usage" },
);

export type UsageDocument = Static<typeof UsageSchema>;
