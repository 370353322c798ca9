/**
 * Plans what an adoption by release 0.3.0 left undone: moving the settings that only the data directories
 * have into the spec, and disabling the former methods of starting the servers.
 */

import type { MemberId } from "../../base/ids.ts";
import { RESTORE_COMMAND_PARAMETER } from "../parameters/parameter-rules.ts";
import { namesOf, type ParameterLayers, type Parameters, parametersOf } from "../parameters/parameters.ts";
import { isMemberSlot } from "../replication/logical-slots.ts";
import type { ExistingSetting } from "./existing-server.ts";
import { type AdoptionInput, serverOn } from "./host.ts";
import { displayedSetting, pendingValuesWarning } from "./parameters.ts";
import type { PlannedChange, PlanPart } from "./part.ts";
import { planFormerStarts } from "./plan-former-starts.ts";
import { adoptedLayers, configTextOf, type MemberServer, runsWith } from "./settings.ts";

export interface CompletionPlan extends Required<Pick<PlanPart, "changes" | "warnings" | "obstacles">> {
  /** The parameters to add to the spec. */
  readonly parameters: ParameterLayers;
}

/**
 * Checks whether release 0.3.0 may have recorded a wrong value. Instead of the configured value, it wrote
 * what a session on the Unix socket sees: `(disabled)` for an unused `archive_command`, and 0 for the `tcp_`
 * parameters.
 */
function mayBeMisrecorded({ name, value }: ExistingSetting): boolean {
  return name === "archive_command" ? value === "(disabled)" : name.startsWith("tcp_") && value === "0";
}

/** Plans the completion of the adoption. No value that the spec already has is changed. */
export function planCompletion(adoption: AdoptionInput): CompletionPlan {
  const { state, primary, others } = adoption;
  const layers = state.spec.postgres?.parameters ?? {};
  const isMissingFromSpec = ({ name }: ExistingSetting) => layers.cluster?.[name] === undefined;
  const withMissingSettings = (
    member: MemberServer["member"],
    server: MemberServer["server"],
  ): MemberServer => ({
    member,
    server: {
      ...server,
      slots: [],
      settings: server.settings.filter((each) => isMissingFromSpec(each) && !mayBeMisrecorded(each)),
    },
  });
  const standbys = others.flatMap((host) => {
    const server = serverOn(host);
    return server === null ? [] : [withMissingSettings(host.member, server)];
  });
  const adoptedParameters = adoptedLayers(withMissingSettings(primary.member, adoption.server), standbys);
  const parameters = withoutSpecOverrides(adoptedParameters, layers);
  const misreadSettings = adoption.server.settings.filter(
    (each) => isMissingFromSpec(each) && mayBeMisrecorded(each),
  );
  const formerStartsPlan = planFormerStarts(adoption);
  const isGuarded = [primary, ...others].every(({ facts }) => facts.isGuarded);
  return {
    parameters,
    changes: [
      ...describeMovesIntoSpec(null, parameters.cluster),
      ...[primary, ...others].flatMap(({ member }) =>
        describeMovesIntoSpec(member.name, parameters.members?.[member.id]),
      ),
      ...standbys.flatMap((standby) => standbyChanges(standby, parameters, layers)),
      ...(formerStartsPlan.changes ?? []).filter(({ member }) => member !== null || !isGuarded),
    ],
    warnings: [
      ...(misreadSettings.length === 0
        ? []
        : [
            `The takeover may have lost the values of ${misreadSettings.map(({ name }) => name).join(", ")}. Look them up in the former configuration, and set them with 'guacamole config set'.`,
          ]),
      ...slotLimitWarnings(adoption),
      ...[primary, ...others].flatMap((host) =>
        pendingValuesWarning(
          host.member.name,
          serverOn(host)?.pending?.filter(({ name }) => layers.cluster?.[name] === undefined),
        ),
      ),
      ...(formerStartsPlan.warnings ?? []),
      ...(isGuarded || [primary, ...others].some(({ facts }) => facts.former.configurations.length > 0)
        ? []
        : [
            "No former configuration is in /etc/postgresql. If the server had one elsewhere outside its data directory, rename that file: it still starts a server.",
          ]),
    ],
    obstacles: [
      ...others.flatMap(({ member, facts: { server } }) =>
        server.ok ? [] : [`The settings of ${member.name} cannot be read: ${server.error}.`],
      ),
      ...(formerStartsPlan.obstacles ?? []),
    ],
  };
}

/**
 * Removes each member-specific value that would override what the spec already sets for that member, for the
 * primary or for the standbys.
 */
function withoutSpecOverrides(
  { cluster = {}, members = {} }: ParameterLayers,
  specLayers: ParameterLayers,
): ParameterLayers {
  const memberLayers = Object.entries(members).flatMap(([id, layer]) => {
    const specValues = {
      ...specLayers.primary,
      ...specLayers.standby,
      ...specLayers.members?.[id as MemberId],
    };
    const newEntries = Object.entries(layer).filter(([name]) => specValues[name] === undefined);
    return newEntries.length === 0 ? [] : [[id, Object.fromEntries(newEntries)] as const];
  });
  return { cluster, members: Object.fromEntries(memberLayers) };
}

/**
 * Warns that release 0.3.0 silently applied guacamole's default `max_slot_wal_keep_size` to slots that had no
 * limit before.
 */
function slotLimitWarnings({ server, state }: AdoptionInput): readonly string[] {
  const name = "max_slot_wal_keep_size";
  const isConfigured =
    namesOf(state.spec.postgres?.parameters ?? {}).includes(name) ||
    server.settings.some((each) => each.name === name);
  return isConfigured || server.slots.every((slot) => isMemberSlot(slot.name))
    ? []
    : [
        `Since the takeover PostgreSQL invalidates a replication slot that is 4 GB behind. To have no limit, as before: 'guacamole config set ${name}=-1'.`,
      ];
}

function describeMovesIntoSpec(member: string | null, parameters: Parameters = {}): readonly PlannedChange[] {
  return Object.entries(parameters).map(([name, value]) => ({
    member,
    subject: name,
    before: "in the data directory",
    after: `in the spec: ${displayedSetting(name, value)}`,
    why:
      name === RESTORE_COMMAND_PARAMETER
        ? "it was never used; guacamole runs it when a member needs WAL from the archive"
        : "the value stays; 'guacamole config set' changes it, and changes with ALTER SYSTEM are reverted",
  }));
}

/**
 * Lists the values that change on a standby when the primary's settings move into the spec. They can differ
 * because `ALTER SYSTEM` on the primary does not reach a standby.
 */
function standbyChanges(
  { member, server }: MemberServer,
  { cluster, members }: ParameterLayers,
  specLayers: ParameterLayers,
): readonly PlannedChange[] {
  return Object.entries(cluster ?? {}).flatMap(([name, value]) => {
    const hasOwnValue =
      (members?.[member.id]?.[name] ?? parametersOf(specLayers, member.id, "standby")?.[name]) !== undefined;
    if (hasOwnValue || name === RESTORE_COMMAND_PARAMETER || runsWith(server, name, value)) return [];
    const runningParameter = server.parameters?.find((each) => each.name === name);
    const before =
      displayedSetting(name, runningParameter === undefined ? "" : configTextOf(runningParameter)) ||
      "(none)";
    return [
      {
        member: member.name,
        subject: name,
        before,
        after: displayedSetting(name, value),
        why: "as on the primary",
      },
    ];
  });
}
