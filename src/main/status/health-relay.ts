/**
 * Tells the supervisor where this member answers load balancers, and what from: it does so where the member does not
 * (`supervisor/status/health-responder.ts`).
 */
import type { ApiListener } from "../../api/server/listen-api.ts";
import type { Clock } from "../../base/clock.ts";
import type { HealthNotice } from "../../cluster/status/health-notice.ts";
import { connectSupervisor } from "../../supervisor/socket/client.ts";
import type { SupervisorLink } from "../supervisor-link.ts";

export interface HealthRelayOptions {
  readonly supervisor: SupervisorLink;
  readonly listener: ApiListener;
  readonly health: () => HealthNotice;
  /** The notice is built again when one of these is another object. */
  readonly sources: () => readonly unknown[];
  readonly clock: Clock;
}

/** The supervisor takes silence for an end (`SILENCE_MS` there): several of these may be lost. */
const TELL_MS = 200;
/** A member that does not come to know its own PostgreSQL says so itself after this time. */
const START_MS_MAX = 10_000;
const ASK_DEADLINE_MS = 2_000;

export class HealthRelay {
  readonly #options: HealthRelayOptions;
  readonly #startedAtMs: number;
  readonly #timer: Timer;
  #built: { readonly sources: readonly unknown[]; readonly notice: HealthNotice } | null = null;

  constructor(options: HealthRelayOptions) {
    this.#options = options;
    this.#startedAtMs = options.clock.nowMs();
    this.#timer = setInterval(() => this.#tell(), TELL_MS);
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  #notice(): HealthNotice {
    const [built, sources] = [this.#built, this.#options.sources()];
    if (built?.sources.every((each, index) => each === sources[index]) === true) return built.notice;
    this.#built = { sources, notice: this.#options.health() };
    return this.#built.notice;
  }

  #tell(): void {
    const { supervisor, listener, clock } = this.#options;
    const notice = this.#notice();
    const isPatient = clock.nowMs() - this.#startedAtMs < START_MS_MAX;
    const postgres = notice.view?.self?.postgres.kind;
    // The first looks of a member on a busy host may end before PostgreSQL answers. Until one does, the supervisor knows more.
    const isInformed =
      (postgres === "primary" || postgres === "standby") && notice.view?.pooler !== "unknown";
    if (isPatient && !isInformed) return;
    supervisor.shareHealth({ ...listener.place, program: process.execPath }, notice);
  }
}

/**
 * Asks the supervisor that runs, if one does, on which ports it answers for this member.
 *
 * @returns none where nobody answers, or one of a release that shares none.
 */
export async function sharedPorts(socketPath: string, clock: Clock): Promise<readonly number[]> {
  return ask(socketPath, clock, { kind: "list-shared-ports" });
}

/** Has the supervisor let go of the ports. */
export async function freePorts(socketPath: string, clock: Clock): Promise<void> {
  await ask(socketPath, clock, { kind: "share-health", place: null });
}

async function ask(
  socketPath: string,
  clock: Clock,
  request: { readonly kind: "list-shared-ports" } | { readonly kind: "share-health"; readonly place: null },
): Promise<readonly number[]> {
  const connected = await connectSupervisor({ socketPath, clock });
  if (!connected.ok) return [];
  const client = connected.value;
  try {
    const answer = await client.request(request, ASK_DEADLINE_MS);
    return answer.ok ? (answer.sharedPorts ?? []) : [];
  } catch {
    // It ended, or hangs: where its ports are still taken, that is told by who cannot listen there.
    return [];
  } finally {
    client.close();
  }
}
