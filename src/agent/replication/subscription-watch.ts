/**
 * Watches all subscriptions on the primary, including those that were created with SQL, for the warnings in
 * `guacamole status`. It also drops the leftover slots of dropped subscriptions on their publishers.
 */

import type { Result } from "../../base/result.ts";
import type { Message } from "../../cluster/monitoring/server-messages.ts";
import { leftSlots, placeOfSlot } from "../../cluster/replication/left-slots.ts";
import { declaredSubscriptions } from "../../cluster/replication/paused-subscriptions.ts";
import type {
  ExposedTable,
  ExposedTables,
  LeftSlot,
  NoteLeftSlot,
  PublisherAccess,
  SubscriptionSample,
  SubscriptionTrouble,
} from "../../cluster/replication/subscriptions.ts";
import { type DatabaseSpec, databaseSpecOf } from "../../cluster/roles/declared.ts";
import { maskedText } from "../../cluster/spec/secrets.ts";
import { judgeLeftSlot, type LeftSlotVerdict } from "../../decision/replication/judge-left-slot.ts";
import { errorIn, type Progress, progressAfter } from "../../decision/replication/subscription-progress.ts";
import { record } from "../members/note-for-record.ts";
import { type OwnMember, servesWrites } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

type Publisher = Parameters<typeof judgeLeftSlot>[1];

export interface SubscriptionWatchOptions extends OwnMember {
  /**
   * The queries to the local PostgreSQL and to publishers. Each rejects if the local PostgreSQL cannot be
   * queried.
   */
  readonly catalog: {
    /**
     * Returns a sample of each subscription.
     * @param declared the declared databases, for a thorough check, which also queries each database and its
     * publishers. Null for a quick check.
     */
    sampleSubscriptions(
      declared: Readonly<Record<string, DatabaseSpec>> | null,
    ): Promise<readonly SubscriptionSample[]>;
    logTail(): Promise<readonly Message[]>;
    /** Returns the publishers of those subscriptions on this server that use a slot of this name. */
    slotHolders(slot: string): Promise<readonly PublisherAccess[]>;
    /**
     * Drops the slots that `choose` selects on a publisher. The error says why the publisher does not answer.
     */
    dropSlots(
      access: PublisherAccess,
      choose: (server: Publisher) => readonly string[],
    ): Promise<Result<Publisher, string>>;
    close(): Promise<void>;
  };
}

const LOOK_MS = 5_000;
/** The interval between thorough checks, and between all checks while there is no subscription. */
const CALM_MS = 60_000;
const ERROR_MAX = 300;

export class SubscriptionWatch extends LoopBase<SubscriptionWatchOptions> implements SideLoop {
  readonly name = "subscriptions";
  readonly needsPostgres = true;
  readonly atStop = "interrupt";
  readonly retryMs = LOOK_MS;
  #progress = new Map<number, Progress>();
  /**
   * For each subscription's OID, the tables whose code would run as the superuser, according to the last
   * thorough check.
   */
  #exposed = new Map<number, ExposedTables | undefined>();
  /**
   * For each subscription's OID, the last LSN that the subscription has received. PostgreSQL forgets that LSN
   * when the connection ends.
   */
  #received = new Map<number, number>();
  #troubles: readonly SubscriptionTrouble[] = [];
  #leftSlots: readonly SubscriptionTrouble[] = [];
  #lookedAtMs = Number.NEGATIVE_INFINITY;
  #thoroughAtMs = 0;

