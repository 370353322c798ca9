/**
 * Records in the cluster state which roles on the server have the rights of a superuser. `pg_hba.conf` rules
 * that were set without the scope `admin` admit such roles only with a password. The loop works on the
 * primary's member, from feature level 5 on.
 */

import { hashJson } from "../../base/json-hash.ts";
import { isUnderstoodByAll } from "../../cluster/feature-level.ts";
import { powerfulWithGroups } from "../../decision/roles/powerful-roles.ts";
import { proposeFound } from "../members/note-for-record.ts";
import { type OwnMember, servesWrites } from "../own-member.ts";
import type { CatalogPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface PowerfulRolesLoopOptions extends OwnMember {
  readonly catalog: Pick<CatalogPort, "glance" | "read" | "close">;
}

/** The interval while a rule that was set without the scope `admin` depends on the list. */
const ATTENTIVE_MS = 1_000;
const CALM_MS = 60_000;

export class PowerfulRolesLoop extends LoopBase<PowerfulRolesLoopOptions> implements SideLoop {
  readonly name = "powerful-roles";
  readonly needsPostgres = true;
  readonly atStop = "interrupt";
  readonly retryMs = ATTENTIVE_MS;
  /**
   * The fingerprint of the catalogs and the revision of the declarations for which the recorded list was last
   * found correct. Null if the list must be compared again.
   */
  #settled: string | null = null;
  #isOpen = false;

  wakesOn(): string {
    const { spec, reign, featureLevel } = this.options.consensus.state;
    return [spec.access?.revision, spec.declared?.revision, reign?.epoch, featureLevel].join(" ");
  }

  close(): Promise<void> {
    return this.options.catalog.close();
  }

  async turn(): Promise<Pause> {
    const { consensus, catalog } = this.options;
    const isWanted = () =>
      servesWrites(this.options) &&
      isUnderstoodByAll(consensus.state, { kind: "record-powerful-roles", roles: null });
    if (!isWanted()) {
      this.#settled = null;
      if (this.#isOpen) await catalog.close();
      this.#isOpen = false;
      return { until: isWanted };
    }
    this.#isOpen = true;
    await this.#look();
    return consensus.state.spec.access?.untrusted === undefined ? CALM_MS : ATTENTIVE_MS;
  }

  async #look(): Promise<void> {
    const { consensus, catalog } = this.options;
    const { fingerprint } = await catalog.glance();
    const { spec, powerfulRoles } = consensus.state;
    const seen = `${fingerprint} ${spec.declared?.revision}`;
    if (seen === this.#settled) return;
    const roles = powerfulWithGroups(await catalog.read(new Map()), spec.declared?.roles);
    const isAgreed = powerfulRoles !== undefined && hashJson(roles) === hashJson(powerfulRoles);
    // If the proposal fails, the next check finds the difference again.
    this.#settled = isAgreed ? seen : null;
    if (!isAgreed) await proposeFound(this.options, { kind: "record-powerful-roles", roles });
  }
}
