/**
 * The fence on one host. Only this class answers a request to pledge, accepts a member's settings, and promotes
 * PostgreSQL, and it keeps the following whatever the member asks. The member says which rule applies, and
 * whether it needs a lease.
 *
 * - A pledge is on disk before it is reported (F3). After it, PostgreSQL neither receives WAL of that epoch nor
 *   is promoted in it (F5).
 * - A server is promoted only for the newest epoch that this host knows (F4), and then gets no upstream (F2).
 * - A primary that needs a lease is promoted, and acknowledges by itself, only while the lease is valid (F6).
 *
 * Another request can run at every `await`. So each method checks after its last `await`, and then acts without
 * another one. A pledge waits for no other request.
 *
 * One other class stores a pledge: `HostUpgrade`, for the epoch in which `pg_upgrade` wrote the data that it puts
 * in place. That pledge has no WAL to cut off, because PostgreSQL is stopped and cannot start until it is on disk.
 */

import type { Epoch } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import { type ManagedSettings, receivesWal } from "../../cluster/managed-settings.ts";
import type { Configuration } from "../configuration.ts";
import type { Postmaster } from "../postmaster.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { notRunning, RequestRefused, refuseIf, refuseSuperseded, unavailable } from "../socket/refused.ts";
import {
  refusePledged,
  refuseStale,
  withNewestEpoch,
  withPledge,
  withSettings,
  withWalEpoch,
} from "./fencing-state.ts";
import type { FencingStore } from "./fencing-store.ts";
import type { LeaseManager } from "./lease-manager.ts";
import type { PromotionRecord } from "./promotion-record.ts";

type ConfigureRequest = SupervisorRequest<"configure">;
type PromoteRequest = SupervisorRequest<"promote">;

export interface HostFencePorts {
  readonly store: FencingStore;
  readonly promotionRecord: PromotionRecord;
  readonly leases: Pick<LeaseManager, "beginAsPrimary" | "requireValidLease">;
  readonly postmaster: Pick<Postmaster, "running" | "adopt" | "reload" | "terminateWalReceiver">;
  /** PostgreSQL's configuration files, which are rendered from `effectiveSettings`. */
  readonly configuration: Pick<Configuration, "effective" | "store" | "apply" | "removePledgedUpstreamKeys">;
  /** Whether the data directory has `standby.signal`, which PostgreSQL removes during its promotion. */
  readonly hasStandbySignal: () => boolean;
  /** Resolves when all processes of PostgreSQL have exited. */
  readonly stopImmediately: () => Promise<void>;
  /** Sends the promote signal, which cannot be taken back. */
  readonly signalPromotion: (epoch: Epoch) => void;
  readonly work: OtherWork;
  readonly log: Log;
}

/** What the supervisor's other components do around these requests. They may delay or refuse, but never allow. */
export interface OtherWork {
  /** Aborts the clones, rewinds and fetches of this epoch and of older ones. */
  readonly abortUpTo: (epoch: Epoch) => void;
  /** Throws if a server that this supervisor does not manage runs on the data. */
  readonly refuseForeignServer: () => void;
  readonly onReload: () => void;
  /** Called when a pledge has cut a running standby off. */
  readonly onCutOff: () => void;
  /** Prepares the WAL files of a standby that is about to receive WAL of a new epoch. */
  readonly prepareToFollow: (fork: ConfigureRequest["fork"]) => Promise<void>;
  readonly prepareSettings: (settings: ManagedSettings) => Promise<void>;
  /** Whether the primary is between the stop and the start of a restart in place. */
  readonly isRestarting: () => boolean;
  /** Throws if the data is being replaced, or must not get WAL under these settings. */
  readonly refuseUnfitData: (settings: ManagedSettings) => void;
  readonly preparePromotion: () => Promise<void>;
  /** Called when the promotion is certain, before its epoch is recorded. */
  readonly onPromotionBegun: (request: PromoteRequest) => void;
}

export class HostFence {
  readonly #ports: HostFencePorts;
  #configureQueue: Promise<unknown> = Promise.resolve();

  constructor(ports: HostFencePorts) {
    this.#ports = ports;
  }

  /** Whether PostgreSQL runs, and is the primary or has been asked to become it. */
  get mayBePrimary(): boolean {
    const { postmaster, promotionRecord, hasStandbySignal } = this.#ports;
    const { running } = postmaster;
    return running !== null && (promotionRecord.isOn(running) || !hasStandbySignal());
  }

  /**
   * Records on disk that this server accepts no more WAL of `epoch` or of earlier epochs, and then cuts off
   * such WAL.
   */
  async pledge(epoch: Epoch): Promise<void> {
    const { store, configuration, postmaster, stopImmediately, work, log } = this.#ports;
    store.save(withPledge(store.current, epoch));
    work.abortUpTo(epoch);
    try {
      configuration.removePledgedUpstreamKeys();
    } catch (error) {
      // The next status reports the pledge, and nobody asks for it again. So only a stop keeps WAL out now.
      await stopImmediately();
      throw error;
    }
    try {
      configuration.apply();
    } catch (error) {
      // This happens on a full disk, and the pledge still holds: a WAL receiver cannot log in without the key
      // that was removed above, and the files are written before PostgreSQL follows any upstream again.
      log.warn("supervisor.pledge.files-not-written", { epoch, error: String(error) });
    }
    postmaster.adopt();
    if (postmaster.running === null) return work.refuseForeignServer();
    // A promotion cannot be cancelled, so as soon as recovery finished the server would accept writes in the
    // epoch that was just fenced.
    if (this.mayBePrimary) {
      log.warn("supervisor.pledge.ends-promotion", { epoch });
      return await stopImmediately();
    }
    const settings = configuration.effective;
    // Without stored settings the server's upstream is unknown, so only stopping the server keeps WAL out.
    if (settings === null) return await stopImmediately();
    // The reload is not postponed, because PostgreSQL may run with WAL sources that need no key and that no
    // settings name any more, as after `ALTER SYSTEM`.
    if (!postmaster.reload() || settings.upstream !== null) return;
    postmaster.terminateWalReceiver(settings.memberName);
    work.onCutOff();
  }

