/**
 * Tells the cluster whether this host has a pooler. On the primary, with or without a pooler of its own, it keeps the role that the poolers
 * log in with: a restore takes it away, and so may a person.
 */

import type { MemberId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import type { Change } from "../../cluster/command.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import { isUnderstoodByAll } from "../../cluster/feature-level.ts";
import { needsPoolerRole } from "../../cluster/pooler/pooler-access.ts";
import { memberById } from "../../cluster/state.ts";
import { memberVerifierOf, poolerPasswordOf } from "../../postgres/member-password.ts";
import type { PoolerRole } from "../../postgres/pooler/pooler-role.ts";
import type { SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface PoolerRoleLoopOptions {
  readonly selfId: MemberId;
  readonly consensus: Pick<Consensus, "state">;
  /** By this host's file. */
  readonly hasPooler: boolean;
  readonly role: Pick<PoolerRole, "keep" | "drop" | "close">;
  /** This member reigns, and its PostgreSQL takes writes. */
  readonly isPrimary: () => boolean;
  /** Never rejects. */
  readonly propose: (change: Change) => Promise<void>;
  readonly log: Log;
}

const LOOK_MS = 5_000;
const RETRY_MS = 1_000;

export class PoolerRoleLoop implements SideLoop {
  readonly name = "pooler-role";
  readonly needsPostgres = true;
  readonly retryMs = [RETRY_MS, RETRY_MS] as const;
  /** A turn may be waiting for a server that hangs. */
  readonly atStop = "interrupt";
  readonly #options: PoolerRoleLoopOptions;
  #known: { readonly password: string; readonly verifier: string } | null = null;
  /** The cluster has had a pooler while this process ran, so the role may be left. */
  #mayExist = false;

  constructor(options: PoolerRoleLoopOptions) {
    this.#options = options;
  }

  wakesOn(): string {
    const { state } = this.#options.consensus;
    const { clusterId, removed, authority, link } = state;
    return needsPoolerRole(state)
      ? [clusterId, removed?.at(-1)?.id, authority.certificatePem, link?.other?.clusterId].join()
      : "";
  }

  close(): Promise<void> {
    return this.#options.role.close();
  }

  get #change() {
    const { selfId, hasPooler } = this.#options;
    return { kind: "note-pooler", memberId: selfId, hasPooler } as const;
  }

  get #isNoteOwed(): boolean {
    const { consensus, selfId, hasPooler } = this.#options;
    const self = memberById(consensus.state, selfId);
    const isNoted = self === undefined || (self.hasPooler === true) === hasPooler;
    return !isNoted && isUnderstoodByAll(consensus.state, this.#change);
  }

  get #isKeeper(): boolean {
    return this.#mayExist && this.#options.isPrimary();
  }

  async turn(): Promise<Pause> {
    const { consensus, role, propose } = this.#options;
    // Also before the note, which may be of the last pooler.
    this.#mayExist ||= needsPoolerRole(consensus.state);
    if (this.#isNoteOwed) await propose(this.#change);
    this.#mayExist ||= needsPoolerRole(consensus.state);
    if (this.#isKeeper) await this.#keep();
    else if (this.#mayExist) await role.close();
    if (this.#isNoteOwed) return RETRY_MS;
    return this.#isKeeper ? LOOK_MS : { until: () => this.#isKeeper || this.#isNoteOwed };
  }

  async #keep(): Promise<void> {
    const { consensus, role, log } = this.#options;
    if (!needsPoolerRole(consensus.state)) {
      await role.drop();
      this.#mayExist = false;
      return;
    }
    const password = poolerPasswordOf(consensus.state);
    if (password !== this.#known?.password)
      this.#known = { password, verifier: await memberVerifierOf(password) };
    if (await role.keep(this.#known.verifier)) log.info("pooler.role-made", {});
  }
}
