/**
 * Answers the host call `SURVEY_HOST`. It pings every other member, because an open connection may outlive
 * its host by seconds.
 */

import type { DiskSpaceWatch } from "../../agent/status/disk-space-watch.ts";
import type { ThisMember } from "../../agent/this-member.ts";
import { isFull } from "../../cluster/status/disk-space.ts";
import type { HostSurvey, SurveyedDisk } from "../../cluster/status/host-survey.ts";
import { ALIVE_METHOD } from "../../peer/disk-mismatch.ts";

export interface SurveyedHost extends ThisMember {
  readonly roomWatch: Pick<DiskSpaceWatch, "disks" | "status">;
}

/** Reports this host's disks, and the members that answer a ping. It takes at most `pingMs`. */
export async function surveyHost(
  { selfId, consensus, roomWatch }: SurveyedHost,
  pingMs: number,
): Promise<HostSurvey> {
  const otherIds = consensus.state.members.map(({ id }) => id).filter((id) => id !== selfId);
  const answers = await Promise.all(
    otherIds.map((id) =>
      consensus.call(id, ALIVE_METHOD, null, pingMs).then(
        () => true,
        () => false,
      ),
    ),
  );
  return { disks: disksOf(roomWatch), heardIds: otherIds.filter((_, index) => answers[index]) };
}

/**
 * Describes the disks. Whether a disk is low or full (`room`) is taken from the same status as the disk
 * warnings, so that the two agree.
 */
function disksOf({ disks, status }: SurveyedHost["roomWatch"]): readonly SurveyedDisk[] {
  return disks.map(({ path, places, freeBytes, usedBytes }) => {
    const lowDisk = status.lowDisks?.find((each) => each.path === path);
    const room = lowDisk === undefined ? "enough" : isFull(lowDisk) ? "full" : "low";
    return { path, places, freeBytes, usedBytes, room };
  });
}
