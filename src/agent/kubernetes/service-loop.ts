/**
 * A loop on the Raft leader that maintains the EndpointSlice of one Service. It writes immediately when the
 * desired endpoints change, and also checks the slice at an interval.
 */

import type { KubernetesProblem } from "../../cluster/kubernetes/pod.ts";
import { memberName } from "../../cluster/state.ts";
import { writability } from "../../decision/cluster-snapshot.ts";
import {
  decideSlice,
  type ServiceRole,
  type Slice,
  type SliceView,
} from "../../decision/kubernetes/decide-slice.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { isReadyLeader, snapshotOf, type ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";
import { type KubernetesApi, type KubernetesFailure, remedyForFailure } from "./kubernetes-port.ts";
import { readSlice, releaseServicesCommand, type ServiceNames, withSlice } from "./slice-object.ts";

export interface ServiceLoopOptions extends ThisMember {
  readonly api: KubernetesApi;
  readonly services: ServiceNames;
  readonly role: ServiceRole;
  /** The name of the Service that this loop maintains. */
  readonly service: string;
}

/** The slice is checked regularly because somebody else may change it. */
const CHECK_INTERVAL_MS = 5_000;
const RETRY_MS = 1_000;
/**
 * The number of consecutive failures that are not reported, because an API server may restart or a request
 * may be lost.
 */
const UNREPORTED_FAILURES_MAX = 2;
const EMPTY_SLICE: Slice = { stamp: null, endpoints: [] };

export class ServiceLoop extends LoopBase<ServiceLoopOptions> implements SideLoop {
  readonly name = `service-${this.options.service}`;
  /**
   * The slice as this leader last read or wrote it. Null if it has not read the slice yet, or the slice does
   * not exist.
   */
  #lastSlice: Slice | null = null;
  #failures = 0;
  #problem: { readonly why: string; readonly hint: string } | null = null;

  wakeKey(): string {
    return isReadyLeader(this.options)
      ? JSON.stringify(decideSlice(this.#view(), this.options.role, this.#lastSlice ?? EMPTY_SLICE))
      : "";
  }

  get troubles(): readonly KubernetesProblem[] {
    if (this.#problem === null || !isReadyLeader(this.options)) return [];
    const { why, hint } = this.#problem;
    const about = this.options.service;
    const primary = this.#primaryMissingFromSlice();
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

  /**
   * Returns the primary's name if the Service may not point to the primary. Returns null for the standbys'
   * Service, without a primary, or if the slice was last seen with the primary's address.
   */
  #primaryMissingFromSlice(): string | null {
    const { state, observations } = this.#view();
    if (this.options.role !== "primary" || state.reign === null) return null;
    const name = memberName(state, state.reign.primaryId);
    const ip = observations.get(state.reign.primaryId)?.status.pod?.ip;
    const isListed = this.#lastSlice?.endpoints.some(
      (each) => each.name === name && each.ip === (ip ?? each.ip),
    );
    return isListed === true ? null : name;
  }

  #view(): SliceView {
    const snapshot = snapshotOf(this.options);
    return { ...snapshot, term: snapshot.raft.term, isWritable: writability(snapshot).isWritable };
  }

  async iterate(): Promise<IterationPause> {
    if (!isReadyLeader(this.options)) {
      [this.#lastSlice, this.#failures, this.#problem] = [null, 0, null];
      return { until: () => isReadyLeader(this.options) };
    }
    const sliceResult = await this.options.api.get("EndpointSlice", this.options.service);
    if (!sliceResult.ok) return this.#handleApiFailure(sliceResult.error);
    this.#lastSlice = readSlice(sliceResult.value);
    // The decision is made after the read. So this member's view is at least as new as the slice, or else the
    // slice's term shows that it is not.
    if (!isReadyLeader(this.options)) return 0;
    const decision = decideSlice(this.#view(), this.options.role, this.#lastSlice);
    if (decision.reason === "other-cluster" || decision.reason === "newer-leader") {
      const releaseCommand = releaseServicesCommand(this.options.services, sliceResult.value);
      const why =
        decision.reason === "other-cluster"
          ? `it belongs to another cluster, whose member ${decision.writer} wrote it`
          : "a newer Raft leader has written it";
      // The first failures are not reported. A leader that was replaced learns of its replacement within that
      // time, and so raises no warning.
      return this.#countFailure(
        why,
        `Each cluster needs its own Services. If the other one is gone: '${releaseCommand}'.`,
      );
    }
    if (decision.reason === "differs") {
      const written = await this.options.api.replace(withSlice(sliceResult.value, decision.slice));
      if (!written.ok) return this.#handleApiFailure(written.error);
      this.#lastSlice = readSlice(written.value);
      const pods = this.#lastSlice.endpoints.map(({ name }) => name);
      this.options.log.info("kubernetes.service-written", { service: this.options.service, pods });
    }
    [this.#failures, this.#problem] = [0, null];
    return CHECK_INTERVAL_MS;
  }

  #handleApiFailure(failure: KubernetesFailure): number {
    if (failure.status === 404) this.#lastSlice = null;
    const pauseMs = this.#countFailure(failure.why, remedyForFailure(failure));
    return failure.status === 409 && this.#problem === null ? 0 : pauseMs;
  }

  #countFailure(why: string, hint: string): number {
    this.#failures += 1;
    if (this.#failures <= UNREPORTED_FAILURES_MAX) return RETRY_MS;
    if (why !== this.#problem?.why)
      this.options.log.warn("kubernetes.service-not-kept", { service: this.options.service, why });
    this.#problem = { why, hint };
    return RETRY_MS;
  }
}
