import { Command } from "@commander-js/extra-typings";
import { toLocalTime } from "../../api/http/instant.ts";
import type { WindowDocument } from "../../api/members/window-documents.ts";
import { DEFAULT_TIME_ZONE } from "../../base/schedule.ts";
import { clientCommand, requestAndPrint, yesOrNoOption } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines, renderTable } from "../client/render-table.ts";
import { requireChange } from "../client/typed-values.ts";

/** `guacamole maintenance window` */
export function windowCommand(ports: CliPorts) {
  return new Command("window")
    .summary("show and set the window in which pending restarts run automatically")
    .description(
      "In the maintenance window, the cluster runs the equivalent of 'guacamole restart --pending-only': once per window, and only while it is healthy and no other operation is running.",
    )
    .addCommand(showCommand(ports), { isDefault: true })
    .addCommand(setCommand(ports))
    .addCommand(removeCommand(ports));
}

function showCommand(ports: CliPorts) {
  return clientCommand("show")
    .summary("show the window, and its next times")
    .description("Shows the maintenance window, its next times, and when a pending restart happens.")
    .addHelpText("after", "\nExample:\n  guacamole maintenance window show")
    .action((options) =>
      requestAndPrint(ports, options, (client) => client.get("/v1/maintenance-window"), renderWindow),
    );
}

function setCommand(ports: CliPorts) {
  return clientCommand("set")
    .summary("set or change the window")
    .description(
      "Sets the maintenance window and prints its next times. Only the given options change. If a window is open at that moment, pending restarts wait for the next one.",
    )
    .option("--schedule <schedule>", "when it opens: a crontab expression, or 'every 6h'")
    .option("--duration <duration>", "how long it stays open: 30m, 2h")
    .option("--time-zone <zone>", "time zone of the schedule, such as Europe/Berlin (initially UTC)")
    .addOption(
      yesOrNoOption("--restart-pending <yes|no>", "whether pending restarts run in it (initially yes)"),
    )
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole maintenance window set --schedule '0 3 * * sun' --duration 2h --time-zone Europe/Berlin\n  guacamole maintenance window set --restart-pending no",
    )
    .action((options) => {
      const { schedule, duration, timeZone, restartPending } = options;
      const body = {
        schedule,
        duration,
        timeZone,
        restartPending: restartPending && restartPending === "yes",
      };
      requireChange(body, "See 'guacamole maintenance window set --help'.");
      return requestAndPrint(
        ports,
        options,
        (client) => client.patch("/v1/maintenance-window", { body }),
        renderWindow,
      );
    });
}

function removeCommand(ports: CliPorts) {
  return clientCommand("remove")
    .summary("remove the window, which turns off automatic restarts")
    .description(
      "Removes the maintenance window. A restart that the window has started ends once the current member is back.",
    )
    .addHelpText("after", "\nExample:\n  guacamole maintenance window remove")
    .action((options) =>
      requestAndPrint(ports, options, (client) => client.delete("/v1/maintenance-window"), renderWindow),
    );
}

function renderWindow({ window, next, restartWindow }: WindowDocument): string {
  if (window === null) return "There is no maintenance window: pending restarts wait for an operator.\n";
  const { schedule, duration, timeZone = DEFAULT_TIME_ZONE } = window;
  const table = renderTable(
    ["opens", "closes", "state"],
    next.map(({ start, end, isOpen }) => [
      formatInZone(start, timeZone),
      formatInZone(end, timeZone),
      isOpen ? "open" : "upcoming",
    ]),
  );
  const restartsText =
    restartWindow?.text ?? "Pending restarts wait for an operator ('--restart-pending yes' changes that).";
  return `${renderLines([`The maintenance window opens at '${schedule}' (${timeZone}), for ${duration}.`, restartsText])}\n${table}`;
}

/** Formats an instant in a time zone, with its weekday: `Sun 2027-01-31 03:00:00 +01:00`. */
function formatInZone(instant: string, timeZone: string): string {
  const day = new Date(instant).toLocaleString("en", { timeZone, weekday: "short" });
  return `${day} ${toLocalTime(Date.parse(instant), timeZone)}`;
}
