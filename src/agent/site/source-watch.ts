/**
 * Probes the source of a standby cluster, and puts the result into the member's status. The standby leader
 * always probes. Another member probes only while it or the standby leader is not streaming.
 */

import type { Epoch } from "../../base/ids.ts";
import type { Position } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { standbySiteRollbackWindowOf } from "../../cluster/site/site-major.ts";
import { sourceOf } from "../../cluster/site/source-epoch.ts";
import type { SourceProbeResult } from "../../cluster/site/source-facts.ts";
import { type SourceProbeHistory, withProbeResult } from "../../cluster/site/source-probe-history.ts";
import type {
  Source,
  SourcePrimary,
  SourceStatus,
  StandbyClusterState,
  WalComparison,
} from "../../cluster/site/standby-cluster.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { remoteUpstream } from "../../decision/desired-settings.ts";
import { streamingStandbyLeader } from "../../decision/site/follow-source.ts";
import { isStandbyLeaderOfExternalSource, positionToCompare } from "../../decision/site/same-history.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import type { SupervisorRequest } from "../../supervisor/socket/protocol.ts";
import type { SupervisorPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";

export interface SourceWatchOptions extends ThisMember {
  readonly supervisor: Pick<SupervisorPort, "request">;
  /** Called when the result has changed in more than its WAL positions. */
  readonly onResultChange: () => void;
}

/**
 * The pauses between probes. `calm` applies to a standby leader that streams, and to any member during a
 * clone, a halt or a rollback window. `searching` applies to a standby leader that does not stream, and
 * `helping` to the other members.
 */
const PROBE_INTERVALS_MS = { calm: 5_000, searching: 500, helping: 1_000 } as const;

/** Builds the supervisor request that probes all hosts of a source. */
export function sourceProbeRequest(
  state: Pick<ClusterState, "clusterId">,
  source: Source,
): SupervisorRequest<"look-at-source"> {
  return {
    kind: "look-at-source",
    hosts: source.hosts.map((address) => remoteUpstream(state, source, address)),
  };
}

export class SourceWatch extends LoopBase<SourceWatchOptions> implements SideLoop {
  readonly name = "source";
  /** A stop does not wait for a probe, which changes nothing and takes seconds if a host is unresponsive. */
  readonly iterationOnStop = "leave";
  readonly reports = () => ({ source: this.status });
  #status: SourceStatus | null = null;
  #lastFoundPrimary: SourceStatus["lastFound"];
  #probeHistory: { readonly epoch: Epoch; readonly sightings: SourceProbeHistory } | null = null;

  /** The result of the last probe. Null if this member is not probing now. */
  get status(): SourceStatus | null {
    return this.options.consensus.state.following == null ? null : this.#status;
  }

  wakeKey(): string {
    const { state } = this.options.consensus;
    return state.following == null
      ? ""
      : JSON.stringify([state.following.epoch, this.#probeMode(), sourceOf(state)]);
  }

  /** Returns which of `PROBE_INTERVALS_MS` applies to this member, or null if it need not probe. */
  #probeMode(): keyof typeof PROBE_INTERVALS_MS | null {
    const { consensus, selfId, status } = this.options;
    const { following } = consensus.state;
    if (following == null) return null;
    const localStatus = status();
    const isStreaming =
      localStatus?.postgres.kind === "standby" && localStatus.postgres.walReceiver?.status === "streaming";
    // Streaming alone is not enough. A stream continues through a failover of the source, on a timeline that
    // is not recorded yet.
    const isStreamingRecordedTimeline =
      isStreaming &&
      localStatus.promises.walEpoch === following.epoch &&
      localStatus.postgres.timeline === following.history.timeline;
    // A clone takes hours, and a halt or a rollback window lasts until an operator acts, so frequent probes
    // would not help.
    const canWait =
      localStatus?.work?.kind === "clone" ||
      following.halt !== undefined ||
      standbySiteRollbackWindowOf(consensus.state) !== null;
    if (following.headId === selfId) return isStreamingRecordedTimeline || canWait ? "calm" : "searching";
    if (isStreamingRecordedTimeline && streamingStandbyLeader(consensus) !== null) return null;
    const isStandbyLeaderCloning =
      consensus.observations.get(following.headId)?.status.work?.kind === "clone";
    return canWait || isStandbyLeaderCloning ? "calm" : "helping";
  }

  async iterate(): Promise<IterationPause> {
    const { state } = this.options.consensus;
    const source = sourceOf(state);
    if (state.following == null || source === null || this.#probeMode() === null) {
      if (state.following == null) this.#lastFoundPrimary = undefined;
      this.#publish(null);
      return { until: () => this.#probeMode() !== null };
    }
    this.#publish(await this.#probe(state, state.following, source));
    return PROBE_INTERVALS_MS[this.#probeMode() ?? "helping"];
  }

  async #probe(state: ClusterState, { epoch }: StandbyClusterState, source: Source): Promise<SourceStatus> {
    const { status, clock, selfId } = this.options;
    // The member's status is read before the probe. The primary's position is then at least as recent, so a
    // lower position means that the source was reset to an earlier state.
    const localStatus = status();
    const lookedAtMs = clock.wallMs();
    const { primary, hosts } = await this.#requestProbe(state, source);
    if (primary !== null)
      this.#lastFoundPrimary = { atMs: lookedAtMs, timeline: primary.timeline, lsn: primary.lsn };
    const standby =
      localStatus?.postgres.kind === "standby" && localStatus.promises.walEpoch === epoch
        ? localStatus.postgres
        : null;
    const walEnd =
      localStatus?.postgres.kind === "standby"
        ? { timeline: localStatus.postgres.timeline, lsn: localStatus.postgres.receivedLsn }
        : null;
    const sightings = withProbeResult(
      this.#probeHistory?.epoch === epoch ? this.#probeHistory.sightings : {},
      hosts,
      walEnd,
    );
    this.#probeHistory = { epoch, sightings };
    const comparePosition =
      localStatus !== null && isStandbyLeaderOfExternalSource({ state, selfId })
        ? positionToCompare(state, localStatus)
        : null;
    return {
      ...sightings,
      ...(comparePosition === null || primary === null
        ? {}
        : { compared: await this.#compareWalWithSource(state, source, primary, comparePosition) }),
      epoch,
      primary,
      hosts,
      lookedAtMs,
      ...(standby !== null && standby.timeline === primary?.timeline
        ? { receivedLsn: standby.receivedLsn }
        : {}),
      ...(this.#lastFoundPrimary === undefined ? {} : { lastFound: this.#lastFoundPrimary }),
    };
  }

  async #compareWalWithSource(
    state: ClusterState,
    source: Source,
    primary: SourcePrimary,
    position: Position,
  ): Promise<WalComparison> {
    const { address, timeline, ancestors } = primary;
    if (primary.lsn < position.lsn) return { ...position, likeness: "other" };
    const request = {
      kind: "compare-with-source",
      source: remoteUpstream(state, source, address),
      timeline,
      ancestors,
      lsn: position.lsn,
    } as const;
    try {
      return { ...position, likeness: (await ask(this.options.supervisor, request)).likeness };
    } catch (error) {
      return { ...position, likeness: null, problem: messageOf(error) };
    }
  }

  async #requestProbe(state: ClusterState, source: Source): Promise<SourceProbeResult> {
    const failedProbe = (why: string): SourceProbeResult => ({
      primary: null,
      hosts: source.hosts.map((address) => ({
        address,
        state: "failed",
        problem: `it was not checked: ${why}`,
      })),
    });
    try {
      return (await ask(this.options.supervisor, sourceProbeRequest(state, source))).sourceLook;
    } catch (error) {
      return failedProbe(messageOf(error));
    }
  }

  #publish(status: SourceStatus | null): void {
    const hasChanged = changeKeyOf(status) !== changeKeyOf(this.#status);
    this.#status = status;
    if (hasChanged) this.options.onResultChange();
  }
}

/**
 * Returns a text that changes with every change of the status that must be published at once. WAL positions
 * that merely advance do not change it.
 */
function changeKeyOf(status: SourceStatus | null): string {
  if (status === null) return "";
  const { epoch, primary, hosts, compared, receivedLsn = 0 } = status;
  const primaryKey =
    primary === null ? null : { ...primary, lsn: receivedLsn > primary.lsn, walFromLsn: null };
  return JSON.stringify([epoch, primaryKey, compared, hosts.map(({ state }) => state)]);
}
