/**
 * On the primary, keeps the other site's role while there is a link. Without one it looks once in each epoch that the role is gone: a restore
 * or a failover may bring it back.
 */

import { memberVerifierOf } from "../../postgres/member-password.ts";
import type { LinkRole } from "../../postgres/site/link-role.ts";
import { type OwnMember, servesWrites } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface LinkRoleLoopOptions extends OwnMember {
  readonly role: Pick<LinkRole, "keep" | "drop" | "close">;
}

/** A person may change the role. */
const LOOK_MS = 30_000;

export class LinkRoleLoop extends LoopBase<LinkRoleLoopOptions> implements SideLoop {
  readonly name = "link-role";
  readonly needsPostgres = true;
  /** A turn may be waiting for a server that hangs. */
  readonly atStop = "interrupt";
  /** The `#goal` that was reached last. */
  #reached = "";

  close(): Promise<void> {
    return this.options.role.close();
  }

  get #goal(): string {
    const { reign, link } = this.options.consensus.state;
    return `${reign?.epoch} ${link?.secret}`;
  }

  async turn(): Promise<Pause> {
    const { consensus, role, log } = this.options;
    const until = () => this.#goal !== this.#reached && servesWrites(this.options);
    if (!servesWrites(this.options)) {
      this.#reached = "";
      return { until };
    }
    const [goal, { link }] = [this.#goal, consensus.state];
    const isChanged = await (link == null ? role.drop() : role.keep(await memberVerifierOf(link.secret)));
    if (isChanged) log.info(link == null ? "site.role-dropped" : "site.role-made", {});
    this.#reached = goal;
    return link == null ? { until } : { until, atMostMs: LOOK_MS };
  }
}
