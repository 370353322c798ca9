/**
 * A loop on each member with PostgreSQL that disconnects stray writers after the member has been the primary
 * (`decision/kubernetes/decide-stray-writers.ts`). At all other times it sleeps.
 */
import { acceptsSessions } from "../../cluster/observation.ts";
import { standbysForReaders } from "../../decision/kubernetes/decide-slice.ts";
import {
  decideStrayWriters,
  NO_ABSENCE,
  updateAbsence,
  type WritersRecord,
} from "../../decision/kubernetes/decide-stray-writers.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { snapshotOf, type ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";
import type { KubernetesApi } from "./kubernetes-port.ts";
import { readSlice } from "./slice-object.ts";
import type { WritersRecordStore } from "./writers-record-file.ts";

export interface StrayWritersLoopOptions extends ThisMember {
  readonly api: KubernetesApi;
  /** The name of the primary's Service. */
  readonly service: string;
  readonly podIp: string;
  readonly store: WritersRecordStore;
  /** Terminates the clients' sessions that began before this time, and counts those that have to wait. */
  readonly endEarlierSessions: (wallMs: number) => Promise<{ readonly ended: number; readonly left: number }>;
}

const CHECK_INTERVAL_MS = 1_000;

export class StrayWritersLoop extends LoopBase<StrayWritersLoopOptions> implements SideLoop {
  readonly name = "stray-writers";
  readonly retryMs = CHECK_INTERVAL_MS;
  #record = this.options.store.read();
  #absence = NO_ABSENCE;
  #hasDisconnectedEarly = false;

  /** Whether a session that begins now on this standby would be terminated later. */
  get mayGetWriters(): boolean {
    return this.#record?.podIp === this.options.podIp && this.#record.followedAtMs === null;
  }

  wakeKey(): string {
    return String(this.#isAppointed);
  }

  get #isAppointed(): boolean {
    return this.options.consensus.state.reign?.primaryId === this.options.selfId;
  }

  async iterate(): Promise<IterationPause> {
    const { podIp, selfId, clock } = this.options;
    const decision = decideStrayWriters({
      podIp,
      isAppointed: this.#isAppointed,
      record: this.#record,
      absence: this.#absence,
      getsReaders: standbysForReaders(snapshotOf(this.options)).some(({ id }) => id === selfId),
      hasDisconnectedEarly: this.#hasDisconnectedEarly,
      nowWallMs: clock.wallMs(),
    });
    if (decision.reason === "is-primary") [this.#absence, this.#hasDisconnectedEarly] = [NO_ABSENCE, false];
    this.#remember(decision.record);
    switch (decision.reason) {
      case "no-writers":
        return { until: () => this.#isAppointed };
      case "is-primary":
        return { until: () => !this.#isAppointed };
      case "service-may-lag":
        await this.#readSlice();
        return CHECK_INTERVAL_MS;
      case "usual-lag-is-over":
        this.#hasDisconnectedEarly = true;
        await this.#disconnect(clock.wallMs());
        return 0;
      case "service-has-followed":
        if (await this.#disconnect(decision.record.followedAtMs)) this.#remember(null);
        return CHECK_INTERVAL_MS;
    }
  }

  async #readSlice(): Promise<void> {
    const { api, service, podIp, clock } = this.options;
    const read = await api.get("EndpointSlice", service);
    const slice = read.ok ? readSlice(read.value) : null;
    this.#absence = updateAbsence(this.#absence, slice, podIp, clock.nowMs());
    if (!read.ok)
      throw new Error(`it is unknown whether the Service ${service} has left this pod: ${read.error.why}`);
  }

  /** @returns whether no session from before that time is left. */
  async #disconnect(wallMs: number): Promise<boolean> {
    const { status, endEarlierSessions, service, log } = this.options;
    const postgres = status()?.postgres;
    if (postgres?.kind !== "standby" || !acceptsSessions(postgres)) return false;
    const { ended, left } = await endEarlierSessions(wallMs);
    if (ended > 0) log.info("kubernetes.sessions-ended", { service, ended });
    return left === 0;
  }

  /** The record changes in memory first, so that a full disk keeps no writer here. */
  #remember(record: WritersRecord | null): void {
    if (JSON.stringify(record) === JSON.stringify(this.#record)) return;
    this.#record = record;
    this.options.store.write(record);
  }
}
