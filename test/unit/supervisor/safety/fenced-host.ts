/**
 * A host for the real `HostFence`, with the real fencing state and promotion record in files. PostgreSQL is a model that does the worst that it may: it
 * reconnects whenever it can, and no reload ends a stream. Each wait of the fence stays open until the test ends it.
 */

import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { ManagedSettings } from "../../../../src/cluster/managed-settings.ts";
import type { RunningPostmaster } from "../../../../src/supervisor/postmaster.ts";
import {
  effectiveSettings,
  INITIAL_FENCING_STATE,
  mayUseSettingsBeforeFsync,
} from "../../../../src/supervisor/safety/fencing-state.ts";
import { FencingStore, parseFencingState } from "../../../../src/supervisor/safety/fencing-store.ts";
import { HostFence, type HostFencePorts } from "../../../../src/supervisor/safety/host-fence.ts";
import { PromotionRecord } from "../../../../src/supervisor/safety/promotion-record.ts";
import type { SupervisorRequest } from "../../../../src/supervisor/socket/protocol.ts";
import { RequestRefused } from "../../../../src/supervisor/socket/refused.ts";
import { clusterState, epoch as epochOf } from "../../../support/situation.ts";

export type FenceRequest = SupervisorRequest<"pledge" | "configure" | "promote" | "reload">;

/** `outcome` is "done", or the code of the refusal. It is null while the request is under way. */
export interface Sent {
  readonly request: FenceRequest;
  outcome: string | null;
}

interface Stored {
  readonly settings: ManagedSettings;
  readonly epoch: number;
}

const SILENT_LOG = { error() {}, warn() {}, info() {}, debug() {} };

export const pledge = (epoch: number): FenceRequest => ({ kind: "pledge", epoch: epochOf(epoch) });

export const promote = (epoch: number, needsLease = false): FenceRequest => ({
  kind: "promote",
  epoch: epochOf(epoch),
  timelines: [],
  needsLease,
});

export function configure(epoch: number, role: "following" | "alone", more = {}): FenceRequest {
  const settings: ManagedSettings = {
    memberName: "m2",
    clusterId: clusterState().clusterId,
    listenAddresses: "127.0.0.1",
    port: 5432,
    socketDirectory: "/run",
    upstream: role === "following" ? { host: "m1", port: 5432 } : null,
    synchronousStandbyNames: null,
  };
  return { kind: "configure", epoch: epochOf(epoch), timelines: [], settings, reloads: true, ...more };
}

export class FencedHost {
  /** The open waits, oldest first. */
  waits: { readonly name: string; readonly end: () => void }[] = [];
  /** The calls of the other components, in order. */
  readonly calls: string[] = [];
  /** The broken invariants. */
  readonly faults: string[] = [];
  readonly sent: Sent[] = [];
  leasedEpoch: number | null = null;
  isDiskFull = false;
  isKeyUnremovable = false;
  isRestarting = false;
  isReplacingData = false;
  hasForeignServer = false;
  /** A server that the supervisor finds only when it looks for one, as after a start by `pg_ctl`. */
  isServerUnnoticed = false;
  server: RunningPostmaster | null = null;
  hasStandbySignal = true;
  /** The epoch for which the running server got the promote signal. */
  promotedIn: number | null = null;
  /** The epoch whose WAL the running server receives. */
  receives: number | null = null;
  stored: Stored | null = null;
  /** How often the WAL receiver was terminated. */
  terminations = 0;
  readonly warnings: unknown[] = [];

  readonly #directory: string;
  #fence!: HostFence;
  #memberNumber = 1;
  #serverCount = 0;
  #reportedPledge = 0;
  #lastStoredAt = -1;
  #senders = new Map<ManagedSettings, { readonly at: number; readonly memberNumber: number }>();
  #syncedSettings: Stored | null = null;
  /** The upstream in PostgreSQL's files, and the one that it has read. That of ALTER SYSTEM needs no key. */
  #written: { readonly epoch: number; readonly needsKey: boolean } | null = null;
  #loaded: { readonly epoch: number; readonly needsKey: boolean } | null = null;
  #keyEpoch: number | null = null;

