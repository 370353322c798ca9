/** Answers `SURVEY_HOST`. An open connection may outlive its host by seconds, so each other member is asked. */

import type { OwnMember } from "../../agent/own-member.ts";
import type { RoomWatch } from "../../agent/status/room-watch.ts";
import { messageOf } from "../../base/message-of.ts";
import { isFull } from "../../cluster/status/disk-room.ts";
import type { HostSurvey, SurveyedDisk } from "../../cluster/status/host-survey.ts";
import { ALIVE_METHOD } from "../../peer/other-disk.ts";

export interface SurveyedHost extends OwnMember {
  readonly roomWatch: Pick<RoomWatch, "disks" | "status">;
}

/** Takes `pingMs` at most. */
export async function surveyHost(
  { selfId, consensus, roomWatch }: SurveyedHost,
  pingMs: number,
): Promise<HostSurvey> {
  const otherIds = consensus.state.members.map(({ id }) => id).filter((id) => id !== selfId);
  const answers = await Promise.all(
    otherIds.map((id) => consensus.call(id, ALIVE_METHOD, null, pingMs).then(() => true, isUnknownMethod)),
  );
  return { disks: disksOf(roomWatch), heardIds: otherIds.filter((_, at) => answers[at]) };
}

/** Release 0.2.0 refuses the ping, which is an answer too. */
function isUnknownMethod(error: unknown): boolean {
  return messageOf(error).includes(`no member answers '${ALIVE_METHOD}'`);
}

/** `room` is by the report that the warnings are made from. */
function disksOf({ disks, status }: SurveyedHost["roomWatch"]): readonly SurveyedDisk[] {
  return disks.map(({ path, places, freeBytes, usedBytes }) => {
    const low = status.lowDisks?.find((each) => each.path === path);
    const room = low === undefined ? "enough" : isFull(low) ? "full" : "low";
    return { path, places, freeBytes, usedBytes, room };
  });
}
