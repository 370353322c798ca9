/** A PostgreSQL that ran before guacamole came: what it says of itself, and whether the cluster can take it over as it is. */

import type { ExistingData } from "./existing-data.ts";
import { ownerOf } from "./parameter-rules.ts";
import { dropSlotsSql, slotAddCommand } from "./slot-advice.ts";

export interface ExistingServer {
  readonly version: string;
  /** It follows another server. */
  readonly isStandby: boolean;
  /** A role `postgres` exists, is a superuser and may log in. */
  readonly hasSuperuser: boolean;
  readonly configFile: string;
  readonly hba: string;
  readonly ident: string;
  /** What its files and its command line set, with units. */
  readonly settings: readonly ExistingSetting[];
  readonly databases: readonly { readonly name: string; readonly bytes: number }[];
  /** Each with its directory. */
  readonly tablespaces: readonly string[];
  readonly slots: readonly ExistingSlot[];
  /** What streams from it. */
  readonly standbys: readonly ExistingStandby[];
  /** Of all databases, without those of PostgreSQL itself. */
  readonly extensions: readonly string[];
  /** The archive refuses this WAL file. Null: it takes all, or there is none. */
  readonly refusedWal: string | null;
  /** The systemd service that started it. Null: none, or that is not known. */
  readonly service: string | null;
  /** As in `ExistingData`. */
  readonly manager: string | null;
}

export interface ExistingSlot {
  readonly name: string;
  readonly isLogical: boolean;
  /** The standby with this name, or at this address, uses it. Null: nobody does. */
  readonly usedBy: string | null;
}

export interface ExistingStandby {
  readonly name: string;
  /** Null: it is on the same host, over the Unix socket. */
  readonly address: string | null;
  readonly state: string;
}

/** Another member, and what is in its data directory. */
export interface OtherHost {
  readonly member: string;
  /** Of its PostgreSQL, for other members. */
  readonly address: string;
  /** Null: its data directory is empty. Undefined: it holds something that is no PostgreSQL of this major, or is not known. */
  readonly data: ExistingData | null | undefined;
}

export interface ExistingSetting {
  readonly name: string;
  readonly value: string;
  readonly source: "file" | "command-line" | "alter-system";
}

/** What becomes of the server when the cluster takes it over. */
export interface TakeoverPlan {
  /** What becomes of the other members, a sentence each. */
  readonly others: readonly string[];
  readonly kept: readonly ExistingSetting[];
  /** Settings that guacamole makes itself, each with who says it from then on. */
  readonly replaced: readonly (ExistingSetting & { readonly by: string })[];
  /** What has to be done by hand, before or afterwards. */
  readonly toDo: readonly string[];
  /** Why it cannot be taken over as it is. Empty: it can. */
  readonly obstacles: readonly string[];
}

/** Settings that say where the old files are: they mean nothing to a server that has files of its own. */
const OF_THE_OLD_FILES: ReadonlySet<string> = new Set(["external_pid_file", "stats_temp_directory"]);

/**
 * What a takeover keeps, what it changes, and what is in its way.
 *
 * @param systemIdentifier of the server's data.
 */
export function planTakeover(
  server: ExistingServer,
  others: readonly OtherHost[] = [],
  systemIdentifier: string | null = null,
): TakeoverPlan {
  const settings = server.settings.filter(({ name }) => !OF_THE_OLD_FILES.has(name));
  const isSame = ({ data }: OtherHost) => data != null && data.systemIdentifier === systemIdentifier;
  return {
    kept: settings.filter(({ name }) => ownerOf(name) === null),
    replaced: settings.flatMap((setting) => {
      const by = ownerOf(setting.name);
      return by === null ? [] : [{ ...setting, by }];
    }),
    others: others.flatMap((host) => {
      if (host.data === null) return [`${host.member} gets a copy`];
      return isSame(host) ? [`${host.member}: its standby is taken over as it is, and restarted once`] : [];
    }),
    toDo: toDoFor(server, others),
    obstacles: [...obstaclesOf(server), ...others.flatMap((host) => obstacleOn(host, isSame(host)))],
  };
}

