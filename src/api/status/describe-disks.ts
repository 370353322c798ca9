/** Warnings about disks that are full, or nearly so: one for each file system of each member. */
import { renderBytes } from "../../base/byte-size.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import {
  type DiskRole,
  isCriticallyLow,
  isFull,
  type LowDisk,
  type SpaceCategory,
  type SpaceUsage,
} from "../../cluster/status/disk-space.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "./warning.ts";

const CONTENT_LABELS: Readonly<Record<DiskRole, string>> = {
  data: "PostgreSQL's data",
  wal: "WAL",
  tablespace: "a tablespace",
  state: "guacamole's own files",
  member: "guacamole's own files",
  backups: "backups",
};

/** What happens when a disk is full, for each kind of content that it holds. */
const FULL_DISK_EFFECTS: Readonly<Record<DiskRole, string>> = {
  data: "PostgreSQL cannot write there",
  wal: "PostgreSQL cannot write there",
  tablespace: "PostgreSQL cannot write there",
  state: "guacamole cannot change PostgreSQL's configuration there",
  member:
    "guacamole stops on that host once its reserved space is used up, and a failover needs a majority of the members",
  backups: "backups fail",
};

const CONSUMER_LABELS: Readonly<Record<SpaceCategory, string>> = {
  tables: "tables and indexes",
  temporary: "temporary files of queries",
  wal: "WAL",
  logs: "logs",
  kept: "data kept from clones, rewinds and restores",
  backups: "backups",
  own: "files in guacamole's directories",
  other: "other files",
};

const CONSUMERS_LISTED_MAX = 4;
/** The share of a disk's used space below which a consumer is not mentioned. */
const LISTED_SHARE_MIN = 1 / 50;

export function describeDisks(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap(({ id, name }) => {
    const status = statusOf(snapshot, id);
    const isOutdated = isUnreachable(snapshot, id);
    return (
      status?.lowDisks?.map((disk) => ({
        code: codeOf(snapshot, name, disk),
        ...describeDisk(name, status, disk, isOutdated),
      })) ?? []
    );
  });
}

function codeOf({ state }: ClusterSnapshot, name: string, disk: LowDisk): Warning["code"] {
  const isOpen = (state.openWarnings ?? []).some(
    ({ code, member, about }) => code === "disk-full" && member === name && about === disk.path,
  );
  return isFull(disk) || isCriticallyLow(disk, isOpen) ? "disk-full" : "disk-low";
}

/**
 * Returns the unreachable members whose last status showed that the disk with guacamole's own files was full,
 * or almost full.
 */
export function unreachableMembersWithFullDisk(snapshot: ClusterSnapshot): readonly string[] {
  return snapshot.state.members
    .filter(({ id }) => isUnreachable(snapshot, id))
    .filter(({ id }) => statusOf(snapshot, id)?.lowDisks?.some(isMemberDiskExhausted))
    .map(({ name }) => name);
}

/** Checks whether the member reports a full disk that PostgreSQL needs in order to start. */
export function lacksSpaceToStart({ lowDisks = [] }: MemberStatus): boolean {
  const isNeeded = (place: DiskRole) => place !== "member" && place !== "backups";
  return lowDisks.some((disk) => isFull(disk) && disk.places.some(isNeeded));
}

/**
 * Checks whether this is the disk of the member's own files, and it is full. A few free megabytes count as
 * full, because the next writes use them up.
 */
function isMemberDiskExhausted(disk: LowDisk): boolean {
  return disk.places.includes("member") && (isFull(disk) || disk.freeBytes < 8 * 2 ** 20);
}

