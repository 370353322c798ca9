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
import { writeWhole } from "../../disk/durable-file.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import {
  formatLocalSyslog,
  formatSyslog,
  type SyslogSeverity,
  type WithValues,
  withinLength,
} from "./syslog-message.ts";

export interface SyslogLink {
  /** Resolves once the message has left this process. The syslog protocol has no acknowledgements. */
  send(message: string): Promise<void>;
  close(): void;
}

/**
 * An entry of the audit trail as the API shows it. All of its fields are sent, not only those of this type.
 */
type AuditRecord = WithValues & { readonly at: string; readonly outcome: string };

export interface SyslogForwarderOptions {
  /** The daemon's address, as written in the host's configuration file. */
  readonly target: string;
  readonly facility: number;
  readonly describeChange: (event: StoredEvent, state: ClusterState) => AuditRecord;
  /** Connects to the daemon. Rejects with the reason if the daemon cannot be reached. */
  readonly open: () => Promise<SyslogLink>;
  /** The path of the file that stores this member's id and the id of the last event that it has handled. */
  readonly sentFile: string;
  readonly hostName: string;
  readonly version: string;
  readonly processId: number;
  readonly clock: Clock;
  readonly log: Log;
}

/** The maximum number of queued entries. If the queue is full, the oldest entry is lost. */
const WAITING_MAX = 1_000;
const EVENTS_AT_ONCE = 500;
/**
 * How long the loop sleeps if nothing wakes it. It then checks again, because changes may have been applied
 * meanwhile.
 */
const LOOK_MS = 30_000;
/**
 * The length to which an entry is shortened. Daemons accept at least 2048 bytes, and by default 8192 or more.
 */
const LENGTH_MAX = 7_500;

interface Source {
  readonly consensus: Consensus;
  readonly memberId: MemberId;
}

export class SyslogForwarder extends LoopBase<SyslogForwarderOptions> implements SideLoop {
  readonly name = "syslog";
  readonly failureEvent = "audit.syslog-away";
  readonly retryMs = [500, 15_000] as const;
  readonly atStop = "interrupt";
  readonly reports = () => ({ syslog: this.status });
  readonly #waiting: AuditRecord[] = [];
  #source: Source | null = null;
  #appliedIndex = 0;
  #link: SyslogLink | null = null;
  #isStopped = false;
  /** The id of the last event that was handled. Null until the id has been read from `sentFile`. */
  #sentUpTo: number | null = null;
  #sequence = 0;
  #lost = 0;
  #lostTold = 0;

  get status(): SyslogStatus {
    return {
      target: this.options.target,
      problem: this.driver.failure?.problem ?? null,
      waiting: this.#waiting.length,
      lost: this.#lost,
    };
  }

  /** Gives the forwarder access to the stored events, so that it starts to send committed changes too. */
  attach(consensus: Consensus, memberId: MemberId): void {
    this.#source = { consensus, memberId };
    this.driver.wake();
  }

  onChange(): void {
    const before = this.#appliedIndex;
    this.#appliedIndex = this.#source?.consensus.appliedIndex ?? 0;
    if (this.#appliedIndex !== before && this.driver.failure === null) this.driver.wake();
  }

  /** Queues an entry that only this member knows, such as a refusal. */
  tell(record: AuditRecord): void {
    this.#waiting.push(record);
    if (this.#waiting.length > WAITING_MAX) {
      this.#waiting.shift();
      this.#lost += 1;
    }
    if (this.driver.failure === null) this.driver.wake();
  }

  close(): void {
    this.#isStopped = true;
    this.#source = null;
    this.#link?.close();
  }

  async turn(): Promise<number> {
    try {
      await this.#sendLost();
      await this.#sendWaiting();
      await this.#sendChanges();
      return LOOK_MS;
    } catch (error) {
      this.#link?.close();
      this.#link = null;
      throw error;
    }
  }

  async #sendLost(): Promise<void> {
    const lost = this.#lost;
    if (lost === this.#lostTold) return;
    await this.#send("audit.lost", "error", {
      at: new Date(this.options.clock.wallMs()).toISOString(),
      lost: lost - this.#lostTold,
    });
    this.#lostTold = lost;
  }

  async #sendWaiting(): Promise<void> {
    while (true) {
      const [record] = this.#waiting;
      if (record === undefined) return;
      const { outcome } = record;
      const messageId = outcome === "changed" ? "audit.change" : `audit.${outcome}`;
      await this.#send(messageId, outcome === "refused" ? "warning" : "notice", record);
      // A full queue may have dropped the record while it was being sent.
      if (this.#waiting[0] === record) this.#waiting.shift();
    }
  }

  async #sendChanges(): Promise<void> {
    const source = this.#source;
    if (source === null) return;
    this.#sentUpTo ??= await this.#readSent(source);
    while (source === this.#source) {
      const before: number = this.#sentUpTo;
      const events = await this.#read(source, before);
      const [first] = events;
      if (first === undefined) return;
      if (before > 0 && first.id > before + 1) {
        // The missing events were removed from the store before they were sent. All of them are counted as
        // lost, because it is unknown how many of them were entries of the audit trail.
        this.#lost += first.id - before - 1;
        this.#sentUpTo = first.id - 1;
        await this.#sendLost();
      }
      try {
        for (const event of events) {
          await this.#sendChange(event, source);
          this.#sentUpTo = event.id;
        }
      } finally {
        if (this.#sentUpTo !== before) this.#keepSent(source);
      }
    }
  }

  /**
   * Reads the next stored events. A failed read returns no events instead of throwing, because it must not be
   * reported as a problem of the daemon.
   */
  async #read({ consensus }: Source, afterId: number): Promise<readonly StoredEvent[]> {
    try {
      return await consensus.readEvents(afterId, EVENTS_AT_ONCE);
    } catch (error) {
      this.options.log.debug("audit.not-read", { error: String(error) });
      return [];
    }
  }

  async #sendChange(event: StoredEvent, { consensus, memberId }: Source): Promise<void> {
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
    this.#link ??= await open();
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
      content: "values" in content ? withinLength(content, LENGTH_MAX) : content,
    });
    await this.#link.send(message);
    this.#sequence += 1;
  }

  /**
   * Reads the id of the last handled event from `sentFile`. Returns 0 if another member wrote the file, or if
   * the file names an event that is newer than all stored events.
   */
  async #readSent({ consensus, memberId }: Source): Promise<number> {
    const [id = "", text = ""] = readWords(this.options.sentFile);
    const upTo = Number(text);
    if (id !== memberId || !Number.isSafeInteger(upTo) || upTo < 1) return 0;
    const next = await consensus.readEvents(upTo - 1, 1);
    return next.length === 0 ? 0 : upTo;
  }

  #keepSent({ memberId }: Source): void {
    try {
      writeWhole(this.options.sentFile, `${memberId} ${this.#sentUpTo}\n`, 0o600);
    } catch (error) {
      // The only consequence is that some changes are sent again after a restart.
      this.options.log.warn("audit.syslog-not-kept", { error: String(error) });
    }
  }
}

function readWords(file: string): readonly string[] {
  return existsSync(file) ? readFileSync(file, "utf8").trim().split(" ") : [];
}
