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
    if (nowMs - this.#lookedAtMs > LOOKS_APART_MS_MAX) {
      this.#leaderlessSinceMs = null;
      this.#unwitnessedSinceMs = null;
    }
    this.#lookedAtMs = nowMs;
    this.#leaderlessSinceMs = isLed ? null : (this.#leaderlessSinceMs ?? nowMs);
    this.#unwitnessedSinceMs = isUnwitnessed(postgres) ? (this.#unwitnessedSinceMs ?? nowMs) : null;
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

/** A primary from which no standby streams that says anything. */
function isUnwitnessed(postgres: PostgresStatus): boolean {
  if (postgres.kind !== "primary") return false;
  return !postgres.standbys.some(({ state, stuckMs = 0 }) => state === "streaming" && stuckMs < MUTE_MS);
}
