/**
 * What happens to one cluster, told in tests that follow each other, with a writer that remembers every acknowledged row from the
 * beginning to the end. Where the members run, who extends it says.
 *
 * A test that fails prints what the members logged, and those after it say at once that they had no chance.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import type { ClusterDocument } from "../../src/api/status/cluster-documents.ts";
import type { ApiClient } from "../../src/cli/client/client.ts";
import { isWritableAndAllStreaming } from "../../src/demo/local-cluster.ts";
import { type LedgerOptions, type LedgerServer, LedgerWriter } from "../../src/postgres/ledger-writer.ts";
import { currentStatus } from "./current-status.ts";
import { WAIT_MS_MAX } from "./limits.ts";
import { realClock } from "./postgres/postgres-clock.ts";

const POLL_MS = 100;
/** The writers cost processor time for as long as a story lasts. The fault tests have faster ones. */
const WRITER_PAUSE_MS = 12;
export const LOGIN = { username: "ledger", password: "kept-nowhere-but-here", database: "ledger" };

export abstract class ClusterStory {
  #ledger: LedgerWriter | null = null;
  #failedIn: string | null = null;

  /** What any member says of the cluster; null: none answers. */
  abstract seenByAny(): Promise<ClusterDocument | null>;
  /** Waits, however busy the machine is. */
  async until(what: string, condition: () => Promise<boolean>): Promise<void> {
    for (let waitedMs = 0; waitedMs < WAIT_MS_MAX; waitedMs += POLL_MS) {
      if (await condition()) return;
      await Bun.sleep(POLL_MS);
    }
    throw new Error(`waited in vain until ${what}`);
  }

  /** Waits until nothing is in the way. `SHOW=1` prints what is, whenever that changes. */
  async untilNoneOf(what: string, obstacles: () => Promise<readonly string[]>): Promise<void> {
    let last = "";
    for (const deadlineMs = realClock.nowMs() + WAIT_MS_MAX; realClock.nowMs() < deadlineMs;) {
      const found = await obstacles();
      if (found.length === 0) return;
      const text = found.join("\n");
      if (text !== last && process.env["SHOW"] === "1") process.stdout.write(`until ${what}:\n${text}\n`);
      last = text;
      await Bun.sleep(10 * POLL_MS);
    }
    throw new Error(`waited in vain until ${what}:\n${last}`);
  }

  /** Prints what the members logged, and what else explains a failure. */
  protected abstract printLogs(part: string): Promise<void>;
  protected abstract removeCluster(): Promise<void>;

  /** The API of the member of this name, where the story can reach it directly. */
  protected apiOf(_name: string): ApiClient | undefined {
    return undefined;
  }

  /** Waits until the status is as wanted. The member that answers first applies what the test has changed through another one. */
  async seen(what: string, isWanted: (seen: ClusterDocument) => boolean): Promise<ClusterDocument> {
    let found: ClusterDocument | null = null;
    let caughtUp: string | null = null;
    await this.until(what, async () => {
      found = await this.seenByAny();
      if (found === null) return false;
      if (found.freshness.answeredBy !== caughtUp) {
        caughtUp = found.freshness.answeredBy;
        const api = this.apiOf(caughtUp);
        if (api !== undefined) found = (await currentStatus(api)) ?? found;
      }
      return isWanted(found);
    });
    if (found === null) throw new Error(`never seen: ${what}`);
    return found;
  }

  async now(): Promise<ClusterDocument> {
    return this.seen("a member answers", () => true);
  }

  /** @returns the cluster as it was then: a moment later a standby may be connecting again. */
  async untilWhole(): Promise<ClusterDocument> {
    return this.seen("the primary takes writes and everybody else streams", isWritableAndAllStreaming);
  }

  /**
   * Warnings come from the members' reports, which follow a change a moment later. So a test waits for their end. `no-failover` stays
   * while failovers are paused, and may with fewer than three servers.
   */
  async untilNoWarning(codes = /./): Promise<void> {
    await this.untilNoneOf("no warning is left", async () => {
      const { warnings, pauses, members } = await this.now();
      const mayFailOver = pauses.length === 0 && members.filter(({ role }) => role !== "witness").length > 2;
      return warnings
        .filter(({ code }) => codes.test(code) && (mayFailOver || code !== "no-failover"))
        .map(({ text }) => text);
    });
  }

  /** From now on rows are written, through everything that happens. The role and its database exist. */
  async writeTo(servers: readonly LedgerServer[], how: Partial<LedgerOptions> = {}): Promise<void> {
    this.#ledger = new LedgerWriter({
      ...LOGIN,
      servers,
      writers: 2,
      pauseMs: WRITER_PAUSE_MS,
      clock: realClock,
      ...how,
    });
    await this.#ledger.createTable();
    this.#ledger.start();
    await this.untilWritesGoOn();
  }

  get ledger(): LedgerWriter {
    if (this.#ledger === null) throw new Error("nothing was written yet");
    return this.#ledger;
  }

  /** Some rows more are acknowledged from this moment on. */
  async untilWritesGoOn(rows = 20): Promise<void> {
    const ledger = this.ledger;
    const before = ledger.acknowledged.length;
    await this.until("writes go on", async () => ledger.acknowledged.length >= before + rows);
  }

  /** Each row that was ever acknowledged is on the primary. */
  async expectNothingLost(): Promise<void> {
    expect(this.ledger.acknowledged.length).toBeGreaterThan(0);
    expect(await this.ledger.findMissingRows()).toEqual([]);
  }

  /** Runs one part of the story. */
  async play(part: string, body: () => Promise<void>): Promise<void> {
    if (this.#failedIn !== null)
      throw new Error(`not played: this cluster was left half way by '${this.#failedIn}'`);
    try {
      await body();
    } catch (error) {
      this.#failedIn = part;
      await this.printLogs(part);
      process.stdout.write(`\n${JSON.stringify(await this.seenByAny(), null, 1)}\n`);
      throw error;
    }
  }

  async remove(): Promise<void> {
    await this.#ledger?.stop();
    await this.#ledger?.close();
    await this.removeCluster();
  }
}

type Part<Story> = (sentence: string, body: (story: Story) => Promise<void>) => void;

/**
 * A cluster that the parts share, in their order. It is made before the first and removed after the last.
 *
 * @param refusal why it cannot be played here; null: it can.
 */
export function describeStory<Story extends ClusterStory>(
  title: string,
  make: () => Story,
  tell: (part: Part<Story>) => void,
  refusal: string | null = null,
): void {
  describe.skipIf(refusal !== null)(refusal === null ? title : `${title} (${refusal})`, () => {
    let made: Story | null = null;
    beforeAll(() => {
      made = make();
    });
    afterAll(async () => {
      await made?.remove();
    });
    tell((sentence, body) => {
      test(sentence, async () => {
        if (made === null) throw new Error("the cluster could not be made");
        const story = made;
        await story.play(sentence, () => body(story));
      });
    });
  });
}
