/**
 * On the primary, keeps the other site's role while there is a link. Without one it looks once in each epoch that the role is gone: a restore
 * or a failover may bring it back.
 */
import { type Pause, WakeableLoop } from "../../agent/wakeable-loop.ts";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import { memberVerifierOf } from "../../postgres/member-password.ts";
import type { LinkRole } from "../../postgres/site/link-role.ts";

export interface LinkRoleLoopOptions {
  readonly consensus: Pick<Consensus, "state" | "onChange">;
  readonly role: Pick<LinkRole, "keep" | "drop" | "close">;
  /** This member reigns, and its PostgreSQL takes writes. */
  readonly isPrimary: () => boolean;
  readonly clock: Clock;
  readonly log: Log;
}

/** A person may change the role. */
const LOOK_MS = 30_000;
const RETRY_MS = 1_000;

export class LinkRoleLoop {
  readonly #options: LinkRoleLoopOptions;
  readonly #loop: WakeableLoop;
  /** The `#goal` that was reached last. */
  #reached = "";
  #complaint: string | null = null;

  constructor(options: LinkRoleLoopOptions) {
    this.#options = options;
    this.#loop = new WakeableLoop(options.clock, () => this.#turn());
  }

  start(): void {
    this.#loop.startWith(this.#options.consensus);
  }

  async stop(): Promise<void> {
    // A turn may be waiting for a server that hangs.
    await Promise.all([this.#loop.stop(), this.#options.role.close()]);
  }

  get #goal(): string {
    const { reign, link } = this.#options.consensus.state;
    return `${reign?.epoch} ${link?.secret}`;
  }

  async #turn(): Promise<Pause> {
    const { consensus, role, isPrimary, log } = this.#options;
    const until = () => this.#goal !== this.#reached && isPrimary();
    if (!isPrimary()) {
      this.#reached = "";
      return { until };
    }
    const [goal, { link }] = [this.#goal, consensus.state];
    try {
      const isChanged = await (link == null ? role.drop() : role.keep(await memberVerifierOf(link.secret)));
      if (isChanged) log.info(link == null ? "site.role-dropped" : "site.role-made", {});
      [this.#reached, this.#complaint] = [goal, null];
      return link == null ? { until } : { until, atMostMs: LOOK_MS };
    } catch (error) {
      const why = messageOf(error);
      if (why !== this.#complaint) log.warn("site.role-not-kept", { why });
      this.#complaint = why;
      return RETRY_MS;
    }
  }
}
