/** On the leader: keeps the EndpointSlice of one Service. It writes at once when its members change, and looks now and then. */

import type { KubernetesTrouble } from "../../cluster/kubernetes/pod.ts";
import { memberName } from "../../cluster/state.ts";
import { writability } from "../../decision/cluster-snapshot.ts";
import {
  decideSlice,
  type ServiceRole,
  type Slice,
  type SliceView,
} from "../../decision/kubernetes/decide-slice.ts";
import { leads, type OwnMember, snapshotOf } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";
import { hintOn, type KubernetesApi, type KubernetesFailure } from "./kubernetes-port.ts";
import { forgetCommand, readSlice, type Services, withSlice } from "./slice-object.ts";

export interface ServiceLoopOptions extends OwnMember {
  readonly api: KubernetesApi;
  readonly services: Services;
  readonly role: ServiceRole;
  /** The name of the one that it keeps. */
  readonly service: string;
}

/** Somebody else may change the slice. */
const LOOK_MS = 5_000;
const RETRY_MS = 1_000;
/** An API server restarts, or a request is lost. */
const FAILURES_UNTOLD = 2;
const UNSEEN: Slice = { stamp: null, endpoints: [] };

export class ServiceLoop extends LoopBase<ServiceLoopOptions> implements SideLoop {
  readonly name = `service-${this.options.service}`;
  /** As Kubernetes last showed it to this leader. Null: it has not. */
  #seen: Slice | null = null;
  #failures = 0;
  #problem: { readonly why: string; readonly hint: string } | null = null;

  wakesOn(): string {
    return leads(this.options)
      ? JSON.stringify(decideSlice(this.#view(), this.options.role, this.#seen ?? UNSEEN))
      : "";
  }

  get troubles(): readonly KubernetesTrouble[] {
    if (this.#problem === null || !leads(this.options)) return [];
    const { why, hint } = this.#problem;
    const about = this.options.service;
    const primary = this.#missedPrimary();
    return primary === null
      ? [{ about, text: `The Service ${about} would not be updated after a failover: ${why}.`, hint }]
      : [
          {
            about,
            isAstray: true,
            text: `The Service ${about} may not point to the primary ${primary}: ${why}.`,
            hint,
          },
        ];
  }

  /** Its name, unless this is the standbys' Service, or the slice was last seen with its address. */
  #missedPrimary(): string | null {
    const { state, observations } = this.#view();
    if (this.options.role !== "primary" || state.reign === null) return null;
    const name = memberName(state, state.reign.primaryId);
    const ip = observations.get(state.reign.primaryId)?.status.pod?.ip;
    const isNamed = this.#seen?.endpoints.some((each) => each.name === name && each.ip === (ip ?? each.ip));
    return isNamed === true ? null : name;
  }

  #view(): SliceView {
    const snapshot = snapshotOf(this.options);
    return { ...snapshot, term: snapshot.raft.term, isWritable: writability(snapshot).isWritable };
  }

  async turn(): Promise<Pause> {
    if (!leads(this.options)) {
      [this.#seen, this.#failures, this.#problem] = [null, 0, null];
      return { until: () => leads(this.options) };
    }
    const found = await this.options.api.get("EndpointSlice", this.options.service);
    if (!found.ok) return this.#refused(found.error);
    this.#seen = readSlice(found.value);
    // Decided after the read, so that the view is at least as new as the slice's, or the term shows that it is not.
    if (!leads(this.options)) return 0;
    const decision = decideSlice(this.#view(), this.options.role, this.#seen);
    if (decision.reason === "other-cluster" || decision.reason === "newer-leader") {
      const forget = forgetCommand(this.options.services, found.value);
      const why =
        decision.reason === "other-cluster"
          ? `it belongs to another cluster, whose member ${decision.writer} wrote it`
          : "a newer Raft leader has written it";
      // A leader that was replaced learns of it within this time.
      return this.#failed(why, `Each cluster needs its own Services. If the other one is gone: '${forget}'.`);
    }
    if (decision.reason === "differs") {
      const written = await this.options.api.replace(withSlice(found.value, decision.slice));
      if (!written.ok) return this.#refused(written.error);
      this.#seen = readSlice(written.value);
      const pods = this.#seen.endpoints.map(({ name }) => name);
      this.options.log.info("kubernetes.service-written", { service: this.options.service, pods });
    }
    [this.#failures, this.#problem] = [0, null];
    return LOOK_MS;
  }

  #refused(failure: KubernetesFailure): number {
    if (failure.status === 404) this.#seen = null;
    const pauseMs = this.#failed(failure.why, hintOn(failure));
    return failure.status === 409 && this.#problem === null ? 0 : pauseMs;
  }

  #failed(why: string, hint: string): number {
    this.#failures += 1;
    if (this.#failures <= FAILURES_UNTOLD) return RETRY_MS;
    if (why !== this.#problem?.why)
      this.options.log.warn("kubernetes.service-not-kept", { service: this.options.service, why });
    this.#problem = { why, hint };
    return RETRY_MS;
  }
}
