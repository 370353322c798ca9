/**
 * Supplies the files of brief timelines that a running server lacks (`postgres/wal/brief-timelines.ts`). A
 * standby gets them too, because it may be the upstream of others.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { walSizesOf } from "../../postgres/control-data.ts";
import { copyBriefSegment, needsCopy } from "../../postgres/wal/brief-segment-files.ts";
import { type BriefSegment, briefSegmentsOf } from "../../postgres/wal/brief-timelines.ts";
import type { WalSizes } from "../../postgres/wal/wal-segments.ts";
import type { SupervisorComponents } from "../components.ts";
import type { SupervisorReport } from "../socket/protocol.ts";

/** The wait before a copy, so that the first commits after a promotion have the disk to themselves. */
const COPY_DELAY_MS = 1_000;
/** The wait after a failure. It allows another attempt before a refused standby is cloned. */
const RETRY_DELAY_MS = 5_000;

export class BriefSegmentCopier {
  readonly #parts: SupervisorComponents;
  readonly #walDirectory: string;
  readonly #closing = new AbortController();
  #copying: Promise<void> | null = null;
  /** Why the last attempt has failed. Null if it has not. */
  #failure: string | null = null;
  /**
   * The files that the running server has had. A checkpoint removes a file first and its `.done` later, so one that
   * was made again in between would be archived.
   */
  #present: { readonly pid: number | undefined; readonly names: Set<string> } | null = null;

  constructor(parts: SupervisorComponents) {
    this.#parts = parts;
    this.#walDirectory = join(parts.paths.dataDirectory, "pg_wal");
  }

  /**
   * Begins to copy the missing files in the background, and returns that part of the supervisor's report. It
   * never rejects, and opens no file unless the retained WAL has a brief timeline.
   */
  async check(
    report: Pick<SupervisorReport, "ancestors" | "ancestorsOf" | "walFromLsn">,
  ): Promise<Pick<SupervisorReport, "isCopyingWal">> {
    const { ancestors, ancestorsOf: timeline, walFromLsn } = report;
    if (timeline === null || walFromLsn === undefined) return {};
    try {
      const control = await this.#parts.data.readControl();
      if (control !== null && this.#copying === null) {
        const sizes = walSizesOf(control);
        const missing = briefSegmentsOf({ timeline, ancestors }, sizes.segmentBytes).filter(
          (segment) =>
            segment.startLsn >= walFromLsn &&
            !this.#hasHad(segment) &&
            needsCopy(this.#walDirectory, segment, sizes),
        );
        if (missing.length === 0) this.#failure = null;
        else
          this.#copying = this.#copy(missing, sizes).finally(() => {
            this.#copying = null;
          });
      }
    } catch (error) {
      this.#recordFailure(error);
    }
    // Standbys wait for a reported copy, so one that keeps failing is not reported.
    return this.#copying !== null && this.#failure === null ? { isCopyingWal: true } : {};
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#copying;
  }

  /**
   * Checks whether the server has had the segment's file since its start. One without a `.done` file does not count,
   * because a promotion may be about to rename it.
   */
  #hasHad({ name }: BriefSegment): boolean {
    const names = this.#presentNames();
    const exists = (path: string) => existsSync(join(this.#walDirectory, path));
    if (!names.has(name) && exists(name) && exists(`archive_status/${name}.done`)) names.add(name);
    return names.has(name);
  }

  #presentNames(): Set<string> {
    const pid = this.#parts.postmaster.running?.pid;
    if (this.#present === null || this.#present.pid !== pid) this.#present = { pid, names: new Set() };
    return this.#present.names;
  }

  async #copy(segments: readonly BriefSegment[], sizes: WalSizes): Promise<void> {
    const { postmaster, clock, log } = this.#parts;
    const { signal } = this.#closing;
    const pid = postmaster.running?.pid;
    // Data is rewound or replaced only while its server is stopped.
    const isSameData = () => pid !== undefined && postmaster.running?.pid === pid && !signal.aborted;
    try {
      await clock.sleep(this.#failure === null ? COPY_DELAY_MS : RETRY_DELAY_MS, signal);
      for (const segment of segments) {
        if (!(await copyBriefSegment(this.#walDirectory, segment, sizes, isSameData))) continue;
        this.#presentNames().add(segment.name);
        log.info("supervisor.wal.brief-copied", { wal: segment.name });
      }
      this.#failure = null;
    } catch (error) {
      if (!signal.aborted) this.#recordFailure(error);
    }
  }

  #recordFailure(error: unknown): void {
    const why = messageOf(error);
    if (why !== this.#failure) this.#parts.log.warn("supervisor.wal.brief-not-copied", { why });
    this.#failure = why;
  }
}
