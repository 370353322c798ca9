import { SITE_NAME_PREFIX } from "../../cluster/managed-settings.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import { MUTE_MS } from "../../cluster/status/writable.ts";
import type { MemberView } from "../../decision/member-view.ts";

/** Between looks that are farther apart anything may have been heard: this process, or its host, stood still. */
const LOOKS_APART_MS_MAX = 2_000;

/** For how long a primary has heard nobody, and whether its clients were let go for that. */
export class CutOffWatch {
  #leaderlessSinceMs: number | null = null;
  #unwitnessedSinceMs: number | null = null;
  #muteMs = 0;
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
      this.#muteMs = 0;
    }
    const muteMs = leastMuteMs(postgres);
    // The silence that the look before saw counts, too.
    this.#unwitnessedSinceMs = muteMs < MUTE_MS ? null : (this.#unwitnessedSinceMs ?? nowMs - this.#muteMs);
    this.#muteMs = muteMs;
    this.#lookedAtMs = nowMs;
    this.#leaderlessSinceMs = isLed ? null : (this.#leaderlessSinceMs ?? nowMs);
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

/** For how long the liveliest standby of a primary has been mute. Infinite if none streams; 0 if this is no primary. */
function leastMuteMs(postgres: PostgresStatus): number {
  if (postgres.kind !== "primary") return 0;
  const streaming = postgres.standbys.filter(
    ({ state, name }) => state === "streaming" && !name.startsWith(SITE_NAME_PREFIX),
  );
  return Math.min(...streaming.map(({ stuckMs = 0 }) => stuckMs));
}
