import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { Clock } from "../../../src/base/clock.ts";
import type { LogIndex, MemberId } from "../../../src/base/ids.ts";
import type { Log } from "../../../src/base/log.ts";
import { apply } from "../../../src/cluster/apply.ts";
import { encodeCommand } from "../../../src/cluster/command-codec.ts";
import type { ConfigTarget, Consensus } from "../../../src/cluster/consensus.ts";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import type { CertificateAuthority } from "../../../src/cluster/identity/authority-change.ts";
import type { MemberStatus } from "../../../src/cluster/observation.ts";
import { type ConsensusOptions, startConsensus } from "../../../src/consensus/consensus-client.ts";
import { createAuthority } from "../../../src/peer/certificates.ts";
import type { EngineLimits } from "../../../src/raft/engine/limits.ts";
import { bootstrapEntries } from "../../../src/raft/node.ts";
import { createStoreForNewCluster, joinStore } from "../../../src/store/identity.ts";
import { storePaths } from "../../../src/store/marker.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { freePort } from "../../support/ports-in-turn.ts";
import { identityFor } from "../peer/identities.ts";
import { CLUSTER, command, formCommand, M1, member } from "../store/sample.ts";

export const CLOCK: Clock = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  sleep: (durationMs) => Bun.sleep(durationMs),
};

const LOG_LINES_SHOWN = 60;
const lines: string[] = [];
const write = (event: string, fields = {}) => lines.push(`${event} ${JSON.stringify(fields)}`);
export const LOG: Log = { error: write, warn: write, info: write, debug: write };
/** A log of one member's own, so that a test can look for what it said. */
function logOf(memberId: MemberId, journal: string[]): Log {
  const note = (event: string, fields = {}) => {
    journal.push(`${event} ${JSON.stringify(fields)}`);
    write(`${memberId.slice(-2)} ${event}`, fields);
  };
  return { error: note, warn: note, info: note, debug: note };
}

/** What one member needs to start, on its own port and in its own directory. */
export type MemberSetup = Omit<ConsensusOptions, "clock" | "log" | "onFatal">;

/** What a release's members are made of. */
export interface Code {
  readonly startConsensus: typeof startConsensus;
  readonly createStoreForNewCluster: typeof createStoreForNewCluster;
  readonly joinStore: typeof joinStore;
  readonly bootstrapEntries: typeof bootstrapEntries;
  readonly encodeCommand: typeof encodeCommand;
  readonly apply: typeof apply;
}

export const THIS_RELEASE: Code = {
  startConsensus,
  createStoreForNewCluster,
  joinStore,
  bootstrapEntries,
  encodeCommand,
  apply,
};

/** A cluster's members on this machine. */
export class Members {
  readonly root = mkdtempSync(join(tmpdir(), "guacamole-members-"));
  readonly running = new Map<MemberId, Consensus>();
  /** What each member logged, over all its lives. */
  readonly journals = new Map<MemberId, string[]>();
  /** Members that had to end: their exit codes and why. */
  readonly fatal = new Map<MemberId, { readonly exitCode: number; readonly message: string }>();
  readonly setups = new Map<MemberId, MemberSetup>();
  readonly #starting = new Map<MemberId, AbortController>();
  readonly #limits: Partial<EngineLimits>;
  /** Of the release that makes new members. */
  readonly #code: Code;
  readonly #authority: Promise<CertificateAuthority> = createAuthority(CLUSTER, Date.now());
  readonly #featureLevel: number;
  #next = 1;

  constructor(limits: Partial<EngineLimits> = {}, code: Code = THIS_RELEASE, featureLevel = FEATURE_LEVEL) {
    this.#featureLevel = featureLevel;
    this.#limits = limits;
    this.#code = code;
  }