  /** Makes PostgreSQL read its configuration files. @throws {RequestRefused} if it does not run. */
  reload(): void {
    const { configuration, postmaster, work } = this.#ports;
    if (!postmaster.reload()) throw notRunning();
    work.onReload();
    const settings = configuration.effective;
    // After its upstream is removed, PostgreSQL does not stop the WAL receiver while replay waits at a
    // commit, or while the receiver waits at the end of a timeline. So the supervisor terminates the
    // receiver.
    if (settings?.upstream === null) postmaster.terminateWalReceiver(settings.memberName);
  }

  /**
   * Runs `configure` requests one after the other, because an earlier request may take longer than a later
   * one, and the last one must win (F1).
   *
   * A promotion that is part of the request runs before the next request, too. Until the promotion has
   * recorded its epoch, settings of an older epoch would not be refused.
   *
   * @param isCurrentMember returns false once a newer member process has replaced the requesting one.
   */
  configure(request: ConfigureRequest, isCurrentMember: () => boolean): Promise<{ readonly wentOn?: true }> {
    const { store } = this.#ports;
    const { epoch, timelines, reloads, promotes } = request;
    const configured = this.#configureQueue.then(async () => {
      await this.#acceptSettings(request, isCurrentMember);
      if (reloads !== true) return {};
      try {
        this.reload();
        if (promotes !== undefined) await this.promote({ kind: "promote", epoch, timelines, ...promotes });
      } finally {
        // This writes to disk only if the reload or the promotion has failed. Otherwise the epoch is recorded
        // already.
        store.save(withNewestEpoch(store.current, epoch));
      }
      return { wentOn: true } as const;
    });
    this.#configureQueue = configured.catch(() => undefined);
    return configured;
  }

  async #acceptSettings(request: ConfigureRequest, isCurrentMember: () => boolean): Promise<void> {
    const { store, configuration, leases, work } = this.#ports;
    const { epoch, settings } = request;
    if (receivesWal(settings) && epoch > store.current.walEpoch) await work.prepareToFollow(request.fork);
    // This early check keeps a request that will be refused from installing its access rules.
    this.#refuseWrongRole(settings);
    // The epoch may have ended long ago without this host knowing. Only a valid lease proves that it has not
    // (F6).
    if (request.needsLease === true) await leases.beginAsPrimary(epoch);
    await work.prepareSettings(settings);
    // No `await` follows, so these checks and the change are one step.
    this.#refuseWrongRole(settings);
    if (request.needsLease === true) leases.requireValidLease(epoch);
    // A new member process relies on the `synchronous_standby_names` that it has seen, so the process that it
    // has replaced must not change that setting (F1).
    refuseSuperseded(isCurrentMember);
    work.refuseUnfitData(settings);
    const state = store.current;
    refuseIf(receivesWal(settings) ? refusePledged(state, epoch) : refuseStale(state, epoch));
    store.save(withSettings(state, request));
    configuration.store(settings, epoch);
  }

  #refuseWrongRole({ upstream }: ManagedSettings): void {
    if (this.#ports.work.isRestarting())
      throw unavailable("PostgreSQL is being restarted in place right now");
    // A server that is or becomes the primary must not get an upstream: the WAL that it writes would be
    // attributed to the epoch that it was asked to follow (F2).
    if (upstream !== null && this.mayBePrimary)
      throw new RequestRefused(
        "running",
        "PostgreSQL is the primary or is being promoted, and must be stopped before it can become a standby",
      );
  }

  /** Promotes PostgreSQL for an epoch that is neither stale nor pledged. The request can be repeated. */
  async promote(request: PromoteRequest): Promise<void> {
    const { store, leases, postmaster, promotionRecord, hasStandbySignal, signalPromotion, work } =
      this.#ports;
    const { epoch, needsLease } = request;
    refuseIf(refusePledged(store.current, epoch));
    if (needsLease) {
      await leases.beginAsPrimary(epoch);
      refuseIf(refusePledged(store.current, epoch));
    }
    await work.preparePromotion();
    // No `await` follows, so these checks and the promotion are one step.
    refuseIf(refusePledged(store.current, epoch));
    if (needsLease) leases.requireValidLease(epoch);
    postmaster.adopt();
    const { running } = postmaster;
    if (running === null) throw notRunning();
    promotionRecord.recordAskedToPromote(running);
    work.onPromotionBegun(request);
    store.save(withWalEpoch(store.current, request));
    if (hasStandbySignal()) signalPromotion(epoch);
  }
}
