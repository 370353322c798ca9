/**
 * Maintains the role with which the other site streams.
 *
 * On the primary, the loop keeps the role in place while there is a link. Without a link, it checks once in
 * each epoch that the role is gone, because a restore or a failover may bring it back. On a standby, it
 * terminates the role's sessions after an unlink, because they would otherwise receive WAL indefinitely.
 */

import { unlinkedOf } from "../../cluster/site/unlinked.ts";
import { memberVerifierOf } from "../../postgres/member-password.ts";
import type { LinkRole } from "../../postgres/site/link-role.ts";
import { type OwnMember, servesWrites } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface LinkRoleLoopOptions extends OwnMember {
  readonly role: Pick<LinkRole, "keep" | "drop" | "endSessions" | "close">;
}

/** The interval at which the role is checked, because an administrator may change it. */
const LOOK_MS = 30_000;
/** The time within which a standby has reloaded the `pg_hba.conf` rules that reject the role. */
const RULES_MS = 5_000;
/**
 * How many checks on a standby must find no session after an unlink: one at once, and one after `RULES_MS`.
 */
const LOOKS = 2;

export class LinkRoleLoop extends LoopBase<LinkRoleLoopOptions> implements SideLoop {
  readonly name = "link-role";
  readonly needsPostgres = true;
  /** A stop interrupts the iteration, which may be waiting for a server that hangs. */
  readonly atStop = "interrupt";
  /** The value of `#goal` for which the role was last brought up to date. */
  #reached = "";
  /**
   * How many more checks on a standby must find no session of the role, once the link is gone. Checks are
   * also pending at the start if a removed link is remembered, because PostgreSQL may have run through the
   * unlink while its member was down.
   */
  #looksOwed = unlinkedOf(this.options.consensus.state).length === 0 ? 0 : LOOKS;

  close(): Promise<void> {
    return this.options.role.close();
  }

  get #goal(): string {
    const { reign, link } = this.options.consensus.state;
    return `${reign?.epoch} ${link?.secret}`;
  }

  async turn(): Promise<Pause> {
    const { consensus, role, log } = this.options;
    const isLinked = consensus.state.link != null;
    if (isLinked) this.#looksOwed = LOOKS;
    const until = () =>
      (this.#goal !== this.#reached && servesWrites(this.options)) ||
      (consensus.state.link != null) !== isLinked;
    if (!servesWrites(this.options)) {
      this.#reached = "";
      if (isLinked || this.#looksOwed === 0) return { until };
      if (this.options.status()?.postgres.kind === "standby" && !(await role.endSessions()))
        this.#looksOwed -= 1;
      return { until, atMostMs: RULES_MS };
    }
    const [goal, { link }] = [this.#goal, consensus.state];
    const isChanged = await (link == null ? role.drop() : role.keep(await memberVerifierOf(link.secret)));
    if (isChanged) log.info(link == null ? "site.role-dropped" : "site.role-made", {});
    this.#reached = goal;
    return link == null ? { until } : { until, atMostMs: LOOK_MS };
  }
}
