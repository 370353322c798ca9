import { type MemberId, parseMemberId } from "../../base/ids.ts";
import type { ManagedSettings } from "../managed-settings.ts";
import {
  accessLines,
  clusterId,
  duration,
  flag,
  listOf,
  nullable,
  object,
  optional,
  parameters,
  type Reader,
  slot,
  text,
  texts,
  timelineId,
  upstream,
  wholeNumber,
} from "./fields.ts";

/**
 * Reads the PostgreSQL settings that guacamole manages. The values are checked, because they become lines of
 * PostgreSQL's configuration files.
 */
export const managedSettings: Reader<ManagedSettings> = object({
  memberName: text,
  clusterId,
  listenAddresses: text,
  port: wholeNumber,
  socketDirectory: text,
  upstream: nullable(upstream),
  synchronousStandbyNames: nullable(object({ k: wholeNumber, names: texts })),
  parameters: optional(parameters),
  toleratesAlterSystem: flag,
  memberIds: optional(listOf(memberId)),
  asksPassword: flag,
  admitsPoolers: flag,
  admitsLink: flag,
  holdsWorkers: flag,
  holdsCancels: flag,
  isClosed: flag,
  keptTimeline: optional(timelineId),
  access: optional(accessLines),
  late: optional(
    object({
      ms: duration,
      restoreCommand: optional(text),
      untilMs: optional(duration),
      ahead: optional(object({ restoreCommand: text, passesXid: optional(wholeNumber) })),
    }),
  ),
  logical: optional(object({ slotName: nullable(slot), awaitedSlots: listOf(slot) })),
});

function memberId(value: unknown, name: string): MemberId {
  const id = parseMemberId(text(value, name));
  if (!id.ok) throw new Error(`${name}: ${id.error}`);
  return id.value;
}
