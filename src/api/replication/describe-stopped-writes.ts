import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";
import { curesFor, whoRefuses } from "./announce-publications.ts";

/** One for each database whose published tables refuse UPDATE or DELETE, by the primary's last look. */
export function describeStoppedWrites(snapshot: ClusterSnapshot): Warning[] {
  const { reign } = snapshot.state;
  const found = reign === null ? undefined : statusOf(snapshot, reign.primaryId)?.declared?.refusals;
  return (found ?? []).map((each) => ({
    code: "publication-stops-writes",
    about: each.database,
    text: whoRefuses(each),
    hint: `${curesFor(each)} This warning ends within a minute after that.`,
  }));
}
