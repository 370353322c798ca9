import type { MaintenanceSpec } from "../../cluster/members/window.ts";
import { type ClusterCall, read, specChange } from "../http/endpoint.ts";
import { conflictingValueProblem } from "../spec/section.ts";
import { prepareSectionChange } from "../spec/validate-spec.ts";
import { describeWindow } from "./describe-window.ts";
import { describeMaintenance, maintenanceFrom } from "./maintenance-section.ts";
import { type WindowChange, WindowChangeSchema, WindowSchema } from "./window-documents.ts";

/** The endpoints that show, set and remove the maintenance window (`roadmap/0011-planned-restarts.md`). */
export const windowRoutes = [
  read("GET /v1/maintenance-window", {
    scope: "viewer",
    group: "postgres",
    summary: "Show the maintenance window, and its next times",
    answers: { 200: WindowSchema },
    show: showWindow,
  }),
  specChange("PATCH /v1/maintenance-window", {
    scope: "operator",
    group: "postgres",
    summary: "Set the maintenance window",
    description:
      "Only the fields that are sent change. A new window needs `schedule` and `duration`, and has `restartPending` unless that is sent as false. If the window is open at the time of the change, restarts wait for the next one.",
    body: WindowChangeSchema,
    answers: { 200: WindowSchema },
    repeatAs: "maintenance-window",
    change: (call) =>
      prepareSectionChange(call, { maintenance: changedWindowOf(call.state.spec.maintenance, call.body) }),
    show: showWindow,
  }),
  specChange("DELETE /v1/maintenance-window", {
    scope: "operator",
    group: "postgres",
    summary: "Remove the maintenance window",
    description: "A restart that the window has begun ends when the member in progress is back.",
    answers: { 200: WindowSchema },
    repeatAs: "maintenance-window",
    change: (call) => prepareSectionChange(call, { maintenance: null }),
    show: showWindow,
  }),
];

function showWindow({ state, ports }: ClusterCall) {
  return describeWindow(state, ports.clock.wallMs());
}

/**
 * Returns the maintenance window with the request's fields applied.
 * @throws {ApiProblem} 422 if the result is incomplete or invalid.
 */
function changedWindowOf(current: MaintenanceSpec | undefined, change: WindowChange): MaintenanceSpec {
  const merged = { restartPending: true, ...(current && describeMaintenance(current)), ...change };
  const { schedule, duration } = merged;
  if (schedule === undefined || duration === undefined)
    throw conflictingValueProblem("maintenance", "a new window needs a schedule and a duration");
  return maintenanceFrom({ ...merged, schedule, duration });
}