  get troubles(): readonly SubscriptionTrouble[] {
    return [...this.#troubles, ...this.#leftSlots];
  }

  /**
   * Records the leftover slot of a subscription in the cluster state. Below feature level 7, nothing can be
   * recorded.
   */
  readonly noteLeft: NoteLeftSlot = async (left, id) => {
    if (this.options.consensus.state.featureLevel < 7) return;
    const leftSlot = { ...left, receivedLsn: Math.max(left.receivedLsn, this.#received.get(id) ?? 0) };
    if (!(await record(this.options, { kind: "note-left-slot", leftSlot, isGone: false })))
      throw new Error("its publisher does not answer, and its slot could not be saved in the cluster state");
  };

  /**
   * True if any subscription has lost its connection or is failing, even briefly. Its slot may then be gone.
   */
  get isAnyUnwell(): boolean {
    return [...this.#progress.values()].some(({ unwellSinceMs }) => unwellSinceMs !== null);
  }

  close(): Promise<void> {
    return this.options.catalog.close();
  }

  async turn(): Promise<Pause> {
    const { consensus, clock } = this.options;
    const isPrimary = () => servesWrites(this.options);
    if (!isPrimary()) {
      this.#progress.clear();
      this.#received.clear();
      this.#troubles = [];
      this.#leftSlots = [];
      this.#lookedAtMs = Number.NEGATIVE_INFINITY;
      return { until: isPrimary };
    }
    const hasAny = () =>
      this.#progress.size +
        declaredSubscriptions(consensus.state.spec.declared).length +
        leftSlots(consensus.state).length >
      0;
    const atMostMs = this.#lookedAtMs + CALM_MS - clock.nowMs();
    if (!hasAny() && atMostMs > 0) return { until: () => hasAny() || !isPrimary(), atMostMs };
    await this.#look(clock.nowMs());
    this.#leftSlots = (
      await Promise.all(leftSlots(consensus.state).map((each) => this.#dropLeft(each)))
    ).flat();
    return LOOK_MS;
  }

  /**
   * Tries to drop a leftover slot on its publisher.
   * @returns a problem that says why the slot remains. The list is empty if the slot is gone.
   */
  async #dropLeft(leftSlot: LeftSlot): Promise<readonly SubscriptionTrouble[]> {
    const { catalog, consensus } = this.options;
    const { database, subscription, slot } = leftSlot;
    const name = placeOfSlot(leftSlot);
    const isHeld = (await catalog.slotHolders(slot)).some(
      ({ source }) => placeOfSlot({ slot, source }) === name,
    );
    // The cluster state is read again before a drop, because an operator may confirm that the slot is to stay
    // while the publisher is being queried.
    const isNoted = () => leftSlots(consensus.state).some((each) => placeOfSlot(each) === name);
    const judge = (server: Publisher) => judgeLeftSlot(leftSlot, server, isHeld);
    const asked = await catalog.dropSlots(leftSlot, (server) => (isNoted() ? judge(server).drops : []));
    const { drops, stays, isTaken }: LeftSlotVerdict = asked.ok
      ? judge(asked.value)
      : {
          drops: [],
          stays: `its publisher cannot be queried (${maskedText(asked.error).slice(0, ERROR_MAX)})`,
        };
    // If the subscription was declared again, it uses the slot rightly, and the record is removed. A stall of
    // that subscription is reported separately.
    const isDropped =
      databaseSpecOf(consensus.state.spec.declared, database)?.subscriptions?.[subscription] === null;
    const isGone = isHeld ? !isDropped : stays === null && drops.length === 0;
    if (isNoted() && (isGone || (isTaken === true && leftSlot.receivedLsn > 0)))
      await record(this.options, {
        kind: "note-left-slot",
        leftSlot: { ...leftSlot, receivedLsn: 0 },
        isGone,
      });
    return stays === null ? [] : [{ database, name, kind: "left-slot", detail: stays }];
  }

  async #look(nowMs: number): Promise<void> {
    const { catalog, consensus } = this.options;
    const isThorough = nowMs >= this.#thoroughAtMs;
    if (isThorough) this.#thoroughAtMs = nowMs + CALM_MS;
    const samples = await catalog.sampleSubscriptions(
      isThorough ? (consensus.state.spec.declared?.databases ?? {}) : null,
    );
    this.#lookedAtMs = nowMs;
    this.#progress = new Map(
      samples.map((each) => [each.id, progressAfter(this.#progress.get(each.id) ?? null, each, nowMs)]),
    );
    this.#exposed = new Map(samples.map(({ id, exposed }) => [id, exposed ?? this.#exposed.get(id)]));
    this.#received = new Map(
      samples.map(({ id, receivedLsn }) => [id, receivedLsn ?? this.#received.get(id) ?? 0]),
    );
    const isStalled = [...this.#progress.values()].some(({ stall }) => stall !== null);
    const tail = isStalled ? await catalog.logTail() : [];
    this.#troubles = samples.flatMap((sample): readonly SubscriptionTrouble[] => {
      const { database, name, isEnabled, isSafe } = sample;
      const stall = this.#progress.get(sample.id)?.stall ?? null;
      const error = stall === null ? null : errorIn(tail, sample);
      const said =
        error === null ? "" : `. PostgreSQL's last error: ${maskedText(error).slice(0, ERROR_MAX)}`;
      return [
        ...(stall === null ? [] : [{ database, name, kind: "stalled", detail: `${stall}${said}` } as const]),
        ...(isSafe || !isEnabled ? [] : [{ database, name, kind: "unsafe", detail: "" } as const]),
      ];
    });
    // These problems come last, because only the first few problems are reported. Release 0.4.0 would mistake
    // their kinds for `unsafe`, so they need feature level 7.
    if (consensus.state.featureLevel >= 7)
      this.#troubles = [
        ...this.#troubles,
        ...samples.flatMap((each) => exposuresOf(each, this.#exposed.get(each.id))),
      ];
  }
}

function exposuresOf(
  { database, name }: SubscriptionSample,
  exposed: ExposedTables | undefined,
): readonly SubscriptionTrouble[] {
  const told = (kind: SubscriptionTrouble["kind"], tables: readonly ExposedTable[] = []) =>
    tables.length === 0
      ? []
      : [
          {
            database,
            name,
            kind,
            detail: tables.map(({ table, role }) => `${table} (role ${role})`).join(", "),
          },
        ];
  return [...told("exposed", exposed?.here), ...told("exposed-source", exposed?.atSource)];
}
