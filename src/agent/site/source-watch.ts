/**
 * Probes the source of a standby cluster, and puts the result into the member's status. The standby leader
 * always probes. Another member probes only while it or the standby leader is not streaming.
 */

import type { Epoch } from "../../base/ids.ts";
import type { Position } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { sourceOf } from "../../cluster/site/followed-reign.ts";
import type {
  Comparison,
  Following,
  Source,
  SourcePrimary,
  SourceStatus,
} from "../../cluster/site/following.ts";
import { type Sightings, withLook } from "../../cluster/site/sightings.ts";
import { wayBackHere } from "../../cluster/site/site-major.ts";
import type { SourceLook } from "../../cluster/site/source-facts.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { outsideUpstream } from "../../decision/desired-settings.ts";
import { streamingHead } from "../../decision/site/follow-source.ts";
import { isHeadOfStranger, positionToCompare } from "../../decision/site/same-history.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import type { SupervisorRequest } from "../../supervisor/socket/protocol.ts";
import type { OwnMember } from "../own-member.ts";
import type { SupervisorPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface SourceWatchOptions extends OwnMember {
  readonly supervisor: Pick<SupervisorPort, "request">;
  /** Called when the result has changed in more than its WAL positions. */
  readonly onNews: () => void;
}

/**
 * The pauses between probes. `calm` applies to a standby leader that streams, and to any member during a
 * clone, a halt or a rollback window. `searching` applies to a standby leader that does not stream, and
 * `helping` to the other members.
 */
const PAUSES_MS = { calm: 5_000, searching: 500, helping: 1_000 } as const;

/** Builds the supervisor request that probes all hosts of a source. */
export function sourceQuestion(
  state: Pick<ClusterState, "clusterId">,
  source: Source,
): SupervisorRequest<"look-at-source"> {
  return {
    kind: "look-at-source",
    hosts: source.hosts.map((address) => outsideUpstream(state, source, address)),
  };
}

export class SourceWatch extends LoopBase<SourceWatchOptions> implements SideLoop {
  readonly name = "source";
  /** A stop does not wait for a probe, which changes nothing and takes seconds if a host is unresponsive. */
  readonly atStop = "leave";
  readonly reports = () => ({ source: this.status });
  #status: SourceStatus | null = null;
  #lastFound: SourceStatus["lastFound"];
  #remembered: { readonly epoch: Epoch; readonly sightings: Sightings } | null = null;

  /** The result of the last probe. Null if this member is not probing now. */
  get status(): SourceStatus | null {
    return this.options.consensus.state.following == null ? null : this.#status;
  }

  wakesOn(): string {
    const { state } = this.options.consensus;
    return state.following == null
      ? ""
      : JSON.stringify([state.following.epoch, this.#duty(), sourceOf(state)]);
  }

  /** Returns which of `PAUSES_MS` applies to this member, or null if it need not probe. */
  #duty(): keyof typeof PAUSES_MS | null {
    const { consensus, selfId, status } = this.options;
    const { following } = consensus.state;
    if (following == null) return null;
    const own = status();
    const isStreaming = own?.postgres.kind === "standby" && own.postgres.walReceiver?.status === "streaming";
    // Streaming alone is not enough. A stream continues through a failover of the source, on a timeline that
    // is not recorded yet.
    const isFed =
      isStreaming &&
      own.promises.walEpoch === following.epoch &&
      own.postgres.timeline === following.history.timeline;
    // A clone takes hours, and a halt or a rollback window lasts until an operator acts, so frequent probes
    // would not help.
    const canWait =
      own?.work?.kind === "clone" || following.halt !== undefined || wayBackHere(consensus.state) !== null;
    if (following.headId === selfId) return isFed || canWait ? "calm" : "searching";
    if (isFed && streamingHead(consensus) !== null) return null;
    const isHeadCopying = consensus.observations.get(following.headId)?.status.work?.kind === "clone";
    return canWait || isHeadCopying ? "calm" : "helping";
  }

  async turn(): Promise<Pause> {
    const { state } = this.options.consensus;
    const source = sourceOf(state);
    if (state.following == null || source === null || this.#duty() === null) {
      if (state.following == null) this.#lastFound = undefined;
      this.#tell(null);
      return { until: () => this.#duty() !== null };
    }
    this.#tell(await this.#look(state, state.following, source));
    return PAUSES_MS[this.#duty() ?? "helping"];
  }

  async #look(state: ClusterState, { epoch }: Following, source: Source): Promise<SourceStatus> {
    const { status, clock, selfId } = this.options;
    // The member's status is read before the probe. The primary's position is then at least as recent, so a
    // lower position means that the source was reset to an earlier state.
    const own = status();
    const lookedAtMs = clock.wallMs();
    const { primary, hosts } = await this.#ask(state, source);
    if (primary !== null)
      this.#lastFound = { atMs: lookedAtMs, timeline: primary.timeline, lsn: primary.lsn };
    const standby = own?.postgres.kind === "standby" && own.promises.walEpoch === epoch ? own.postgres : null;
    const end =
      own?.postgres.kind === "standby"
        ? { timeline: own.postgres.timeline, lsn: own.postgres.receivedLsn }
        : null;
    const sightings = withLook(
      this.#remembered?.epoch === epoch ? this.#remembered.sightings : {},
      hosts,
      end,
    );
    this.#remembered = { epoch, sightings };
    const wanted = own !== null && isHeadOfStranger({ state, selfId }) ? positionToCompare(state, own) : null;
    return {
      ...sightings,
      ...(wanted === null || primary === null
        ? {}
        : { compared: await this.#compare(state, source, primary, wanted) }),
      epoch,
      primary,
      hosts,
      lookedAtMs,
      ...(standby !== null && standby.timeline === primary?.timeline
        ? { receivedLsn: standby.receivedLsn }
        : {}),
      ...(this.#lastFound === undefined ? {} : { lastFound: this.#lastFound }),
    };
  }

  async #compare(
    state: ClusterState,
    source: Source,
    primary: SourcePrimary,
    position: Position,
  ): Promise<Comparison> {
    const { address, timeline, ancestors } = primary;
    if (primary.lsn < position.lsn) return { ...position, likeness: "other" };
    const question = {
      kind: "compare-with-source",
      source: outsideUpstream(state, source, address),
      timeline,
      ancestors,
      lsn: position.lsn,
    } as const;
    try {
      return { ...position, likeness: (await ask(this.options.supervisor, question)).likeness };
    } catch (error) {
      return { ...position, likeness: null, problem: messageOf(error) };
    }
  }

  async #ask(state: ClusterState, source: Source): Promise<SourceLook> {
    const notAsked = (why: string): SourceLook => ({
      primary: null,
      hosts: source.hosts.map((address) => ({
        address,
        state: "failed",
        problem: `it was not checked: ${why}`,
      })),
    });
    try {
      return (await ask(this.options.supervisor, sourceQuestion(state, source))).sourceLook;
    } catch (error) {
      return notAsked(messageOf(error));
    }
  }

  #tell(status: SourceStatus | null): void {
    const isNews = gistOf(status) !== gistOf(this.#status);
    this.#status = status;
    if (isNews) this.options.onNews();
  }
}

/**
 * Returns a text that changes with every change of the status that must be published at once. WAL positions
 * that merely advance do not change it.
 */
function gistOf(status: SourceStatus | null): string {
  if (status === null) return "";
  const { epoch, primary, hosts, compared, receivedLsn = 0 } = status;
  const found = primary === null ? null : { ...primary, lsn: receivedLsn > primary.lsn, walFromLsn: null };
  return JSON.stringify([epoch, found, compared, hosts.map(({ state }) => state)]);
}
