/** Schemas of the poolers' state. */
import { type Static, t } from "elysia";
import { orNull } from "../http/schema.ts";

export const MemberPoolerSchema = t.Object(
  {
    state: t.String({
      description:
        "`serving`: a query through it has reached the primary. `paused`: new transactions wait for a change of the primary. `starting`. `failing`: it runs, and queries fail. `down`: it does not run. `unknown`: its member or its supervisor does not answer",
    }),
    address: t.String({ description: "host:port for clients" }),
    problem: orNull(t.String({ description: "What is wrong, or what it waits for" })),
    version: orNull(t.String({ description: "PgBouncer's. Null, here and below: not known" })),
    primary: orNull(t.String({ description: "The member that a database's name leads to" })),
    standby: orNull(t.String({ description: "The member that `NAME_ro` leads to" })),
    clients: orNull(t.Integer({ description: "Connected clients" })),
    waiting: orNull(t.Integer({ description: "Clients that wait for a server connection" })),
  },
  { title: "MemberPooler", description: "The host's PgBouncer. Absent: it has none, or was never heard" },
);
export type MemberPoolerDocument = Static<typeof MemberPoolerSchema>;
