/**
 * Plans what an adoption by release 0.3.0 left undone: moving the settings that only the data directories
 * have into the spec, and disabling the former methods of starting the servers.
 */

import type { MemberId } from "../../base/ids.ts";
import { USED_BY_GUACAMOLE } from "../parameters/parameter-rules.ts";
import { namesOf, type ParameterLayers, type Parameters, parametersOf } from "../parameters/parameters.ts";
import { isMemberSlot } from "../replication/logical-slots.ts";
import type { ExistingSetting } from "./existing-server.ts";
import { planFormerWays } from "./former-ways.ts";
import { serverOn, type Takeover } from "./host.ts";
import { pendingWarning, shownSetting } from "./parameters.ts";
import type { PlannedChange, PlanPart } from "./part.ts";
import { adoptedLayers, type ReadServer, runsWith, textOf } from "./settings.ts";

export interface Completion extends Required<Pick<PlanPart, "changes" | "warnings" | "obstacles">> {
  /** The parameters to add to the spec. */
  readonly parameters: ParameterLayers;
}

/**
 * Checks whether release 0.3.0 may have recorded a wrong value. Instead of the configured value, it wrote
 * what a session on the Unix socket sees: `(disabled)` for an unused `archive_command`, and 0 for the `tcp_`
 * parameters.
 */
function isMisread({ name, value }: ExistingSetting): boolean {
  return name === "archive_command" ? value === "(disabled)" : name.startsWith("tcp_") && value === "0";
}

/** Plans the completion of the adoption. No value that the spec already has is changed. */
export function planCompletion(takeover: Takeover): Completion {
  const { state, primary, others } = takeover;
  const layers = state.spec.postgres?.parameters ?? {};
  const isLeft = ({ name }: ExistingSetting) => layers.cluster?.[name] === undefined;
  const left = (member: ReadServer["member"], server: ReadServer["server"]): ReadServer => ({
    member,
    server: {
      ...server,
      slots: [],
      settings: server.settings.filter((each) => isLeft(each) && !isMisread(each)),
    },
  });
  const standbys = others.flatMap((host) => {
    const server = serverOn(host);
    return server === null ? [] : [left(host.member, server)];
  });
  const adopted = adoptedLayers(left(primary.member, takeover.server), standbys);
  const parameters = belowPresent(adopted, layers);
  const misread = takeover.server.settings.filter((each) => isLeft(each) && isMisread(each));
  const former = planFormerWays(takeover);
  const isGuarded = [primary, ...others].every(({ facts }) => facts.isGuarded);
  return {
    parameters,
    changes: [
      ...intoSpec(null, parameters.cluster),
      ...[primary, ...others].flatMap(({ member }) => intoSpec(member.name, parameters.members?.[member.id])),
      ...standbys.flatMap((standby) => asOnPrimary(standby, parameters, layers)),
      ...(former.changes ?? []).filter(({ member }) => member !== null || !isGuarded),
    ],
    warnings: [
      ...(misread.length === 0
        ? []
        : [
            `The takeover may have lost the values of ${misread.map(({ name }) => name).join(", ")}. Look them up in the former configuration, and set them with 'guacamole config set'.`,
          ]),
      ...limitedSlots(takeover),
      ...[primary, ...others].flatMap((host) =>
        pendingWarning(
          host.member.name,
          serverOn(host)?.pending?.filter(({ name }) => layers.cluster?.[name] === undefined),
        ),
      ),
      ...(former.warnings ?? []),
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
      ...(former.obstacles ?? []),
    ],
  };
}

/**
 * Removes each member-specific value that would override what the spec already sets for that member, for the
 * primary or for the standbys.
 */
function belowPresent(
  { cluster = {}, members = {} }: ParameterLayers,
  present: ParameterLayers,
): ParameterLayers {
  const own = Object.entries(members).flatMap(([id, layer]) => {
    const said = { ...present.primary, ...present.standby, ...present.members?.[id as MemberId] };
    const left = Object.entries(layer).filter(([name]) => said[name] === undefined);
    return left.length === 0 ? [] : [[id, Object.fromEntries(left)] as const];
  });
  return { cluster, members: Object.fromEntries(own) };
}

/**
 * Warns that release 0.3.0 silently applied guacamole's default `max_slot_wal_keep_size` to slots that had no
 * limit before.
 */
function limitedSlots({ server, state }: Takeover): readonly string[] {
  const name = "max_slot_wal_keep_size";
  const isSaid =
    namesOf(state.spec.postgres?.parameters ?? {}).includes(name) ||
    server.settings.some((each) => each.name === name);
  return isSaid || server.slots.every((slot) => isMemberSlot(slot.name))
    ? []
    : [
        `Since the takeover PostgreSQL invalidates a replication slot that is 4 GB behind. To have no limit, as before: 'guacamole config set ${name}=-1'.`,
      ];
}

function intoSpec(member: string | null, parameters: Parameters = {}): readonly PlannedChange[] {
  return Object.entries(parameters).map(([name, value]) => ({
    member,
    subject: name,
    before: "in the data directory",
    after: `in the spec: ${shownSetting(name, value)}`,
    why:
      name === USED_BY_GUACAMOLE
        ? "it was never used; guacamole runs it when a member needs WAL from the archive"
        : "the value stays; 'guacamole config set' changes it, and changes with ALTER SYSTEM are reverted",
  }));
}

/**
 * Lists the values that change on a standby when the primary's settings move into the spec. They can differ
 * because `ALTER SYSTEM` on the primary does not reach a standby.
 */
function asOnPrimary(
  { member, server }: ReadServer,
  { cluster, members }: ParameterLayers,
  present: ParameterLayers,
): readonly PlannedChange[] {
  return Object.entries(cluster ?? {}).flatMap(([name, value]) => {
    const isOwn =
      (members?.[member.id]?.[name] ?? parametersOf(present, member.id, "standby")?.[name]) !== undefined;
    if (isOwn || name === USED_BY_GUACAMOLE || runsWith(server, name, value)) return [];
    const running = server.parameters?.find((each) => each.name === name);
    const before = shownSetting(name, running === undefined ? "" : textOf(running)) || "(none)";
    return [
      {
        member: member.name,
        subject: name,
        before,
        after: shownSetting(name, value),
        why: "as on the primary",
      },
    ];
  });
}
