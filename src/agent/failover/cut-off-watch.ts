import { SITE_APPLICATION_NAME_PREFIX } from "../../cluster/managed-settings.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import { STANDBY_STUCK_MS } from "../../cluster/safety/writable.ts";
import type { MemberView } from "../../decision/member-view.ts";

/**
 * If two checks are further apart than this, the measurements start again. This process or its host was
 * paused, so it may have missed any contact in between.
 */
const CHECK_GAP_MS_MAX = 2_000;

/**
 * Measures for how long a primary has known no Raft leader (`leaderlessMs`), and for how long it has had no
 * responsive standby (`unwitnessedMs`).
 */
export class CutOffWatch {
  #leaderlessSinceMs: number | null = null;
  #withoutStandbySinceMs: number | null = null;
  #previousStuckMs = 0;
  #checkedAtMs = Number.NEGATIVE_INFINITY;

  observe(
    hasLeader: boolean,
    postgres: PostgresStatus,
    nowMs: number,
  ): Pick<MemberView, "leaderlessMs" | "unwitnessedMs"> {
    if (nowMs - this.#checkedAtMs > CHECK_GAP_MS_MAX) {
      this.#leaderlessSinceMs = null;
      this.#withoutStandbySinceMs = null;
      this.#previousStuckMs = 0;
    }
    const standbysStuckMs = shortestStuckMs(postgres);
    // The time for which the standbys were already unresponsive at the previous check counts too.
    this.#withoutStandbySinceMs =
      standbysStuckMs < STANDBY_STUCK_MS
        ? null
        : (this.#withoutStandbySinceMs ?? nowMs - this.#previousStuckMs);
    this.#previousStuckMs = standbysStuckMs;
    this.#checkedAtMs = nowMs;
    this.#leaderlessSinceMs = hasLeader ? null : (this.#leaderlessSinceMs ?? nowMs);
    return {
      leaderlessMs: this.#leaderlessSinceMs === null ? null : nowMs - this.#leaderlessSinceMs,
      unwitnessedMs: this.#withoutStandbySinceMs === null ? null : nowMs - this.#withoutStandbySinceMs,
    };
  }
}

/**
 * Returns for how long the most responsive standby of a primary has made no progress. Returns infinity if no
 * standby streams, and 0 if this server is not a primary.
 */
function shortestStuckMs(postgres: PostgresStatus): number {
  if (postgres.kind !== "primary") return 0;
  const streaming = postgres.standbys.filter(
    ({ state, name }) => state === "streaming" && !name.startsWith(SITE_APPLICATION_NAME_PREFIX),
  );
  return Math.min(...streaming.map(({ stuckMs = 0 }) => stuckMs));
}
