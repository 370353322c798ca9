/**
 * Re-archives a WAL file that the archive check finds missing. One member after another is asked to offer its
 * copy to the archive, which means to run `archive_command` on it. The decisions are in
 * `decision/backup/decide-offer.ts`.
 */
import type { MemberId } from "../../base/ids.ts";
import { REARCHIVE_WAL } from "../../cluster/backup/calls.ts";
import type { ArchiveCheckVerdict } from "../../cluster/backup/checked-wal.ts";
import type { CallHost, RequestOf } from "../../cluster/host-calls.ts";
import { memberName } from "../../cluster/state.ts";
import {
  isMoreInformative,
  type MissingFile,
  type RearchiveRound,
  whyRearchive,
} from "../../decision/backup/decide-offer.ts";
import type { ThisMember } from "../this-member.ts";

export interface WalRearchiverOptions extends ThisMember {
  readonly ask: CallHost;
}

export class WalRearchiver {
  readonly #options: WalRearchiverOptions;
  #lastRound: RearchiveRound | null = null;
  #isRearchiving = false;

  constructor(options: WalRearchiverOptions) {
    this.#options = options;
  }

  /**
   * Returns the `refused` field of a `ArchiveCheckVerdict`: the member whose copy of this file the archive
   * did not accept in the last round, and why. Returns an empty object if there was no such refusal.
   */
  refusalOf(wal: string): Pick<NonNullable<ArchiveCheckVerdict["missing"]>, "refused"> {
    if (this.#lastRound?.wal !== wal || this.#lastRound.memberId === null) return {};
    const { result, memberId } = this.#lastRound;
    if (result !== "refused" && result !== "cut-short" && result !== "other") return {};
    return { refused: { member: memberName(this.#options.consensus.state, memberId), result } };
  }

  /**
   * Asks one member after another to archive the missing WAL file again, if that is due. The call blocks for
   * as long as the archive hangs.
   * @param holders the members that may have the complete file.
   * @returns whether the archive has the file afterwards.
   */
  async offer(
    { wal, why }: MissingFile,
    holders: readonly MemberId[],
    request: Omit<RequestOf<"offer-wal">, "wal">,
  ): Promise<boolean> {
    const { ask, clock, log } = this.#options;
    const reason = this.#isRearchiving ? null : whyRearchive({ wal, why }, this.#lastRound, clock.nowMs());
    if (reason === null || holders.length === 0) return false;
    this.#isRearchiving = true;
    let mostInformative: Pick<RearchiveRound, "result" | "memberId"> = { result: "not-here", memberId: null };
    try {
      for (const memberId of holders) {
        const answer = await ask(memberId, REARCHIVE_WAL, { ...request, wal });
        if (!answer.ok) log.info("archive.offer-failed", { wal, memberId, error: answer.error });
        else if (isMoreInformative(answer.value, mostInformative.result))
          mostInformative = { result: answer.value, memberId };
        if (mostInformative.result === "same" || mostInformative.result === "other") break;
      }
    } finally {
      this.#lastRound = { wal, why, ...mostInformative, atMs: clock.nowMs() };
      this.#isRearchiving = false;
    }
    log.info("archive.offered-again", { wal, why: reason, ...mostInformative });
    return mostInformative.result === "same";
  }
}
