/**
 * Tells the cluster whether this host has a pooler. On the primary, with or without a pooler of its own, it keeps the role that the poolers
 * log in with: a restore takes it away, and so may a person.
 */
import { type Pause, WakeableLoop } from "../../agent/wakeable-loop.ts";
import type { Clock } from "../../base/clock.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { Change } from "../../cluster/command.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import { isUnderstoodByAll } from "../../cluster/feature-level.ts";
import { needsPoolerRole } from "../../cluster/pooler/pooler-access.ts";
import { memberById } from "../../cluster/state.ts";
import { memberVerifierOf, poolerPasswordOf } from "../../postgres/member-password.ts";
import type { PoolerRole } from "../../postgres/pooler/pooler-role.ts";

export interface PoolerRoleLoopOptions {
  readonly selfId: MemberId;
  readonly consensus: Pick<Consensus, "state" | "onChange">;
  /** By this host's file. */
  readonly hasPooler: boolean;
  readonly role: Pick<PoolerRole, "keep" | "drop" | "close">;
  /** This member reigns, and its PostgreSQL takes writes. */
  readonly isPrimary: () => boolean;
  /** Never rejects. */
  readonly propose: (change: Change) => Promise<void>;
  readonly clock: Clock;
  readonly log: Log;
}

const LOOK_MS = 5_000;
const RETRY_MS = 1_000;

export class PoolerRoleLoop {
  readonly #options: PoolerRoleLoopOptions;
  readonly #loop: WakeableLoop;
  #known: { readonly password: string; readonly verifier: string } | null = null;
  /** The cluster has had a pooler while this process ran, so the role may be left. */
  #mayExist = false;
  #complaint: string | null = null;

  constructor(options: PoolerRoleLoopOptions) {
    this.#options = options;
    this.#loop = new WakeableLoop(options.clock, () => this.#turn());
  }

  start(): void {
    const { consensus } = this.#options;
    this.#loop.startWith(consensus, () => {
      const { state } = consensus;
      const { clusterId, removed, authority, link } = state;
      return needsPoolerRole(state)
        ? [clusterId, removed?.at(-1)?.id, authority.certificatePem, link?.other?.clusterId].join()
        : "";
    });
  }

  async stop(): Promise<void> {
    // First: a turn may be waiting for a server that hangs.
    await Promise.all([this.#loop.stop(), this.#options.role.close()]);
    await this.#options.role.close();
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

  async #turn(): Promise<Pause> {
    const { consensus, role, propose, log } = this.#options;
    // Also before the note, which may be of the last pooler.
    this.#mayExist ||= needsPoolerRole(consensus.state);
    if (this.#isNoteOwed) await propose(this.#change);
    this.#mayExist ||= needsPoolerRole(consensus.state);
    try {
      if (this.#isKeeper) await this.#keep();
      else if (this.#mayExist) await role.close();
      this.#complaint = null;
    } catch (error) {
      const why = messageOf(error);
      if (why !== this.#complaint) log.warn("pooler.role-not-kept", { why });
      this.#complaint = why;
    }
    if (this.#complaint !== null || this.#isNoteOwed) return RETRY_MS;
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