function describeDisk(
  name: string,
  status: MemberStatus,
  disk: LowDisk,
  isOutdated: boolean,
): Omit<Warning, "code"> {
  const { path, places, lacks, freeBytes, usedBytes, freeInodes, totalInodes } = disk;
  const state = `${isOutdated ? "was" : "is"} ${isFull(disk) ? "full" : "nearly full"}${isOutdated ? " at its last report" : ""}`;
  const freeText =
    lacks === "bytes"
      ? `${renderBytes(freeBytes)} of ${renderBytes(freeBytes + usedBytes)} free`
      : `${freeInodes} of ${totalInodes} inodes free`;
  const consumers = largestConsumersOf(disk);
  const consumerTexts = consumers.map(
    ({ by, amount }) => `${CONSUMER_LABELS[by] ?? by} ${lacks === "bytes" ? renderBytes(amount) : amount}`,
  );
  const sentences = [
    `The disk of ${name} with ${joinDiskRoleTexts(places, CONTENT_LABELS, ", ")} (${path}) ${state}: ${freeText}.`,
    ...(consumerTexts.length === 0 ? [] : [`Used by: ${consumerTexts.join(", ")}.`]),
    `${isFull(disk) ? "Until it has room" : "When it is full"}, ${joinDiskRoleTexts(places, FULL_DISK_EFFECTS, "; ")}.`,
  ];
  const remedies = consumers.flatMap((each) => remedyFor(each, disk, status) ?? []);
  return {
    member: name,
    about: path,
    text: sentences.join(" "),
    hint: ["Enlarge the disk, or free space on it.", ...remedies].join(" "),
  };
}

/**
 * Joins the distinct texts for a disk's kinds of content. Unknown kinds, which a newer release may report,
 * are skipped.
 */
function joinDiskRoleTexts(
  places: readonly DiskRole[],
  texts: typeof CONTENT_LABELS,
  separator: string,
): string {
  return [...new Set(places.flatMap((place) => texts[place] ?? []))].join(separator);
}

function largestConsumersOf({ takers = [] }: LowDisk): readonly SpaceUsage[] {
  const total = takers.reduce((sum, { amount }) => sum + amount, 0);
  return takers.filter(({ amount }) => amount >= LISTED_SHARE_MIN * total).slice(0, CONSUMERS_LISTED_MAX);
}

function remedyFor({ by, path }: SpaceUsage, disk: LowDisk, status: MemberStatus): string | null {
  switch (by) {
    case "wal":
      return `Never delete files in pg_wal: ${whyWalIsRetained(status)}.`;
    case "temporary":
      return "temp_file_limit limits temporary files.";
    case "logs":
      return `The largest log is ${path}.`;
    case "kept":
      return `Most of the kept data is in ${path}: see docs/reference/systemd-and-containers.md before you remove any.`;
    case "backups":
      return `Old backups in ${path} are removed only by a retention policy: 'guacamole backup expire --dry-run' shows why they are kept.`;
    case "own":
      return `In ${path}, remove only files that are not guacamole's own.`;
    case "other":
      return `'du -x${disk.lacks === "inodes" ? " --inodes" : ""}' finds the other files.`;
    default:
      return null;
  }
}

function whyWalIsRetained({ archiveFailure, idleSlots = [], slots, keptWal }: MemberStatus): string {
  const [slot] = [...idleSlots, ...(slots?.slots ?? [])]
    .filter(({ keptBytes }) => keptBytes >= LISTED_SLOT_BYTES_MIN)
    .sort((one, other) => other.keptBytes - one.keptBytes);
  const reasons = [
    ...(archiveFailure === undefined ? [] : ["WAL is kept until the archive accepts it again"]),
    ...(slot === undefined ? [] : [`the replication slot ${slot.name} keeps ${renderBytes(slot.keptBytes)}`]),
    ...(keptWal?.raisedBytes === undefined
      ? []
      : [
          `guacamole has raised wal_keep_size to ${renderBytes(keptWal.raisedBytes)} for members that are behind, and gives that room back before the disk is full`,
        ]),
  ];
  return reasons.length > 0
    ? reasons.join(", and ")
    : "max_wal_size, wal_keep_size and replication slots ('guacamole slot list') determine how much is kept";
}

/**
 * A slot that retains less WAL than this is not mentioned, because even an active slot is always a little
 * behind.
 */
const LISTED_SLOT_BYTES_MIN = 16 * 2 ** 20;
