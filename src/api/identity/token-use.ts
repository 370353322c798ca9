import type { Command } from "../../cluster/command.ts";
import { isUnderstoodByAll } from "../../cluster/feature-level.ts";
import type { ApiToken, ClusterState } from "../../cluster/state.ts";
import type { ApiPorts } from "../http/ports.ts";
import { PROPOSE_DEADLINE_MS } from "../http/submit.ts";

/** How often a member writes a token's last use to the log. */
const TOLD_EVERY_MS = 3_600_000;

/**
 * The last use of each token: exact for requests to this member, and to the hour in the cluster state, so that every
 * member can list unused tokens.
 */
export class TokenUse {
  readonly #ports: ApiPorts;
  readonly #usedAtMs = new Map<string, number>();
  readonly #toldAtMs = new Map<string, number>();

  constructor(ports: ApiPorts) {
    this.#ports = ports;
  }

  /** Notes a request. Callers without a token (`local`, for instance) are ignored. */
  note(by: string): void {
    const state = this.#ports.consensus()?.state;
    const token = state?.tokens.find(({ id }) => id === by);
    if (state === undefined || token === undefined) return;
    const wallMs = this.#ports.clock.wallMs();
    this.#usedAtMs.set(by, wallMs);
    this.#forget(state);
    const toldAtMs = Math.max(token.lastUsedAtMs ?? 0, this.#toldAtMs.get(by) ?? 0);
    if (wallMs - toldAtMs < TOLD_EVERY_MS) return;
    this.#toldAtMs.set(by, wallMs);
    void this.#tell(token, wallMs);
  }

  /** Null: never, as far as this member knows. */
  lastUsedAtMs({ id, lastUsedAtMs = 0 }: ApiToken): number | null {
    const atMs = Math.max(lastUsedAtMs, this.#usedAtMs.get(id) ?? 0);
    return atMs === 0 ? null : atMs;
  }

  async #tell({ id }: ApiToken, atMs: number): Promise<void> {
    const { newId, log } = this.#ports;
    const consensus = this.#ports.consensus();
    const change = { kind: "note-token-use", tokenId: id } as const;
    const command: Command = { id: newId(), atMs, by: id, change };
    if (consensus === null || !isUnderstoodByAll(consensus.state, change)) return;
    try {
      const { kind } = await consensus.propose(command, PROPOSE_DEADLINE_MS);
      if (kind !== "applied") log.debug("token.use-not-told", { token: id, result: kind });
    } catch (error) {
      // Nothing is lost: the next hour writes a later time.
      log.debug("token.use-not-told", { token: id, error: String(error) });
    }
  }

  /** Drops the entries of tokens that no longer exist. */
  #forget({ tokens }: ClusterState): void {
    for (const known of [this.#usedAtMs, this.#toldAtMs]) {
      if (known.size <= tokens.length) continue;
      for (const id of known.keys()) if (!tokens.some((token) => token.id === id)) known.delete(id);
    }
  }
}