function toDoFor(
  { service, slots, standbys }: ExistingServer,
  others: readonly OtherHost[],
): readonly string[] {
  const isOfMember = (address: string | null) =>
    others.some((host) => host.data !== null && hostOf(host.address) === address);
  const left = standbys.filter(({ address }) => !isOfMember(address)).map(({ name }) => name);
  const physical = slots.filter(({ isLogical }) => !isLogical);
  const ofMembers = physical.filter((slot) => isOfMemberStandby(slot, standbys, others));
  const logical = slots.filter(({ isLogical }) => isLogical);
  const names = (those: readonly ExistingSlot[]) => those.map(({ name }) => name).join(", ");
  return [
    ...(service === null ? [] : [`Before a reboot, disable the old service: systemctl disable ${service}`]),
    ...(left.length === 0
      ? []
      : [
          `On no member's host: ${left.join(", ")}. They go on as long as the rules for connections and the port let them; after a failover they follow nobody`,
        ]),
    ...(ofMembers.length === 0
      ? []
      : [
          `The members' standbys need their replication slots no more, and those keep WAL. Afterwards: ${dropSlotsSql(ofMembers.map(({ name }) => name))}`,
        ]),
    ...physical
      .filter((slot) => !ofMembers.includes(slot))
      .map(
        (slot) =>
          `The replication slot ${slot.name} stays behind at a failover, and keeps WAL. If a backup tool or the like needs it, afterwards: '${slotAddCommand(slot)}'. If nothing does: ${dropSlotsSql([slot.name])}`,
      ),
    ...(logical.length === 0
      ? []
      : [
          `Logical replication slots survive a failover only with failover = true, on PostgreSQL 17.10, 18.4 and newer: ${names(logical)}. Afterwards 'guacamole slot list' shows which do`,
        ]),
  ];
}

/** Only if that is certain: names of connections may be shared, and a backup tool may stream on a standby's host. */
function isOfMemberStandby(
  { usedBy }: ExistingSlot,
  standbys: readonly ExistingStandby[],
  others: readonly OtherHost[],
): boolean {
  const users = standbys.filter(({ name }) => name === usedBy);
  const isOnlyMembers = ({ address }: ExistingStandby) =>
    standbys.filter((each) => each.address === address).length <=
    others.filter((host) => host.data?.serves === "standby" && hostOf(host.address) === address).length;
  return users.length > 0 && users.every(isOnlyMembers);
}

function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(":")).replace(/^\[(.*)\]$/, "$1");
}

function obstacleOn({ member, data }: OtherHost, isSame: boolean): readonly string[] {
  if (data === null) return [];
  if (data === undefined || !isSame)
    return [`The data directory of ${member} holds something else, which is never replaced: rename it.`];
  if (data.serves === "primary")
    return [`The PostgreSQL on ${member} is a primary, too: stop it, and rename its data directory.`];
  return data.manager === null ? [] : [stillManaged(member, data.manager)];
}

function stillManaged(where: string, manager: string): string {
  const how = manager.startsWith("patroni") ? "'patronictl pause --wait', then " : "";
  return `${manager} still manages the PostgreSQL on ${where === "" ? "this host" : where}, and would work against guacamole: ${how}stop and disable its service.`;
}

function obstaclesOf({ isStandby, hasSuperuser, settings, manager }: ExistingServer): readonly string[] {
  const walLevel = settings.find(({ name }) => name === "wal_level")?.value;
  return [
    ...(isStandby ? ["It is a standby. Take over its primary instead."] : []),
    ...(manager === null ? [] : [stillManaged("", manager)]),
    ...(hasSuperuser
      ? []
      : ["It has no superuser 'postgres' that can log in. Create it: CREATE ROLE postgres SUPERUSER LOGIN"]),
    ...(walLevel === "minimal"
      ? ["Its wal_level is minimal, which no standby can follow. Set it to replica, and restart it once."]
      : []),
  ];
}
