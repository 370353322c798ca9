import type { PostgresStatus } from "../../cluster/observation.ts";
import type { MemberView } from "../../decision/member-view.ts";

/** A standby that has flushed nothing of what it lacks for so long says nothing: its connection may outlive its host. */
const MUTE_MS = 2_000;

/** Between looks that are farther apart anything may have been heard: this process, or its host, stood still. */
const LOOKS_APART_MS_MAX = 2_000;

/** For how long a primary has heard nobody, and whether its clients were let go for that. */
export class CutOffWatch {
  #leaderlessSinceMs: number | null = null;
  #unwitnessedSinceMs: number | null = null;
  #settingsHash: string | null = null;
  #hasLetGo = false;
  #lookedAtMs = Number.NEGATIVE_INFINITY;

  look(
    isLed: boolean,
    { postgres, settingsHash }: Pick<MemberView, "postgres" | "settingsHash">,
    nowMs: number,
  ): Pick<MemberView, "leaderlessMs" | "unwitnessedMs" | "hasLetGo"> {
    const isAnew = nowMs - this.#lookedAtMs > LOOKS_APART_MS_MAX;
    const muteMs = allMuteMs(postgres);
    if (isAnew) {
      this.#leaderlessSinceMs = null;
      this.#unwitnessedSinceMs = null;
    }
    this.#lookedAtMs = nowMs;
    this.#leaderlessSinceMs = isLed ? null : (this.#leaderlessSinceMs ?? nowMs);
    this.#unwitnessedSinceMs =
      muteMs === null ? null : (this.#unwitnessedSinceMs ?? nowMs - (isAnew ? 0 : muteMs));
    // Under other settings there were other sessions.
    if (settingsHash !== this.#settingsHash) this.#hasLetGo = false;
    this.#settingsHash = settingsHash;
    return {
      leaderlessMs: this.#leaderlessSinceMs === null ? null : nowMs - this.#leaderlessSinceMs,
      unwitnessedMs: this.#unwitnessedSinceMs === null ? null : nowMs - this.#unwitnessedSinceMs,
      hasLetGo: this.#hasLetGo,
    };
  }

  noteLetGo(): void {
    this.#hasLetGo = true;
  }
}

/** For how long every standby of a primary has been mute; 0 if none streams. Null: one is not, or this is no primary. */
function allMuteMs(postgres: PostgresStatus): number | null {
  if (postgres.kind !== "primary") return null;
  const stuck = postgres.standbys.flatMap(({ state, stuckMs = 0 }) =>
    state === "streaming" ? [stuckMs] : [],
  );
  if (stuck.length === 0) return 0;
  return Math.min(...stuck) < MUTE_MS ? null : MUTE_MS;
}