  async #setup(memberId: MemberId): Promise<MemberSetup> {
    const authority = await this.#authority;
    const { certificatePem, privateKeyPem, authorityPem } = await identityFor(authority, CLUSTER, memberId);
    return {
      databasePath: storePaths(join(this.root, memberId)).database,
      memberId,
      credentials: { certificatePem, privateKeyPem, authorityPem },
      listen: `127.0.0.1:${freePort()}`,
      seed: 1 + Math.floor(Math.random() * 1e9),
      limits: this.#limits,
    };
  }

  /** The first member. */
  async form(advertise?: string): Promise<MemberSetup> {
    const setup = await this.#setup(M1);
    const form = formCommand(await this.#authority, advertise ?? setup.listen, this.#featureLevel);
    const { apply: rules, bootstrapEntries: entriesOf, encodeCommand: encode } = this.#code;
    this.#code.createStoreForNewCluster({
      databasePath: setup.databasePath,
      clusterId: CLUSTER,
      memberId: M1,
      entries: entriesOf(M1, encode(form)),
      rules: { apply: rules },
    });
    return setup;
  }

  /** One more member, admitted by `leader`. */
  async join(leader: Consensus): Promise<MemberSetup> {
    this.#next += 1;
    const number = this.#next;
    const setup = await this.#setup(`00000000-0000-4000-8000-00000000000${number}` as MemberId);
    const token = `join${number}`;
    await leader.propose(
      command(token, { kind: "create-join-token", tokenId: token, secretHash: "00", expiresAtMs: 1e15 }),
      WAIT_MS_MAX,
    );
    await leader.propose(
      command(`add${number}`, {
        kind: "add-member",
        member: member(setup.memberId, `m${number}`, setup.listen),
        joinTokenId: token,
      }),
      WAIT_MS_MAX,
    );
    this.#code.joinStore({
      databasePath: setup.databasePath,
      clusterId: CLUSTER,
      memberId: setup.memberId,
      promotableFrom: leader.raft.lastIndex as LogIndex,
      peers: leader.state.members
        .filter(({ id }) => id !== setup.memberId)
        .map(({ id, peerAddress }) => ({ id, address: peerAddress })),
    });
    const { voters, learners } = leader.raft.config;
    await this.changeConfig(leader, { voters, learners: [...learners, setup.memberId] });
    return setup;
  }

  /** Makes voters of those who learn, once they have caught up. */
  async promote(leader: Consensus, ...ids: readonly MemberId[]): Promise<void> {
    const { voters, learners } = leader.raft.config;
    await this.changeConfig(leader, {
      voters: [...voters, ...ids],
      learners: learners.filter((id) => !ids.includes(id)),
    });
  }

  /**
   * Has `leader` put a configuration into effect. On a busy host the leadership can move at any time, and a member
   * that loses it forgets the change. So the leadership is brought back, and the change is asked for again.
   */
  async changeConfig(leader: Consensus, target: ConfigTarget): Promise<void> {
    const [leaderId] = defined(
      [...this.running].find(([, each]) => each === leader),
      "the leader runs",
    );
    const isInEffect = () => {
      const { role, config, isConfigPending } = leader.raft;
      const hasVoters = target.voters.toSorted().join() === config.voters.toSorted().join();
      const hasLearners = target.learners.every((id) => config.learners.includes(id));
      return (
        role === "leader" && hasVoters && hasLearners && config.outgoing.length === 0 && !isConfigPending
      );
    };
    await eventually(
      () => {
        if (isInEffect()) return true;
        for (const other of this.running.values())
          if (other !== leader && other.raft.role === "leader") other.transferLeadership(leaderId);
        leader.changeConfig(target);
        return false;
      },
      50,
      `${leaderId} leads with ${JSON.stringify(target)}`,
    );
  }

  async start(setup: MemberSetup, code = this.#code): Promise<Consensus> {
    const { memberId } = setup;
    this.setups.set(memberId, setup);
    const journal = this.journal(memberId);
    const abort = new AbortController();
    this.#starting.set(memberId, abort);
    const consensus = await code.startConsensus({
      ...setup,
      signal: abort.signal,
      clock: CLOCK,
      log: logOf(memberId, journal),
      onFatal: (exitCode, message) => {
        this.fatal.set(memberId, { exitCode, message });
        this.running.delete(memberId);
      },
    });
    this.running.set(memberId, consensus);
    return consensus;
  }

  journal(memberId: MemberId): string[] {
    const journal = this.journals.get(memberId) ?? [];
    this.journals.set(memberId, journal);
    return journal;
  }

  /** Ends a start that has not found the agreed state yet. */
  abort(memberId: MemberId): void {
    this.#starting.get(memberId)?.abort(new Error("given up by the test"));
  }

  /** Ends it in order. */
  async stop(memberId: MemberId): Promise<void> {
    const consensus = this.running.get(memberId);
    this.running.delete(memberId);
    await consensus?.close();
  }

  /** Three members that vote. */
  async three(): Promise<readonly [Consensus, Consensus, Consensus]> {
    const first = await this.start(await this.form());
    await until(first, () => first.raft.isReady);
    const others: Consensus[] = [];
    for (let count = 0; count < 2; count += 1) {
      const setup = await this.join(first);
      others.push(await this.start(setup));
      await this.promote(first, setup.memberId);
    }
    const [second, third] = others;
    if (second === undefined || third === undefined) throw new Error("two members joined");
    return [first, second, third];
  }

  async close(): Promise<void> {
    await Promise.all([...this.running.values()].map((consensus) => consensus.close()));
    rmSync(this.root, { recursive: true, force: true });
  }
}

/** Resolves once `isTrue`, looking now and then: for what no member tells. */
export async function eventually(isTrue: () => boolean, everyMs = 5, what = String(isTrue)): Promise<void> {
  const untilMs = performance.now() + WAIT_MS_MAX;
  while (!isTrue()) {
    if (performance.now() > untilMs)
      throw new Error(
        `never came: ${what}\nthe end of the members' log:\n${lines.slice(-LOG_LINES_SHOWN).join("\n")}`,
      );
    await Bun.sleep(everyMs);
  }
}

/** Resolves once `isTrue`, looking at each change too: for what may be over soon. */
export async function until(consensus: Consensus, isTrue: () => boolean): Promise<void> {
  let wasTrue = false;
  const stop = consensus.onChange(() => {
    wasTrue ||= isTrue();
  });
  try {
    await eventually(() => wasTrue || isTrue(), 5, String(isTrue));
  } finally {
    stop();
  }
}

export function status(memberId: MemberId, sequence: number, reason = "idle", bootId = "boot"): MemberStatus {
  return {
    memberId,
    bootId,
    sequence,
    postgres: { kind: "absent" },
    promises: { newestEpoch: 0, pledgedEpoch: 0, walEpoch: 0 },
    work: null,
    reason,
    detail: null,
    leading: null,
    version: "0",
  } as unknown as MemberStatus;
}
