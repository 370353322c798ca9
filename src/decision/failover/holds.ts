/**
 * The reasons for which a failover waits. The leader holds with these reasons, and `guacamole explain` shows
 * the same ones.
 */
import type { MemberId } from "../../base/ids.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { memberName } from "../../cluster/state.ts";
import { type Hold, hold } from "../cluster-decision.ts";
import type { ClusterView } from "../cluster-view.ts";
import type { Succession } from "./choose-successor.ts";
import { crashLoop } from "./crash-loop.ts";

/**
 * Returns the hold that prevents an automatic failover although the primary is lost: automatic failover is
 * paused, or primaries are crashing one after another. Returns null if the failover may start.
 */
export function withholdFailover(view: ClusterView): Hold | null {
  const pauses = view.state.pauses ?? [];
  if (pauses.length > 0) return hold("paused", pauses.map(({ reason }) => reason).join("; "));
  const loop = crashLoop(view);
  if (loop === null || view.nowMs >= loop.untilMs) return null;
  return hold("crash-loop", `${loop.count} primaries in a row`, loop.untilMs);
}

/** Returns the hold for a successor that has yet to show that it can replay its WAL. */
export function awaitReplayOf({ state }: ClusterView, awaitedId: MemberId): Hold {
  return { ...hold("successor-checking-wal", memberName(state, awaitedId)), awaitedId };
}

/** Returns why the failover waits while the old primary is fenced and no successor can be appointed yet. */
export function holdWithoutSuccessor(
  view: ClusterView,
  reign: EpochState,
  succession: Exclude<Succession, { kind: "chosen" }>,
): Hold {
  const nameOf = (id: MemberId) => memberName(view.state, id);
  switch (succession.kind) {
    case "waiting":
      return hold("waiting-for-pledges", `missing: ${succession.missing.map(nameOf).join(", ")}`);
    case "unrestored":
      return hold("restored-data-missing", `the restored data is on ${nameOf(reign.primaryId)}`);
    case "damaged":
      return hold("confirmed-wal-damaged", nameOf(succession.byId));
    case "checking":
      return hold("successor-checking-wal", nameOf(succession.memberId));
    case "replaying":
      return awaitReplayOf(view, succession.memberId);
    case "lease":
      return hold("waiting-for-lease-end", nameOf(reign.primaryId), succession.untilMs);
    case "patience":
    case "undoing": {
      const { untilMs } = succession;
      const reason = succession.kind === "undoing" ? "switchover-undoing" : succession.reason;
      return hold(reason, nameOf(reign.primaryId), Number.isFinite(untilMs) ? untilMs : null);
    }
    case "excluded":
      return hold(
        "standbys-not-eligible",
        `${nameOf(succession.byId)}; missing: ${succession.missing.map(nameOf).join(", ")}`,
      );
    case "blocked":
      return hold("most-advanced-not-eligible", nameOf(succession.byId));
    case "unfit":
      return hold("successor-unfit", `${nameOf(succession.memberId)} ${succession.why}`, succession.untilMs);
    case "diverged":
      return hold("successor-diverged", nameOf(succession.offer.memberId));
    case "too-far-behind":
      return hold(
        "successor-too-far-behind",
        `${nameOf(succession.memberId)} lacks ${succession.lacksBytes} bytes`,
      );
  }
}
