/** Schemas of the maintenance window. */
import { type Static, t } from "elysia";
import { instant, NO_EXTRA_PROPERTIES, ONE_LINE, orNull } from "../http/schema.ts";

const oneLineText = (description: string) => t.String({ pattern: ONE_LINE, maxLength: 200, description });

const windowFields = {
  schedule: oneLineText("When a window opens: a crontab expression, or `every 6h`"),
  duration: oneLineText("How long it stays open, such as `2h`: from 1s to 7d"),
  timeZone: t.Optional(oneLineText("Time zone of the schedule, such as `Europe/Berlin`. Default: UTC")),
  restartPending: t.Boolean({ description: "Pending restarts run automatically in the window" }),
};

export const MaintenanceSchema = t.Object(windowFields, {
  ...NO_EXTRA_PROPERTIES,
  title: "Maintenance",
  description: "The maintenance window",
});
export type Maintenance = Static<typeof MaintenanceSchema>;

export const WindowChangeSchema = t.Object(
  {
    ...windowFields,
    schedule: t.Optional(windowFields.schedule),
    duration: t.Optional(windowFields.duration),
    restartPending: t.Optional(windowFields.restartPending),
  },
  {
    ...NO_EXTRA_PROPERTIES,
    minProperties: 1,
    title: "MaintenanceWindowChange",
    examples: [{ schedule: "0 3 * * sun", duration: "2h", timeZone: "Europe/Berlin", restartPending: true }],
  },
);
export type WindowChange = Static<typeof WindowChangeSchema>;

export const RestartWindowSchema = t.Object(
  {
    start: instant,
    end: instant,
    text: t.String({ description: "When the restart happens, or what it waits for" }),
  },
  {
    title: "RestartWindow",
    description:
      "The maintenance window in which a pending restart happens. Absent: no restart runs automatically",
  },
);
export type RestartWindowDocument = Static<typeof RestartWindowSchema>;

export const WindowSchema = t.Object(
  {
    window: orNull(MaintenanceSchema),
    next: t.Array(t.Object({ start: instant, end: instant, isOpen: t.Boolean() }), {
      description: "The window that is open, and the next ones",
    }),
    restartWindow: t.Optional(RestartWindowSchema),
  },
  { title: "MaintenanceWindow" },
);
export type WindowDocument = Static<typeof WindowSchema>;