  constructor(directory: string) {
    this.#directory = directory;
    rmSync(this.#fencingFile, { force: true });
    rmSync(join(directory, "promotion.json"), { force: true });
    this.startServer();
    this.replaceSupervisor();
  }

  get #fencingFile(): string {
    return join(this.#directory, "promises.json");
  }

  /** The fencing state that the next supervisor would read. */
  get onDisk() {
    const file = this.#fencingFile;
    return existsSync(file) ? parseFencingState(readFileSync(file, "utf8"), file) : INITIAL_FENCING_STATE;
  }

  get mayBePrimary(): boolean {
    return this.#fence.mayBePrimary;
  }

  /** Sends a request, and lets it run up to its first wait. */
  async send(request: FenceRequest): Promise<Sent> {
    const sent: Sent = { request, outcome: null };
    const [fence, memberNumber] = [this.#fence, this.#memberNumber];
    if (request.kind === "configure")
      this.#senders.set(request.settings, { at: this.sent.length, memberNumber });
    this.sent.push(sent);
    const carryOut = async () => {
      if (request.kind === "configure")
        await fence.configure(request, () => memberNumber === this.#memberNumber);
      else if (request.kind === "pledge") await fence.pledge(request.epoch);
      else if (request.kind === "promote") await fence.promote(request);
      else fence.reload();
    };
    carryOut().then(
      () => {
        sent.outcome = "done";
        if (request.kind === "pledge") this.#reportedPledge = Math.max(this.#reportedPledge, request.epoch);
        if (request.kind !== "reload")
          this.#require(this.onDisk.newestEpoch >= request.epoch, "an accepted epoch is on disk");
        this.#check();
      },
      (error: unknown) => {
        sent.outcome = error instanceof RequestRefused ? error.code : String(error);
        this.#require(
          error instanceof RequestRefused || this.isDiskFull || this.isKeyUnremovable,
          `no request fails with ${error}`,
        );
      },
    );
    await this.#settle();
    return sent;
  }

  /** Sends a request, and ends all waits. */
  async finish(request: FenceRequest): Promise<string | null> {
    const sent = await this.send(request);
    while (this.waits.length > 0) await this.endWait();
    return sent.outcome;
  }

  async endWait(index = 0): Promise<void> {
    this.waits.splice(index, 1)[0]?.end();
    await this.#settle();
  }

  /** The supervisor is killed in its waits, and another one begins with its files. PostgreSQL keeps running. */
  replaceSupervisor(): void {
    this.waits = [];
    this.#fence = new HostFence(this.#ports());
    this.#check();
  }

  replaceMember(): void {
    this.#memberNumber += 1;
  }

  /** The host boots, without what was not synced, and starts PostgreSQL as a standby. */
  cutPower(): void {
    this.stopServer();
    this.stored = this.#syncedSettings;
    this.leasedEpoch = null;
    this.isDiskFull = false;
    rmSync(join(this.#directory, "promotion.json"), { force: true });
    this.replaceSupervisor();
    this.#apply();
    this.startServer();
    this.#check();
  }

  startServer(): void {
    this.#serverCount += 1;
    this.server = { pid: this.#serverCount, startedAtMs: 0, startTicks: 1 };
    this.hasStandbySignal = true;
    this.#load();
  }

  stopServer(): void {
    this.server = null;
    this.promotedIn = null;
    this.receives = null;
  }

  /** A server that has the promote signal leaves recovery. */
  completePromotion(): void {
    if (this.promotedIn !== null) this.hasStandbySignal = false;
  }

  /** Somebody gives the standby an upstream with ALTER SYSTEM. */
  alterSystem(epoch: number): void {
    this.#written = { epoch, needsKey: false };
    this.#load();
  }

  #ports(): HostFencePorts {
    const host = this;
    const store = new FencingStore(this.#fencingFile);
    const note = (name: string) => () => void this.calls.push(name);
    const requireValidLease = (epoch: number) => {
      if (this.leasedEpoch !== epoch) throw new RequestRefused("no-lease", "there is no lease");
      return { epoch: epochOf(epoch), untilMs: 1, durationMs: 1 };
    };
    let needsLease = false;
    return {
      store,
      promotionRecord: new PromotionRecord(join(this.#directory, "promotion.json"), this.server, SILENT_LOG),
      leases: {
        requireValidLease,
        beginAsPrimary: async (epoch) => {
          requireValidLease(epoch);
          await this.#wait("lease");
          requireValidLease(epoch);
        },
      },
      postmaster: {
        get running() {
          return host.isServerUnnoticed ? null : host.server;
        },
        adopt: () => {
          this.isServerUnnoticed = false;
        },
        reload: () => {
          this.#load();
          return this.server !== null;
        },
        terminateWalReceiver: () => {
          this.terminations += 1;
          this.receives = null;
          this.#connect();
        },
      },
      configuration: {
        get effective() {
          return host.#effective();
        },
        store: (settings, epoch) => this.#store({ settings, epoch }),
        apply: () => this.#apply(),
        removePledgedUpstreamKeys: () => this.#updateKey(),
      },
      hasStandbySignal: () => this.hasStandbySignal,
      stopImmediately: async () => {
        await this.#wait("stop");
        this.stopServer();
      },
      signalPromotion: (epoch) => {
        const { newestEpoch, pledgedEpoch, walEpoch } = this.onDisk;
        this.#require(epoch >= newestEpoch, "F4: only the newest epoch is promoted");
        this.#require(epoch > pledgedEpoch, "F5: no promotion follows a pledge");
        this.#require(walEpoch === epoch, "F2: the epoch is on disk before its WAL is written");
        this.#require(!needsLease || this.leasedEpoch === epoch, "F6: a promotion has its lease");
        this.calls.push("signal");
        this.promotedIn = epoch;
        this.#syncedSettings = this.stored;
      },
      work: {
        abortUpTo: (epoch) => void this.calls.push(`abort up to ${epoch}`),
        refuseForeignServer: () => {
          if (this.hasForeignServer) throw new RequestRefused("running", "another server runs");
        },
        onReload: note("reloaded"),
        onCutOff: note("cut off"),
        prepareToFollow: () => this.#wait("prepare to follow"),
        prepareSettings: () => this.#wait("prepare settings"),
        isRestarting: () => this.isRestarting,
        refuseUnfitData: () => {
          if (this.isReplacingData) throw new RequestRefused("unavailable", "the data is being replaced");
        },
        preparePromotion: () => this.#wait("prepare promotion"),
        onPromotionBegun: (request) => {
          needsLease = request.needsLease;
          this.calls.push("promotion begun");
        },
      },
      log: { ...SILENT_LOG, warn: (...line) => this.warnings.push(line) },
    };
  }

  #effective(): ManagedSettings | null {
    return this.stored && effectiveSettings(this.onDisk, this.stored.settings, epochOf(this.stored.epoch));
  }

  #store(stored: Stored): void {
    const { settings, epoch } = stored;
    const { at = -1, memberNumber } = this.#senders.get(settings) ?? {};
    const { request } = this.sent[at] ?? {};
    const needsLease = request?.kind === "configure" && request.needsLease === true;
    this.#require(at > this.#lastStoredAt, "F1: the last settings win");
    this.#require(memberNumber === this.#memberNumber, "F1: a replaced member changes no settings");
    this.#require(!this.isRestarting, "F1: the settings stay during a restart in place");
    this.#require(!this.isReplacingData, "F1: no epoch is recorded for data that is being replaced");
    this.#require(epoch >= this.onDisk.newestEpoch, "F4: no settings of a stale epoch are accepted");
    this.#require(settings.upstream === null || this.promotedIn === null, "F2: a primary gets no upstream");
    this.#require(!needsLease || this.leasedEpoch === epoch, "F6: a primary alone has its lease");
    const previousEpoch = this.stored === null ? undefined : epochOf(this.stored.epoch);
    const isSyncedLater = mayUseSettingsBeforeFsync(this.onDisk, previousEpoch, epochOf(epoch));
    this.#syncedSettings = isSyncedLater ? this.stored : stored;
    this.#lastStoredAt = at;
    this.stored = stored;
    this.#apply();
  }

  #apply(): void {
    if (this.isDiskFull) throw new Error("ENOSPC");
    this.#updateKey();
    this.#written = this.#keyEpoch === null ? null : { epoch: this.#keyEpoch, needsKey: true };
  }

  #updateKey(): void {
    if (this.isKeyUnremovable) throw new Error("EIO");
    this.#keyEpoch = this.#effective()?.upstream == null ? null : (this.stored?.epoch ?? null);
  }

  #load(): void {
    this.#loaded = this.#written;
    this.#connect();
  }

  #connect(): void {
    const upstream = this.#loaded;
    const canLogIn = upstream !== null && (!upstream.needsKey || upstream.epoch === this.#keyEpoch);
    if (this.server !== null && this.promotedIn === null && canLogIn) this.receives = upstream.epoch;
  }

  #wait(name: string): Promise<void> {
    return new Promise((end) => this.waits.push({ name, end }));
  }

  async #settle(): Promise<void> {
    await new Promise(setImmediate);
    this.#check();
  }

  #check(): void {
    const { pledgedEpoch, walEpoch } = this.onDisk;
    const [pledged, { receives, promotedIn }] = [this.#reportedPledge, this];
    this.#require(pledgedEpoch >= pledged, "F3: a reported pledge is on disk");
    this.#require(receives === null || receives > pledged, "F5: no WAL of a pledged epoch arrives");
    this.#require(promotedIn === null || promotedIn > pledged, "F5: no primary of a pledged epoch runs");
    this.#require(
      receives === null || receives <= walEpoch,
      "F1: an epoch is on disk before its WAL arrives",
    );
  }

  #require(isKept: boolean, invariant: string): void {
    if (!isKept) this.faults.push(invariant);
  }
}
