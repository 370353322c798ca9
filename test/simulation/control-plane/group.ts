/**
 * The group that agrees: one log, who leads, who votes. Raft is taken for granted here; what it allows happens: leaders that do
 * not know yet that they are none, answers that never come, and entries of a former leader that are agreed all the same.
 */

import { eventText } from "../../../src/api/history/describe-event.ts";
import type { LogIndex, MemberId } from "../../../src/base/ids.ts";
import { apply } from "../../../src/cluster/apply.ts";
import type { Change, Command, Outcome } from "../../../src/cluster/command.ts";
import type {
  BarrierResult,
  ConfigTarget,
  FollowerStatus,
  ProposeResult,
} from "../../../src/cluster/consensus.ts";
import { idleHeartbeatExtraMsOf, quorumTimeoutMsOf } from "../../../src/cluster/failover/timeouts.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { endMember, type Host, isAlive } from "./host.ts";
import type { Invariants } from "./invariants.ts";
import { dishonestState, LeaderSabotage } from "./leader-sabotage.ts";
import type { MemberProcess } from "./member-process.ts";
import type { World } from "./world.ts";

/** What was proposed and is not agreed yet. */
interface Pending {
  readonly process: MemberProcess;
  readonly command: Command;
  settle(result: ProposeResult): void;
}

/** A leader that reaches no majority for so long gives up. */
const QUORUM_LOST_MS = 800;
/** So often an entry that found no majority finds one. */
const AGAIN_MS = 50;
const ASKED = "somebody asked";

export class Group {
  readonly #world: World;
  readonly #invariants: Invariants;
  readonly #sabotage: LeaderSabotage;
  #term = 0;
  #beat: { readonly process: MemberProcess; readonly news: number; readonly atMs: number } | null = null;
  /** Whose process leads in truth; another life of it does not lead any more. */
  #leading: MemberProcess | null = null;
  #pending: readonly Pending[] = [];
  /** Since when a leader reaches no majority; true time. */
  readonly #lonelySinceMs = new Map<MemberProcess, number>();

  constructor(world: World, invariants: Invariants) {
    this.#world = world;
    this.#invariants = invariants;
    this.#sabotage = new LeaderSabotage(world);
  }

  // --- Who leads -----------------------------------------------------------------------------------------------------

