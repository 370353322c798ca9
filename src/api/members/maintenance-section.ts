/** The spec's section `maintenance`: the window for pending restarts. */
import { formatDuration, parseDuration } from "../../base/duration.ts";
import type { MaintenanceSpec } from "../../cluster/members/window.ts";
import { requireSchedule, requireTimeZone } from "../backup/backups-section.ts";
import { orNull } from "../http/schema.ts";
import { conflictingValueProblem, section } from "../spec/section.ts";
import { type Maintenance, MaintenanceSchema } from "./window-documents.ts";

const DURATION_MS_MIN = 1_000;
const DURATION_MS_MAX = 7 * 86_400_000;

/** Changing this section needs the same scope as a manual restart. */
export const maintenance = section("maintenance", {
  scope: "operator",
  schema: orNull(MaintenanceSchema),
  show: describeMaintenance,
  read: maintenanceFrom,
});

export function describeMaintenance({ schedule, durationMs, ...rest }: MaintenanceSpec): Maintenance {
  return { schedule, duration: formatDuration(durationMs), ...rest };
}

/**
 * Converts the API's form of the maintenance window to the form in the spec.
 * @throws {ApiProblem} 422 if the schedule, the time zone or the duration is invalid.
 */
export function maintenanceFrom({
  schedule,
  duration,
  timeZone,
  restartPending,
}: Maintenance): MaintenanceSpec {
  requireSchedule("maintenance.schedule", schedule);
  if (timeZone !== undefined) requireTimeZone("maintenance.timeZone", timeZone);
  const parsed = parseDuration(duration);
  if (!parsed.ok) throw conflictingValueProblem("maintenance.duration", parsed.error);
  if (parsed.value < DURATION_MS_MIN || parsed.value > DURATION_MS_MAX)
    throw conflictingValueProblem("maintenance.duration", "it must be from 1s to 7d");
  return {
    schedule,
    durationMs: parsed.value,
    ...(timeZone === undefined ? {} : { timeZone }),
    restartPending,
  };
}
