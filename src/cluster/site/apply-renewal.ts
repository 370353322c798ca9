/** A site that follows takes data of another major from the linked site: first its head, then the cluster. */
import type { MemberId } from "../../base/ids.ts";
import { type Applied, accept, type ChangeOf, event, refuse } from "../applied.ts";
import { archiveDirectoryOf, directoryCommands } from "../backup/archive-setting.ts";
import { doesNothing } from "../backup/protections.ts";
import type { Command } from "../command.ts";
import { formerSystemsAfter, withArchive } from "../major-upgrade/commit-upgrade.ts";
import { freeDirectoryOf, PGBACKREST_ALONE } from "../major-upgrade/former-archives.ts";
import { withoutNote } from "../member.ts";
import { withData } from "../members/apply-members.ts";
import {
  changedLayers,
  type ParameterChanges,
  type ParameterLayers,
  type ParameterLayersChange,
  type Parameters,
  parametersOf,
} from "../parameters/parameters.ts";
import { type ClusterState, memberById, memberName } from "../state.ts";
import { withoutSource } from "./apply-following.ts";
import type { Following, Renewal } from "./following.ts";
import { otherData, withOwnData } from "./site-major.ts";

/** Nothing is given up yet: until `renew-site` the cluster has its present data, and can be promoted with it. */
export function beginRenewal(
  state: ClusterState,
  command: Command,
  { epoch, renewal }: ChangeOf<"begin-renewal">,
): Applied {
  const { following } = state;
  if (following?.epoch !== epoch || following.ending !== null) return refuse(state, "stale-epoch");
  const other = otherData(state);
  if (other?.systemIdentifier !== renewal.systemIdentifier) return refuse(state, "stale-operation");
  if (other.wayBackUntilMs !== undefined) return refuse(state, "way-back-open");
  const { halt: _halt, ...going } = withoutSource(state, command, following);
  return accept(
    {
      ...state,
      // If this site is promoted meanwhile, the head's copy is data that it has left.
      formerSystems: formerSystemsAfter(state, renewal.systemIdentifier, state.systemIdentifier),
      following: { ...going, renewal },
    },
    event(command, "site.source-set", { hosts: "", isAnew: true }),
  );
}

/** This member has a whole copy. It is the head, and all others copy it. */
export function renewSite(
  state: ClusterState,
  command: Command,
  { epoch, memberId }: ChangeOf<"renew-site">,
): Applied {
  const { following, link } = state;
  if (following?.epoch !== epoch || following.ending !== null || following.renewal === undefined)
    return refuse(state, "stale-epoch");
  if (link == null || memberById(state, memberId)?.kind !== "data") return refuse(state, "member-unsuitable");
  const { renewal } = following;
  const { major: to } = renewal;
  const archived = withArchive(state, archiveOfMajor(state, to));
  const next = renewed(archived, { ...following, headId: memberId }, renewal);
  const data = { systemIdentifier: renewal.systemIdentifier, major: to };
  return accept(
    {
      ...next,
      members: next.members.map((each) => (each.id === memberId ? withData(each, "none") : each)),
      link: withOwnData(link, data),
    },
    event(command, "site.major-changed", { member: memberName(state, memberId), to }),
  );
}

/** The cluster with the other site's data, of which no member has any. The epoch stays: the head's copy was made in it. */
export function renewed(state: ClusterState, following: Following, renewal: Renewal): ClusterState {
  const { systemIdentifier, address, history } = renewal;
  const { replacedHistories: _histories, ...rest } = state;
  const { renewal: _renewal, ...going } = following;
  return {
    ...rest,
    systemIdentifier,
    formerSystems: formerSystemsAfter(state, state.systemIdentifier, systemIdentifier),
    members: state.members.map((member) =>
      withoutNote(member.kind === "data" ? withData(member, "replace") : member),
    ),
    following: { ...going, address, history, timelines: [] },
  };
}

/**
 * WAL of two majors has the same names. A directory gets a new one inside, and pgBackRest keeps them apart. For commands that somebody
 * wrote, and for a library, no other place is known, so they go, from every layer.
 */
export function archiveOfMajor(state: ClusterState, major: number): ParameterLayersChange {
  const layers = state.spec.postgres?.parameters ?? {};
  const { cluster = {}, primary, standby, members = {} } = layers;
  const directory = archiveDirectoryOf(state.spec);
  const { archive_command: archive = "", restore_command: restore = "" } = cluster;
  const isRead = doesNothing(restore) || isPgBackRest(archive) || /pgbackrest/.test(restore);
  const commands =
    directory !== null
      ? directoryCommands(freeDirectoryOf(state, directory, major))
      : isRead
        ? {}
        : { restore_command: null };
  const changeOf = (inLayer: (layer?: Parameters) => ParameterChanges, forAll: ParameterChanges) => ({
    cluster: { ...inLayer(cluster), ...forAll },
    primary: inLayer(primary),
    standby: inLayer(standby),
    members: Object.fromEntries(Object.entries(members).map(([id, layer]) => [id, inLayer(layer)])),
  });
  const change = changeOf(withoutArchivers, commands);
  const ids = state.members.flatMap(({ id, kind }) => (kind === "data" ? [id] : []));
  const left = changedLayers(layers, change, ids);
  if (!ids.some((id) => hasArchiver(layers, id) && !hasArchiver(left, id))) return change;
  // Without a command a primary would keep all its WAL, until its disk is full. The server's own files may have turned the mode on.
  return changeOf(
    (layer = {}) => ({
      ...withoutArchivers(layer),
      ...("archive_mode" in layer ? { archive_mode: null } : {}),
    }),
    { ...commands, archive_mode: "off" },
  );
}

/** As primary. An empty command keeps WAL as a missing one does. */
function hasArchiver(layers: ParameterLayers, id: MemberId): boolean {
  const { archive_command: command, archive_library: library } = parametersOf(layers, id, "primary") ?? {};
  return Boolean(command || library);
}

/** A command that does nothing names no place, and stays. */
function withoutArchivers({
  archive_command: command = "",
  archive_library: library,
}: Parameters = {}): ParameterChanges {
  return {
    ...(doesNothing(command) || isPgBackRest(command) ? {} : { archive_command: null }),
    ...(library ? { archive_library: null } : {}),
  };
}

function isPgBackRest(command: string): boolean {
  return new RegExp(PGBACKREST_ALONE).test(command);
}
