/** Runs the hook `on-event` for a notification. */

import { type Receiver, receiverId } from "../../agent/monitoring/receiver.ts";
import type { EventHookConfig } from "../../config/notify-config.ts";
import { runAsUser } from "../../system/system-user.ts";

/** How much of the hook's output or error is reported. */
const DETAIL_CHARACTERS_MAX = 300;

/**
 * Returns the user as which a member that runs as root runs the hook. A witness has no PostgreSQL user, and
 * uses `nobody`.
 */
export function hookUserOf(postgres: { readonly user: string } | null): string {
  return postgres?.user ?? "nobody";
}

/**
 * Returns the receiver that runs the hook. The notification's texts are passed in the environment, which the
 * process list does not show.
 */
export function eventHook({ program, timeoutMs }: EventHookConfig, user: string, member: string): Receiver {
  return {
    id: receiverId("on-event", program),
    kind: "on-event",
    async send(notification, stopSignal) {
      const { id, name, severity, cluster, text } = notification;
      const command = [program, "on_event", severity, cluster, name];
      const environment = {
        GUACAMOLE_HOOK: "on_event",
        GUACAMOLE_MEMBER: member,
        GUACAMOLE_EVENT_ID: id,
        GUACAMOLE_EVENT_TEXT: text,
        GUACAMOLE_EVENT_JSON: JSON.stringify(notification),
      };
      const result = await runAsUser(user, {
        command,
        environment,
        signal: stopSignal,
        deadlineMs: timeoutMs,
      });
      const output = result.ok ? result.value || "exit code 0" : result.error;
      return {
        isOk: result.ok,
        detail: output
          .replace(/\p{Cc}+/gu, " ")
          .slice(0, DETAIL_CHARACTERS_MAX)
          .toWellFormed(),
      };
    },
  };
}
