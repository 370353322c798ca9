/**
 * Maintains the role with which the other site streams.
 *
 * On the primary, the loop keeps the role in place while there is a link. Without a link, it checks once in
 * each epoch that the role is gone, because a restore or a failover may bring it back. On a standby, it
 * terminates the role's sessions after an unlink, because they would otherwise receive WAL indefinitely.
 */

import { removedLinksOf } from "../../cluster/site/unlinked.ts";
import { memberVerifierOf } from "../../postgres/member-password.ts";
import type { LinkRole } from "../../postgres/site/link-role.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { servesWrites, type ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";

export interface LinkRoleLoopOptions extends ThisMember {
  readonly role: Pick<LinkRole, "ensure" | "drop" | "terminateSessions" | "close">;
}

/** The interval at which the role is checked, because an administrator may change it. */
const CHECK_INTERVAL_MS = 30_000;
/** The time within which a standby has reloaded the `pg_hba.conf` rules that reject the role. */
const HBA_RELOAD_MS = 5_000;
/**
 * How many checks on a standby must find no session after an unlink: one at once, and one after
 * `HBA_RELOAD_MS`.
 */
const SESSION_CHECKS_AFTER_UNLINK = 2;

export class LinkRoleLoop extends LoopBase<LinkRoleLoopOptions> implements SideLoop {
  readonly name = "link-role";
  readonly needsPostgres = true;
  /** A stop interrupts the iteration, which may be waiting for a server that hangs. */
  readonly iterationOnStop = "interrupt";
  /** The epoch and the link's secret (`#desiredRoleKey`) for which the role was last brought up to date. */
  #appliedRoleKey = "";
  /**
   * How many more checks on a standby must find no session of the role, once the link is gone. Checks are
   * also pending at the start if a removed link is remembered, because PostgreSQL may have run through the
   * unlink while its member was down.
   */
  #pendingSessionChecks =
    removedLinksOf(this.options.consensus.state).length === 0 ? 0 : SESSION_CHECKS_AFTER_UNLINK;

  close(): Promise<void> {
    return this.options.role.close();
  }

  get #desiredRoleKey(): string {
    const { reign, link } = this.options.consensus.state;
    return `${reign?.epoch} ${link?.secret}`;
  }

  async iterate(): Promise<IterationPause> {
    const { consensus, role, log } = this.options;
    const isLinked = consensus.state.link != null;
    if (isLinked) this.#pendingSessionChecks = SESSION_CHECKS_AFTER_UNLINK;
    const until = () =>
      (this.#desiredRoleKey !== this.#appliedRoleKey && servesWrites(this.options)) ||
      (consensus.state.link != null) !== isLinked;
    if (!servesWrites(this.options)) {
      this.#appliedRoleKey = "";
      if (isLinked || this.#pendingSessionChecks === 0) return { until };
      if (this.options.status()?.postgres.kind === "standby" && !(await role.terminateSessions()))
        this.#pendingSessionChecks -= 1;
      return { until, atMostMs: HBA_RELOAD_MS };
    }
    const [goal, { link }] = [this.#desiredRoleKey, consensus.state];
    const isChanged = await (link == null ? role.drop() : role.ensure(await memberVerifierOf(link.secret)));
    if (isChanged) log.info(link == null ? "site.role-dropped" : "site.role-made", {});
    this.#appliedRoleKey = goal;
    return link == null ? { until } : { until, atMostMs: CHECK_INTERVAL_MS };
  }
}
