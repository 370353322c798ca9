/**
 * Sends the audit trail to a syslog daemon. Each change and each refusal is sent by the member that received
 * the request.
 *
 * Committed changes are read from the stored events, starting after the last event that this member has
 * handled. So they survive a restart of the member, after which a change may be sent twice with the same id.
 * Refusals are known only to this process, and a limited number of them waits in memory.
 *
 * No request waits for the daemon. If the daemon is unreachable, the forwarder keeps retrying, and reports
 * the problem in the log and in the member's status.
 */

import { existsSync, readFileSync } from "node:fs";
import type { Clock } from "../../base/clock.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import type { Consensus, StoredEvent } from "../../cluster/consensus.ts";
import type { SyslogStatus } from "../../cluster/history/syslog-status.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { writeAtomically } from "../../disk/durable-file.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import {
  type EntryWithValues,
  formatLocalSyslog,
  formatSyslog,
  type SyslogSeverity,
  truncateEntryValues,
} from "./syslog-message.ts";

export interface SyslogConnection {
  /** Resolves once the message has left this process. The syslog protocol has no acknowledgements. */
  send(message: string): Promise<void>;
  close(): void;
}

/**
 * An entry of the audit trail as the API shows it. All of its fields are sent, not only those of this type.
 */
type AuditRecord = EntryWithValues & { readonly at: string; readonly outcome: string };

export interface SyslogForwarderOptions {
  /** The daemon's address, as written in the host's configuration file. */
  readonly target: string;
  readonly facility: number;
  readonly describeChange: (event: StoredEvent, state: ClusterState) => AuditRecord;
  /** Connects to the daemon. Rejects with the reason if the daemon cannot be reached. */
  readonly open: () => Promise<SyslogConnection>;
  /** The path of the file that stores this member's id and the id of the last event that it has handled. */
  readonly positionFile: string;
  readonly hostName: string;
  readonly version: string;
  readonly processId: number;
  readonly clock: Clock;
  readonly log: Log;
}

/** The maximum number of queued entries. If the queue is full, the oldest entry is lost. */
const QUEUE_LENGTH_MAX = 1_000;
const EVENTS_PER_READ = 500;
/**
 * How long the loop sleeps if nothing wakes it. It then checks again, because changes may have been applied
 * meanwhile.
 */
const POLL_INTERVAL_MS = 30_000;
/**
 * The length to which an entry is shortened. Daemons accept at least 2048 bytes, and by default 8192 or more.
 */
const ENTRY_LENGTH_MAX = 7_500;

interface AttachedMember {
  readonly consensus: Consensus;
  readonly memberId: MemberId;
}

export class SyslogForwarder extends LoopBase<SyslogForwarderOptions> implements SideLoop {
  readonly name = "syslog";
  readonly failureEvent = "audit.syslog-away";
  readonly retryMs = [500, 15_000] as const;
  readonly iterationOnStop = "interrupt";
  readonly reports = () => ({ syslog: this.status });
  readonly #queue: AuditRecord[] = [];
  #attachedMember: AttachedMember | null = null;
  #appliedIndex = 0;
  #connection: SyslogConnection | null = null;
  #isStopped = false;
  /** The id of the last event that was handled. Null until the id has been read from `positionFile`. */
  #lastHandledEventId: number | null = null;
  #sequence = 0;
  #lostCount = 0;
  #reportedLostCount = 0;

  get status(): SyslogStatus {
    return {
      target: this.options.target,
      problem: this.driver.failure?.problem ?? null,
      waiting: this.#queue.length,
      lost: this.#lostCount,
    };
  }

  /** Gives the forwarder access to the stored events, so that it starts to send committed changes too. */
  attach(consensus: Consensus, memberId: MemberId): void {
    this.#attachedMember = { consensus, memberId };
    this.driver.wake();
  }

