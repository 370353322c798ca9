/**
 * Tells the cluster which roles on the server can do what a superuser can: rules for connections that were said without the scope `admin`
 * let those in by a password only. On the primary's member, from feature level 5 on.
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

/** While a rule depends on it. */
const ATTENTIVE_MS = 1_000;
const CALM_MS = 60_000;

export class PowerfulRolesLoop extends LoopBase<PowerfulRolesLoopOptions> implements SideLoop {
  readonly name = "powerful-roles";
  readonly needsPostgres = true;
  readonly atStop = "interrupt";
  readonly retryMs = ATTENTIVE_MS;
  /** Of the catalogs, and of what is declared, when what is agreed was seen to be right. */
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
    // What could not be agreed on is found again by the next look.
    this.#settled = isAgreed ? seen : null;
    if (!isAgreed) await proposeFound(this.options, { kind: "record-powerful-roles", roles });
  }
}