  #leads(host: Host, process: MemberProcess): boolean {
    const isElected = host === this.#world.leader && host.process === process && process === this.#leading;
    return isElected && process.consensus.isLeading && this.#world.hasMajority(host);
  }

  /** Whether somebody can have something agreed. */
  get isLed(): boolean {
    const { leader } = this.#world;
    return leader.process !== null && this.#leads(leader, leader.process);
  }

  /** Somebody who reaches a majority may lead. */
  elect(): void {
    const candidates = this.#world.hosts.filter((host) => this.#world.hasMajority(host));
    if (candidates.length > 0) this.#lead(this.#world.chance.pick(candidates));
  }

  #lead(host: Host): void {
    const world = this.#world;
    if (!isAlive(host) || !world.hasMajority(host) || this.#leads(host, host.process)) return;
    const leftOver = this.#pending.filter(({ process }) => process === this.#leading);
    const { process } = host;
    this.#pending = [];
    this.#term += 1;
    this.#leading = process;
    world.leader = host;
    world.note(`${host.name} leads in term ${this.#term}`);
    world.observer?.elected(host);
    // What the last leader proposed may have come to a majority that knows this one.
    for (const { command } of leftOver) if (world.chance.is(0.5)) this.#agree(command, "left over");
    host.known = world.end;
    process.enter(() => process.consensus.lead(this.#term));
  }

  /** A recovery: this host is a group of its own, and no crash takes it back to an earlier state. */
  beginAnew(host: Host, state: ClusterState): void {
    const world = this.#world;
    this.#pending = [];
    this.#leading = null;
    world.states.fill(state);
    world.config = { voters: [host.id], learners: [] };
    world.leader = host;
    host.known = world.end;
  }

  transfer(from: Host, to: MemberId): void {
    const target = this.#world.hosts.find(({ id }) => id === to);
    if (target === undefined || from !== this.#world.leader) return;
    this.#world.send(from, target, () => this.#lead(target));
  }

  // --- Hearing, and being heard --------------------------------------------------------------------------------------

  /** Whoever believes that it leads tells everybody what is agreed. */
  heartbeats(): void {
    const world = this.#world;
    for (const host of [...world.hosts]) {
      if (!isAlive(host)) continue;
      const { process } = host;
      process.enter(() => process.consensus.lookAtConnections());
      if (!process.consensus.isLeading) continue;
      this.#checkQuorum(host, process);
      if (process.consensus.isLeading && !this.#isResting(host, process)) this.#heartbeat(host, process);
    }
    if (this.isLed) this.#attend();
  }

  /** While everybody is reached and has everything, heartbeats are as rare as the product's, and each tells of the others. */
  #isResting(leader: Host, process: MemberProcess): boolean {
    const { nowMs, end } = this.#world;
    const isAtRest = this.followersOf(leader).every(
      ({ isActive, matchIndex }) => isActive && matchIndex === end,
    );
    const { significantVersion: news } = process.board;
    const slackMs = idleHeartbeatExtraMsOf(process.consensus.state.spec.timing);
    const last = this.#beat;
    if (isAtRest && last?.process === process && last.news === news && nowMs - last.atMs < slackMs)
      return true;
    this.#beat = { process, news, atMs: nowMs };
    return false;
  }

  #attend(): void {
    const { latest, isHealed, theme } = this.#world;
    // Where hosts are lost, somebody reads first what helps.
    if (isHealed && !this.#world.keepsPauses && theme !== "losses" && (latest.pauses ?? []).length > 0)
      this.agree({ kind: "resume", reason: null }, ASKED);
    if (isHealed && latest.restart?.isPaused === true)
      this.agree({ kind: "steer-restart", operationId: latest.restart.operationId, wish: "resume" }, ASKED);
    const stopped = latest.members.find((member) => member.stopped !== undefined);
    if (isHealed && this.#world.startsStoppedMembers && stopped !== undefined) {
      const operationId = this.#world.newOperationId();
      this.agree({ kind: "start-member", memberId: stopped.id, operationId }, ASKED);
    }
    const { authorityChange } = latest;
    if (isHealed && authorityChange?.isHeld === true) {
      const { operationId } = authorityChange;
      this.agree({ kind: "steer-authority", operationId, wish: "resume" }, ASKED);
    }
    const change = this.#sabotage.insteadOfHolding(latest);
    if (change !== null) this.agree(change, "sabotage");
  }

  #heartbeat(leader: Host, process: MemberProcess): void {
    const world = this.#world;
    for (const host of world.hosts) {
      if (host === leader) continue;
      const heartbeat = process.consensus.heartbeat();
      const upTo = world.chance.is(0.8) ? heartbeat.upTo : (0 as LogIndex);
      const isRemoved = process.consensus.state.removed?.some(({ id }) => id === host.id) === true;
      world.send(leader, host, () => {
        if (isRemoved && isAlive(host) && world.chance.is(0.3)) this.leave(host);
        else host.process?.hears(() => host.process?.consensus.hearHeartbeat({ ...heartbeat, upTo }));
      });
    }
  }

  #checkQuorum(host: Host, process: MemberProcess): void {
    const { nowMs } = this.#world;
    if (this.#world.hasMajority(host)) this.#lonelySinceMs.delete(process);
    else if (!this.#lonelySinceMs.has(process)) this.#lonelySinceMs.set(process, nowMs);
    const { timing } = process.consensus.state.spec;
    const limitMs =
      timing.isPatient === true ? Math.max(QUORUM_LOST_MS, quorumTimeoutMsOf(timing)) : QUORUM_LOST_MS;
    if (nowMs - (this.#lonelySinceMs.get(process) ?? nowMs) < limitMs) return;
    this.#lonelySinceMs.delete(process);
    process.enter(() => process.consensus.stepDown());
  }

  /** It hears that it was removed, stops its PostgreSQL and ends. */
  leave(host: Host): void {
    if (!this.#world.hosts.includes(host)) return;
    this.#world.note(`${host.name} leaves`);
    host.postgres.crash();
    host.isUp = false;
    endMember(host);
    this.#world.removeHost(host);
  }

  followersOf(leader: Host): readonly FollowerStatus[] {
    const { config, hosts, end } = this.#world;
    const others = [...config.voters, ...config.learners].filter((id) => id !== leader.id);
    return others.map((id) => {
      const host = hosts.find((each) => each.id === id);
      const isActive = host !== undefined && isAlive(host) && this.#world.reaches(leader, host);
      const matchIndex = host?.known ?? (0 as LogIndex);
      return { id, matchIndex, isActive, isCaughtUp: isActive && end - matchIndex < 10 };
    });
  }

  changeConfig(by: Host, target: ConfigTarget): void {
    if (by.process === null || !this.#leads(by, by.process)) return;
    this.#world.config = target;
    this.#world.note(`${target.voters.length} vote, ${target.learners.length} learn`);
    this.#world.observer?.regrouped();
  }

  // --- Agreeing ------------------------------------------------------------------------------------------------------

  /** A member's process proposes. The answer may never come, and it may be agreed all the same. */
  propose(host: Host, process: MemberProcess, command: Command, deadlineMs: number): Promise<ProposeResult> {
    const world = this.#world;
    return new Promise((resolve) => {
      const settle = (result: ProposeResult) => {
        this.#pending = this.#pending.filter((each) => each !== pending);
        process.enter(() => resolve(result));
      };
      const pending: Pending = { process, command, settle };
      this.#pending = [...this.#pending, pending];
      world.later(host, deadlineMs, () => settle({ kind: "unknown", reason: "no answer in time" }));
      world.later(host, this.#delayMs(), () => this.#try(host, pending));
    });
  }

  #try(host: Host, pending: Pending): void {
    if (!this.#pending.includes(pending)) return;
    if (!this.#isTaken(host, pending)) {
      this.#world.later(host, AGAIN_MS, () => this.#try(host, pending));
      return;
    }
    this.#pending = this.#pending.filter((each) => each !== pending);
    const outcome = this.#agree(pending.command, "decided");
    this.#world.later(host, this.#delayMs(), () => pending.settle({ kind: "applied", outcome }));
  }

  /** What a leader decided it can only have agreed itself; a member's own wishes go to whoever leads. */
  #isTaken(host: Host, { process, command }: Pending): boolean {
    const { leader } = this.#world;
    if (command.by === "leader" || host === leader) return this.#leads(host, process);
    return this.isLed && host.process === process && this.#world.reaches(host, leader);
  }

  /** A majority confirms who leads; whoever asked hears so once it knows what was agreed by then. */
  confirm(host: Host, process: MemberProcess, deadlineMs: number): Promise<BarrierResult> {
    const world = this.#world;
    return new Promise((resolve) => {
      const answer = (result: BarrierResult) => process.enter(() => resolve(result));
      world.later(host, deadlineMs, () => answer({ kind: "unknown", reason: "no answer in time" }));
      world.later(host, this.#delayMs(), () => {
        const { leader, end } = world;
        if (!this.isLed || !(host === leader || world.reaches(host, leader))) return;
        this.#whenKnown(host, end, () => answer({ kind: "reached", index: host.known }));
      });
    });
  }

  #whenKnown(host: Host, index: LogIndex, happen: () => void): void {
    const isKnown = host.known >= index;
    this.#world.later(host, isKnown ? this.#delayMs() : AGAIN_MS, () =>
      isKnown ? happen() : this.#whenKnown(host, index, happen),
    );
  }

  #delayMs(): number {
    const { chance } = this.#world;
    return chance.share() * (chance.is(0.9) ? 4 : 80);
  }

  /** Somebody has something agreed, through whoever leads. @returns whether it was not refused. */
  agree(change: Change, by: string): boolean {
    const world = this.#world;
    const command = { id: world.newCommandId(), atMs: world.wallMs(world.leader), by: "operator", change };
    return this.#agree(command, by).ok;
  }

  #agree(command: Command, why: string): Outcome {
    const world = this.#world;
    const change = this.#sabotage.insteadOf(command.change);
    const applied = apply(world.latest, { ...command, change });
    world.observer?.applied(command, applied, why);
    const { state, outcome, events } = applied;
    if (state === null || !outcome.ok) return outcome;
    this.#invariants.agreed(change, state);
    if (change.kind === "end-restart-step") world.restarts += 1;
    if (change.kind === "finish-operation" && change.status === "succeeded")
      world.stops += Number(
        state.operations.some(({ id, kind }) => id === change.operationId && kind === "stop"),
      );
    world.states.push(dishonestState(world.sabotage, state, change));
    world.note(`agreed ${change.kind} (${why}): ${events[0] === undefined ? "" : eventText(events[0])}`);
    const { leader } = world;
    const { process } = leader;
    if (process === null || process !== this.#leading) return outcome;
    leader.known = world.end;
    process.enter(() => process.consensus.changed());
    return outcome;
  }
}
