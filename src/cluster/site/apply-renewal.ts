/**
 * Applies the commands with which a standby cluster follows a major upgrade of the linked site (a `renewal`).
 * First the standby leader clones the data of the new major version, and then the entire cluster switches to
 * that copy.
 */
import type { MemberId } from "../../base/ids.ts";
import { type ApplyResult, accept, type ChangeOf, event, refuse } from "../applied.ts";
import { archiveDirectoryOf, directoryArchiveCommands } from "../backup/archive-setting.ts";
import { isNoOpCommand } from "../backup/protections.ts";
import type { Command } from "../command.ts";
import { updatedFormerSystemIds, withArchiveSettings } from "../major-upgrade/commit-upgrade.ts";
import { isOnlyPgBackRest, unusedArchiveDirectoryOf } from "../major-upgrade/former-archives.ts";
import { withoutRecordedData } from "../member.ts";
import { withDataState } from "../members/apply-members.ts";
import {
  changedLayers,
  type ParameterChanges,
  type ParameterLayers,
  type ParameterLayersChange,
  type Parameters,
  parametersOf,
} from "../parameters/parameters.ts";
import { type ClusterState, memberById, memberName } from "../state.ts";
import { inNextEpochWithoutSource } from "./apply-following.ts";
import { differingSiteDataOf, withReplacedData } from "./site-major.ts";
import type { MajorReclone, StandbyClusterState } from "./standby-cluster.ts";

/**
 * Lets the standby leader start cloning the linked site's upgraded data. No data is discarded yet: until the
 * command `renew-site` the cluster has its present data, and can be promoted with it.
 */
export function beginMajorReclone(
  state: ClusterState,
  command: Command,
  { epoch, renewal }: ChangeOf<"begin-renewal">,
): ApplyResult {
  const { following } = state;
  if (following?.epoch !== epoch || following.ending !== null) return refuse(state, "stale-epoch");
  const otherSiteData = differingSiteDataOf(state);
  if (otherSiteData?.systemIdentifier !== renewal.systemIdentifier) return refuse(state, "stale-operation");
  if (otherSiteData.wayBackUntilMs !== undefined) return refuse(state, "way-back-open");
  const { halt: _halt, ...withoutHalt } = inNextEpochWithoutSource(state, command, following);
  return accept(
    {
      ...state,
      // The new system identifier is listed as a former one. If this site is promoted meanwhile, the standby
      // leader's copy is then recognized as data that the cluster has abandoned.
      formerSystems: updatedFormerSystemIds(state, renewal.systemIdentifier, state.systemIdentifier),
      following: { ...withoutHalt, renewal },
    },
    event(command, "site.source-set", { hosts: "", isAnew: true }),
  );
}

/**
 * Switches the cluster to the new data, of which this member has a complete copy. The member becomes the
 * standby leader, and all other members clone it.
 */
export function completeMajorReclone(
  state: ClusterState,
  command: Command,
  { epoch, memberId }: ChangeOf<"renew-site">,
): ApplyResult {
  const { following, link } = state;
  if (following?.epoch !== epoch || following.ending !== null || following.renewal === undefined)
    return refuse(state, "stale-epoch");
  if (link == null || memberById(state, memberId)?.kind !== "data") return refuse(state, "member-unsuitable");
  const { renewal } = following;
  const { major: to } = renewal;
  const withNewArchive = withArchiveSettings(state, archiveChangesForMajor(state, to));
  const next = withReclonedData(withNewArchive, { ...following, headId: memberId }, renewal);
  const data = { systemIdentifier: renewal.systemIdentifier, major: to };
  return accept(
    {
      ...next,
      members: next.members.map((each) => (each.id === memberId ? withDataState(each, "none") : each)),
      link: withReplacedData(link, data),
    },
    event(command, "site.major-changed", { member: memberName(state, memberId), to }),
  );
}

/**
 * Returns the state in which the cluster has the other site's system identifier, and every member's data is
 * to be replaced. The epoch does not change, because the standby leader's copy was made in it.
 */
export function withReclonedData(
  state: ClusterState,
  following: StandbyClusterState,
  renewal: MajorReclone,
): ClusterState {
  const { systemIdentifier, address, history } = renewal;
  const { replacedHistories: _histories, ...rest } = state;
  const { renewal: _renewal, ...withoutRenewal } = following;
  return {
    ...rest,
    systemIdentifier,
    formerSystems: updatedFormerSystemIds(state, state.systemIdentifier, systemIdentifier),
    members: state.members.map((member) =>
      withoutRecordedData(member.kind === "data" ? withDataState(member, "replace") : member),
    ),
    following: { ...withoutRenewal, address, history, timelines: [] },
  };
}

/**
 * Returns the parameter changes that keep the new major version's WAL apart from the old in the archive,
 * where both would have the same file names. An archive directory gets a new subdirectory, and pgBackRest
 * separates the versions by itself. For a user's own command and for an `archive_library` no other location
 * is known, so they are removed from every layer.
 */
export function archiveChangesForMajor(state: ClusterState, major: number): ParameterLayersChange {
  const layers = state.spec.postgres?.parameters ?? {};
  const { cluster = {}, primary, standby, members = {} } = layers;
  const directory = archiveDirectoryOf(state.spec);
  const { archive_command: archive = "", restore_command: restore = "" } = cluster;
  const canKeepRestoreCommand =
    isNoOpCommand(restore) || isOnlyPgBackRest(archive) || /pgbackrest/.test(restore);
  const commands =
    directory !== null
      ? directoryArchiveCommands(unusedArchiveDirectoryOf(state, directory, major))
      : canKeepRestoreCommand
        ? {}
        : { restore_command: null };
  const changeOf = (
    changesInLayer: (layer?: Parameters) => ParameterChanges,
    clusterChanges: ParameterChanges,
  ) => ({
    cluster: { ...changesInLayer(cluster), ...clusterChanges },
    primary: changesInLayer(primary),
    standby: changesInLayer(standby),
    members: Object.fromEntries(Object.entries(members).map(([id, layer]) => [id, changesInLayer(layer)])),
  });
  const change = changeOf(withoutArchivers, commands);
  const ids = state.members.flatMap(({ id, kind }) => (kind === "data" ? [id] : []));
  const remainingLayers = changedLayers(layers, change, ids);
  if (!ids.some((id) => hasArchiver(layers, id) && !hasArchiver(remainingLayers, id))) return change;
  // Archiving is turned off, because without a command a primary would keep all its WAL until its disk is
  // full. An explicit `off` is needed because the server's own configuration files may have turned
  // `archive_mode` on.
  return changeOf(
    (layer = {}) => ({
      ...withoutArchivers(layer),
      ...("archive_mode" in layer ? { archive_mode: null } : {}),
    }),
    { ...commands, archive_mode: "off" },
  );
}

/**
 * Checks whether the member would have an archive command or library as a primary. An empty command retains
 * WAL just as a missing one does.
 */
function hasArchiver(layers: ParameterLayers, id: MemberId): boolean {
  const { archive_command: command, archive_library: library } = parametersOf(layers, id, "primary") ?? {};
  return Boolean(command || library);
}

/**
 * Returns the changes that remove a layer's `archive_command` and `archive_library`. A pgBackRest command
 * stays, and so does a command that does nothing, because it names no location.
 */
function withoutArchivers({
  archive_command: command = "",
  archive_library: library,
}: Parameters = {}): ParameterChanges {
  return {
    ...(isNoOpCommand(command) || isOnlyPgBackRest(command) ? {} : { archive_command: null }),
    ...(library ? { archive_library: null } : {}),
  };
}