  onChange(): void {
    const previousIndex = this.#appliedIndex;
    this.#appliedIndex = this.#attachedMember?.consensus.appliedIndex ?? 0;
    if (this.#appliedIndex !== previousIndex && this.driver.failure === null) this.driver.wake();
  }

  /** Queues an entry that only this member knows, such as a refusal. */
  enqueue(record: AuditRecord): void {
    this.#queue.push(record);
    if (this.#queue.length > QUEUE_LENGTH_MAX) {
      this.#queue.shift();
      this.#lostCount += 1;
    }
    if (this.driver.failure === null) this.driver.wake();
  }

  close(): void {
    this.#isStopped = true;
    this.#attachedMember = null;
    this.#connection?.close();
  }

  async iterate(): Promise<number> {
    try {
      await this.#sendLostCount();
      await this.#sendQueued();
      await this.#sendChanges();
      return POLL_INTERVAL_MS;
    } catch (error) {
      this.#connection?.close();
      this.#connection = null;
      throw error;
    }
  }

  async #sendLostCount(): Promise<void> {
    const lost = this.#lostCount;
    if (lost === this.#reportedLostCount) return;
    await this.#send("audit.lost", "error", {
      at: new Date(this.options.clock.wallMs()).toISOString(),
      lost: lost - this.#reportedLostCount,
    });
    this.#reportedLostCount = lost;
  }

  async #sendQueued(): Promise<void> {
    while (true) {
      const [record] = this.#queue;
      if (record === undefined) return;
      const { outcome } = record;
      const messageId = outcome === "changed" ? "audit.change" : `audit.${outcome}`;
      await this.#send(messageId, outcome === "refused" ? "warning" : "notice", record);
      // A full queue may have dropped the record while it was being sent.
      if (this.#queue[0] === record) this.#queue.shift();
    }
  }

  async #sendChanges(): Promise<void> {
    const source = this.#attachedMember;
    if (source === null) return;
    this.#lastHandledEventId ??= await this.#readPosition(source);
    while (source === this.#attachedMember) {
      const startEventId: number = this.#lastHandledEventId;
      const events = await this.#readEvents(source, startEventId);
      const [first] = events;
      if (first === undefined) return;
      if (startEventId > 0 && first.id > startEventId + 1) {
        // The missing events were removed from the store before they were sent. All of them are counted as
        // lost, because it is unknown how many of them were entries of the audit trail.
        this.#lostCount += first.id - startEventId - 1;
        this.#lastHandledEventId = first.id - 1;
        await this.#sendLostCount();
      }
      try {
        for (const event of events) {
          await this.#sendChange(event, source);
          this.#lastHandledEventId = event.id;
        }
      } finally {
        if (this.#lastHandledEventId !== startEventId) this.#savePosition(source);
      }
    }
  }

  /**
   * Reads the next stored events. A failed read returns no events instead of throwing, because it must not be
   * reported as a problem of the daemon.
   */
  async #readEvents({ consensus }: AttachedMember, afterId: number): Promise<readonly StoredEvent[]> {
    try {
      return await consensus.readEvents(afterId, EVENTS_PER_READ);
    } catch (error) {
      this.options.log.debug("audit.not-read", { error: String(error) });
      return [];
    }
  }

  async #sendChange(event: StoredEvent, { consensus, memberId }: AttachedMember): Promise<void> {
    if (event.audit?.member !== memberId) return;
    const record = this.options.describeChange(event, consensus.state);
    await this.#send("audit.change", "notice", record);
  }

  async #send(
    messageId: string,
    severity: SyslogSeverity,
    content: AuditRecord | { readonly at: string; readonly lost: number },
  ): Promise<void> {
    const { target, facility, open, hostName, version, processId } = this.options;
    this.#connection ??= await open();
    if (this.#isStopped) throw new Error("the member is being stopped");
    const format = target.startsWith("unix:") ? formatLocalSyslog : formatSyslog;
    const message = format({
      facility,
      severity,
      atMs: Date.parse(content.at),
      hostName,
      appName: "guacamole",
      processId,
      messageId,
      version,
      sequence: this.#sequence + 1,
      content: "values" in content ? truncateEntryValues(content, ENTRY_LENGTH_MAX) : content,
    });
    await this.#connection.send(message);
    this.#sequence += 1;
  }

  /**
   * Reads the id of the last handled event from `positionFile`. Returns 0 if another member wrote the file,
   * or if the file names an event that is newer than all stored events.
   */
  async #readPosition({ consensus, memberId }: AttachedMember): Promise<number> {
    const [id = "", text = ""] = readWords(this.options.positionFile);
    const savedEventId = Number(text);
    if (id !== memberId || !Number.isSafeInteger(savedEventId) || savedEventId < 1) return 0;
    const next = await consensus.readEvents(savedEventId - 1, 1);
    return next.length === 0 ? 0 : savedEventId;
  }

  #savePosition({ memberId }: AttachedMember): void {
    try {
      writeAtomically(this.options.positionFile, `${memberId} ${this.#lastHandledEventId}\n`, 0o600);
    } catch (error) {
      // The only consequence is that some changes are sent again after a restart.
      this.options.log.warn("audit.syslog-not-kept", { error: String(error) });
    }
  }
}

function readWords(file: string): readonly string[] {
  return existsSync(file) ? readFileSync(file, "utf8").trim().split(" ") : [];
}
