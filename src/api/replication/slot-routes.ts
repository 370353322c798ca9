import { Elysia, t } from "elysia";
import { declaredSlots, SLOTS_MAX } from "../../cluster/replication/replication-slots.ts";
import { type ClusterSpec, replicationWithoutDefaults } from "../../cluster/spec/spec.ts";
import { changeSpec } from "../http/change-spec.ts";
import { readSnapshot } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf, describeRoute } from "../http/route-context.ts";
import { specChangeHeaders } from "../http/spec-version.ts";
import { EmptyRequestSchema } from "../status/cluster-documents.ts";
import { describeSlots } from "./describe-slots.ts";
import { requireFreeSlotNames } from "./replication-checks.ts";
import { SlotsSchema, slotName } from "./slot-documents.ts";

const nameParam = t.Object({ name: slotName });

/** Physical replication slots for others than members (`roadmap/0017-upstreams.md`). */
export function slotRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .get("/v1/replication/slots", async ({ query }) => describeSlots(await readSnapshotWith(ports, query)), {
      query: consistencyQuery,
      response: { 200: SlotsSchema },
      detail: describeRoute(
        "viewer",
        "postgres",
        "List the declared replication slots and those for members, with their state on each member",
      ),
    })
    .put(
      "/v1/replication/slots/:name",
      async ({ params: { name }, request, headers }) => {
        const asked = { caller: callerOf(request), headers, route: `slot-put ${name}` };
        await changeSpec(ports, asked, async ({ state: { spec } }, generation) => {
          const slots = declaredSlots(spec);
          if (slots.includes(name)) return { change: null, told: null };
          requireFreeSlotNames([name]);
          if (slots.length >= SLOTS_MAX) throw tooMany();
          return {
            change: { kind: "change-spec", generation, spec: withSlots(spec, [...slots, name]) },
            told: null,
          };
        });
        return describeSlots(readSnapshot(ports));
      },
      {
        params: nameParam,
        body: EmptyRequestSchema,
        headers: specChangeHeaders,
        response: { 200: SlotsSchema },
        detail: describeRoute(
          "operator",
          "postgres",
          "Declare a physical replication slot",
          "For a backup tool or another program that receives WAL. Every member has the slot, so the program continues after a failover. A physical slot of this name that exists on the primary is taken over.",
        ),
      },
    )
    .delete(
      "/v1/replication/slots/:name",
      async ({ params: { name }, request, headers }) => {
        const asked = { caller: callerOf(request), headers, route: `slot-delete ${name}` };
        await changeSpec(ports, asked, async ({ state: { spec } }, generation) => {
          const slots = declaredSlots(spec);
          if (!slots.includes(name)) throw unknownSlot(slots);
          const left = slots.filter((each) => each !== name);
          return { change: { kind: "change-spec", generation, spec: withSlots(spec, left) }, told: null };
        });
        return describeSlots(readSnapshot(ports));
      },
      {
        params: nameParam,
        body: EmptyRequestSchema,
        headers: specChangeHeaders,
        response: { 200: SlotsSchema },
        detail: describeRoute(
          "operator",
          "postgres",
          "Drop a declared replication slot on every member",
          "On a member that is away it is dropped when that member is back. While somebody uses it, it stays.",
        ),
      },
    );
}

function withSlots({ replication, ...spec }: ClusterSpec, slots: readonly string[]): ClusterSpec {
  const changed = replicationWithoutDefaults({ ...replication, slots });
  return changed === null ? spec : { ...spec, replication: changed };
}

function tooMany(): ApiProblem {
  return new ApiProblem({
    status: 409,
    code: "too-many-slots",
    detail: `${SLOTS_MAX} replication slots are declared already, which is the maximum. Nothing was changed.`,
    hint: "'guacamole slot list' shows which are unused.",
  });
}

function unknownSlot(slots: readonly string[]): ApiProblem {
  return new ApiProblem({
    status: 404,
    code: "slot-unknown",
    detail: "No replication slot is declared under this name.",
    hint: slots.length === 0 ? "None is declared." : `Declared are: ${slots.join(", ")}.`,
  });
}
