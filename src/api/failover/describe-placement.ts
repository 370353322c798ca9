/** Builds the warnings about the primary's preferred zone and about the automatic failback to it. */

import { formatDuration } from "../../base/duration.ts";
import type { PlacementSpec } from "../../cluster/failover/placement.ts";
import { memberById } from "../../cluster/state.ts";
import { type ClusterSnapshot, leaderActivityOf } from "../../decision/cluster-snapshot.ts";
import { toInstant } from "../http/instant.ts";
import { operationLineText } from "../http/line-sentences.ts";
import type { Warning } from "../status/warning.ts";
import { whyNoPrimaryIn } from "./policy-sections.ts";

export function describePlacement(snapshot: ClusterSnapshot): Warning[] {
  const { state } = snapshot;
  const { placement } = state.spec;
  if (placement === undefined) return [];
  const zone = placement.preferredZone;
  const primary = state.reign === null ? undefined : memberById(state, state.reign.primaryId);
  if (primary?.tags.zone === zone) return [];
  const whyImpossible = whyNoPrimaryIn(state, zone);
  if (whyImpossible !== null)
    return [
      {
        code: "preferred-zone-empty",
        reporters: [],
        text: `The preferred zone has no effect: ${whyImpossible}.`,
        hint: `'guacamole member set NAME --zone ${zone}' puts a member there. "guacamole topology set --preferred-zone ''" removes the preference.`,
      },
    ];
  if (primary === undefined) return [];
  const zoneText = primary.tags.zone === undefined ? "has no zone" : `is in zone ${primary.tags.zone}`;
  return [
    {
      code: "outside-preferred-zone",
      reporters: [],
      text: `The primary ${primary.name} ${zoneText}, and the preferred zone is ${zone}. ${formatFailbackState(snapshot, placement)}`,
      hint:
        placement.returnAfterMs === undefined
          ? "'guacamole switchover --preferred-zone' moves the primary there. 'guacamole topology set --return-after 5m' turns on automatic failback."
          : "'guacamole switchover --preferred-zone' moves the primary there now. 'guacamole topology set --return-after never' turns off automatic failback.",
    },
    ...describeLossyFailback(snapshot, zone),
  ];
}

function describeLossyFailback(snapshot: ClusterSnapshot, zone: string): Warning[] {
  const losses = leaderActivityOf(snapshot)?.returnWaits?.losses;
  if (losses === undefined) return [];
  return [
    {
      code: "return-would-lose",
      reporters: [],
      text: `The automatic failback to zone ${zone} waits, because it could lose data. ${losses.join(" ")}`,
      hint: "'guacamole switchover --preferred-zone' switches over anyway. Otherwise the impact is checked again each minute.",
    },
  ];
}

function formatFailbackState(snapshot: ClusterSnapshot, { returnAfterMs }: PlacementSpec): string {
  if (returnAfterMs === undefined) return "Automatic failback is off.";
  const { zoneReturn, operations, scheduledSwitchover } = snapshot.state;
  const lastFailback = operations.find(({ id }) => id === zoneReturn?.operationId);
  const isDue = zoneReturn !== undefined && scheduledSwitchover?.id === zoneReturn.operationId;
  if (isDue || lastFailback?.status === "running") return "The failback is in progress.";
  const { why, untilMs } = leaderActivityOf(snapshot)?.returnWaits ?? {};
  const when = untilMs === undefined ? "yet" : `before ${toInstant(untilMs)}`;
  const outlook =
    why === undefined
      ? `The primary fails back once a member there has been healthy for ${formatDuration(returnAfterMs)}.`
      : `The primary fails back automatically, but not ${when}: ${why.replace(/\.$/, "")}.`;
  const failure = lastFailback?.status === "failed" ? lastFailback.log.at(-1) : undefined;
  return failure === undefined
    ? outlook
    : `${outlook} The last failback failed: ${operationLineText(failure).replace(/\.$/, "")}.`;
}
