import { DECLARED_SLOTS_MAX, declaredSlots } from "../../cluster/replication/replication-slots.ts";
import { declaredLogicalSlots } from "../../cluster/roles/declared.ts";
import { replicationWithoutDefaults } from "../../cluster/spec/spec.ts";
import type { Item } from "../http/conditions.ts";
import { type ClusterCall, read, specChange } from "../http/endpoint.ts";
import { type ApiProblem, conflict, notFound } from "../http/problem.ts";
import { refuseInStandbyCluster } from "../http/read-snapshot.ts";
import { EmptyRequestSchema } from "../http/schema.ts";
import { findOnPrimary } from "../roles/find-on-primary.ts";
import { prepareSectionChange } from "../spec/validate-spec.ts";
import { describeSlots } from "./describe-slots.ts";
import { SlotsSchema, slotName } from "./slot-documents.ts";

/**
 * The endpoints for physical replication slots of external clients, such as backup tools
 * (`roadmap/0017-upstreams.md`).
 */
export const slotRoutes = [
  read("GET /v1/replication/slots", {
    scope: "viewer",
    group: "replication",
    summary: "List the declared replication slots and those for members, with their state on each member",
    answers: { 200: SlotsSchema },
    show: ({ snapshot }) => describeSlots(snapshot),
  }),
  specChange("PUT /v1/replication/slots/:name", {
    scope: "operator",
    group: "replication",
    summary: "Declare a physical replication slot",
    description:
      "For a backup tool or another program that receives WAL. Every member has the slot, so the program continues after a failover. A physical slot of this name that exists on the primary is taken over.",
    params: { name: slotName },
    body: EmptyRequestSchema,
    answers: { 200: SlotsSchema },
    item: (call) => slotItem(call, call.params.name),
    repeatAs: ({ params }) => `slot-put ${params.name}`,
    change(call) {
      const { name } = call.params;
      const slots = declaredSlots(call.state.spec);
      if (slots.includes(name)) return { change: null };
      refuseInStandbyCluster(call.snapshot, "to make a slot");
      if (slots.length >= DECLARED_SLOTS_MAX) throw tooManySlots();
      return changeSlots(call, [...slots, name]);
    },
    show: ({ snapshot }) => describeSlots(snapshot),
  }),
  specChange("DELETE /v1/replication/slots/:name", {
    scope: "operator",
    group: "replication",
    summary: "Drop a declared replication slot on every member",
    description: "A member that is down drops it when it returns. A slot that is in use is kept.",
    params: { name: slotName },
    body: EmptyRequestSchema,
    answers: { 200: SlotsSchema },
    repeatAs: ({ params }) => `slot-delete ${params.name}`,
    change(call) {
      const { name } = call.params;
      const slots = declaredSlots(call.state.spec);
      const logicalSlotNames = declaredLogicalSlots(call.state.spec.declared).map((each) => each.name);
      if (!slots.includes(name))
        throw unknownSlot([...slots, ...logicalSlotNames.filter((each) => each !== name)]);
      const remainingSlots = slots.filter((each) => each !== name);
      return changeSlots(call, remainingSlots);
    },
    show: ({ snapshot }) => describeSlots(snapshot),
  }),
];

/** Returns a slot as the item to which a request's conditions refer. */
function slotItem(call: ClusterCall, name: string): Item {
  const { spec, droppedSlots = [] } = call.state;
  const isBeingDropped = droppedSlots.some((slot) => slot.name === name);
  return {
    label: `slot '${name}'`,
    declared: declaredSlots(spec).includes(name) ? "present" : null,
    findOnServer: async () =>
      isBeingDropped ? "being-dropped" : findOnPrimary(call, { kind: "slot", name }),
  };
}

function changeSlots(call: ClusterCall, slots: readonly string[]) {
  const replication = replicationWithoutDefaults({ ...call.state.spec.replication, slots });
  return prepareSectionChange(call, { replication });
}

function tooManySlots(): ApiProblem {
  return conflict(
    "too-many-slots",
    `guacamole already manages ${DECLARED_SLOTS_MAX} replication slots, which is the maximum. Nothing was changed.`,
    "'guacamole slot list' shows which are unused.",
  );
}

function unknownSlot(slots: readonly string[]): ApiProblem {
  return notFound(
    "slot-unknown",
    "guacamole manages no replication slot of this name.",
    slots.length === 0 ? "There are no managed slots." : `Managed slots: ${slots.join(", ")}.`,
  );
}
