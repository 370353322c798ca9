/**
 * Resolves the host names of the members and of a standby cluster's remote primary, and remembers their
 * addresses. Connections go to those addresses, so no change of primary waits for a name server
 * (`roadmap/0002-failover.md`, "Host names").
 */

import { parseIpAddress } from "../../base/ip-network.ts";
import { withDeadlineOr } from "../../base/within.ts";
import { sourceOf } from "../../cluster/site/source-epoch.ts";
import type { UnresolvedName } from "../../cluster/status/obstacles.ts";
import { parseHostAndPort } from "../../decision/desired-settings.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";

type Addresses = ReadonlyMap<string, readonly string[]>;

export interface HostNameWatchOptions extends ThisMember {
  /**
   * Resolves a host name, as `postgres/resolve-name.ts` does. Returns null if the name is not found, and
   * never rejects.
   */
  readonly resolveName: (host: string) => Promise<readonly string[] | null>;
  /** Returns the remembered addresses, by host name. */
  readonly known: () => Addresses;
  /** Replaces the remembered addresses. */
  readonly rememberAddresses: (addresses: Addresses) => void;
  /** Returns whether all programs on this host can connect to an address in place of a name. */
  readonly canUseAddresses: () => boolean;
}

/**
 * The pauses between look-ups, each of which starts a process. The shorter pause applies while a member is
 * missing, because that member may come back with another address.
 */
const LOOKUP_PAUSE_MS = { calm: 10_000, missing: 2_000 };
/**
 * Two limits for a slow look-up. After the first, the pooler is given the remembered addresses. After the
 * second, the name is reported as unresolved.
 */
const LOOKUP_LIMITS_MS = { pooler: 1_000, reported: 3_000 };
/**
 * How long the remembered addresses replace a name after a failed or slow look-up. PgBouncer caches its own
 * failed look-ups for 15 s.
 */
const ADDRESS_FALLBACK_MS = 30_000;

export class HostNameWatch extends LoopBase<HostNameWatchOptions> implements SideLoop {
  readonly name = "host-names";
  #hosts: readonly string[] = [];
  readonly #pendingLookups = new Set<string>();
  readonly #whyUnresolved = new Map<string, string>();
  readonly #fallbackUntilMs = new Map<string, number>();

  /**
   * The names of other members that do not resolve. Open connections need no name, so nothing else would show
   * such a failure.
   */
  get unresolved(): readonly UnresolvedName[] {
    if (this.#whyUnresolved.size === 0) return [];
    const { selfId, consensus, known, canUseAddresses } = this.options;
    const otherMembers = consensus.state.members.filter(({ id }) => id !== selfId);
    return hostNamesIn(otherMembers.flatMap((each) => [each.peerAddress, each.postgresAddress])).flatMap(
      (host) => {
        const why = this.#whyUnresolved.get(host);
        const isRemembered = known().has(host) && canUseAddresses();
        return why === undefined ? [] : [{ host, why, ...(isRemembered ? { isRemembered } : {}) }];
      },
    );
  }

  addressesOf(host: string): readonly string[] | undefined {
    return this.options.known().get(host);
  }

  /**
   * Like `addressesOf`, but only while a program that resolves this name by itself may fail or wait.
   * Otherwise it returns undefined.
   */
  fallbackAddressesOf(host: string): readonly string[] | undefined {
    const isDistrusted = this.options.clock.nowMs() < (this.#fallbackUntilMs.get(host) ?? 0);
    return isDistrusted ? this.addressesOf(host) : undefined;
  }

  /**
   * The names are resolved again at each change of primary. That change may come in the first second of a
   * name server's outage, and the pooler has to know of the outage.
   */
  wakeKey(): string {
    if (this.#hosts.length === 0) return "";
    const { reign } = this.options.consensus.state;
    return `${reign?.epoch} ${reign?.fence === null} ${this.#isAnyServerMissing()}`;
  }

  /** Starts the look-ups without waiting for them, so a name that hangs delays no other. */
  iterate(): IterationPause {
    const { selfId, consensus, known, rememberAddresses: keep } = this.options;
    const { members, following, link } = consensus.state;
    const hasData = members.some(({ id, kind }) => id === selfId && kind === "data");
    const servers = [
      ...members.flatMap(({ kind, postgresAddress }) => (kind === "data" ? [postgresAddress] : [])),
      ...(sourceOf(consensus.state)?.hosts ?? []),
    ];
    const peers = members.flatMap(({ id, peerAddress }) => (id === selfId ? [] : [peerAddress]));
    this.#hosts = hostNamesIn(hasData ? [...peers, ...servers] : peers);
    for (const host of this.#hosts)
      if (!this.#pendingLookups.has(host)) void this.driver.trackBackgroundWork(this.#lookUp(host));
    const stillUsed = [...known()].filter(([host]) => this.#hosts.includes(host));
    if (stillUsed.length < known().size) keep(new Map(stillUsed));
    const until = () => {
      const { state } = consensus;
      return state.members !== members || state.following !== following || state.link !== link;
    };
    if (this.#hosts.length === 0) return { until };
    return { until, atMostMs: this.#isAnyServerMissing() ? LOOKUP_PAUSE_MS.missing : LOOKUP_PAUSE_MS.calm };
  }

  #isAnyServerMissing(): boolean {
    const { selfId, consensus, status } = this.options;
    const { state, observations } = consensus;
    const isMissing = state.members.some(({ id }) => id !== selfId && !observations.get(id)?.isConnected);
    return isMissing || status()?.reason === "connecting";
  }

  /**
   * Resolves one name. A late answer is still used, because every answer is late if the first of two name
   * servers is dead.
   */
  async #lookUp(host: string): Promise<void> {
    const { resolveName, clock, known, rememberAddresses: keep } = this.options;
    this.#pendingLookups.add(host);
    const answer = resolveName(host);
    const isLate = async (ms: number) => (await withDeadlineOr(answer, ms, clock, () => "late")) === "late";
    const isSlow = await isLate(LOOKUP_LIMITS_MS.pooler);
    if (isSlow) this.#fallbackUntilMs.set(host, Number.POSITIVE_INFINITY);
    const isTimedOut = isSlow && (await isLate(LOOKUP_LIMITS_MS.reported - LOOKUP_LIMITS_MS.pooler));
    if (isTimedOut) this.#whyUnresolved.set(host, `no answer within ${LOOKUP_LIMITS_MS.reported / 1_000} s`);
    const addresses = await answer;
    this.#pendingLookups.delete(host);
    if (isSlow || addresses === null) this.#fallbackUntilMs.set(host, clock.nowMs() + ADDRESS_FALLBACK_MS);
    if (!isTimedOut && addresses === null) this.#whyUnresolved.set(host, "not found");
    else if (!isTimedOut) this.#whyUnresolved.delete(host);
    // The addresses are compared without their order. Name servers rotate their answers, and another order
    // would change `primary_conninfo`.
    if (addresses === null || addresses.toSorted().join() === (known().get(host) ?? []).toSorted().join())
      return;
    const otherEntries = [...known()].filter(([name]) => name !== host);
    keep(new Map(addresses.length === 0 ? otherEntries : [...otherEntries, [host, addresses]]));
  }
}

/** Returns the distinct host names in a list of `host:port` addresses, without the IP addresses. */
function hostNamesIn(addresses: readonly string[]): readonly string[] {
  const hosts = addresses.map((address) => parseHostAndPort(address).host);
  return [...new Set(hosts)].filter((host) => !host.includes(":") && parseIpAddress(host) === null);
}
