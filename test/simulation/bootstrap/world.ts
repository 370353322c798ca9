/**
 * Hosts with `init = "auto"` whose processes end and whose disks are lost at any moment. What they decide is the product's; what they
 * do with it is modelled, a step at a time: one question, one admission, one write.
 */
import type { ClusterId, MemberId } from "../../../src/base/ids.ts";
import { err, ok } from "../../../src/base/result.ts";
import { decideAdmission } from "../../../src/bootstrap/decide-admission.ts";
import {
  type BootstrapStep,
  decideBootstrap,
  type HostAnswer,
} from "../../../src/bootstrap/decide-bootstrap.ts";
import { decideInitialization } from "../../../src/bootstrap/decide-initialization.ts";
import type { HostSelfReport } from "../../../src/bootstrap/presence.ts";
import { apply } from "../../../src/cluster/apply.ts";
import type { Change, Command } from "../../../src/cluster/command.ts";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import type { Member } from "../../../src/cluster/member.ts";
import { DEFAULT_TAGS } from "../../../src/cluster/member.ts";
import { NEW_CLUSTER_SPEC } from "../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { SeededRandom } from "../../support/seeded-random.ts";

/** A Raft group: what it agrees on is agreed where a majority of its members' disks is there. */
interface Group {
  state: ClusterState | null;
  readonly clusterId: ClusterId;
  /** Who has written down that it belongs to it. Others are not asked for their votes yet. */
  readonly voters: Set<MemberId>;
}

/** The disks of one host. They hold what survives a crash. */
interface Disk {
  identity: { readonly group: Group; readonly memberId: MemberId } | null;
  /** Whose data PostgreSQL has here. */
  data: Group | null;
}

type Doing =
  | { readonly kind: "hearing"; readonly heard: readonly HostAnswer[] }
  | { readonly kind: "forming" }
  | { readonly kind: "joining"; readonly through: Host }
  /** Let in, and not written down yet. */
  | { readonly kind: "admitted"; readonly identity: NonNullable<Disk["identity"]> };

export interface Host {
  readonly name: string;
  disk: Disk;
  /** A disk that was not mounted at the last start. */
  unmounted: Disk | null;
  /** Null: no process runs. */
  instance: string | null;
  appoints: string | null;
  doing: Doing;
  /** By its file. */
  listed: readonly string[];
  why: string;
}

export interface Rules {
  readonly found: typeof decideBootstrap;
  readonly initialize: typeof decideInitialization;
}

export const RULES: Rules = { found: decideBootstrap, initialize: decideInitialization };

const HEARING: Doing = { kind: "hearing", heard: [] };

export class FoundingWorld {
  readonly random: SeededRandom;
  readonly hosts: readonly Host[];
  readonly #rules: Rules;
  readonly #cut = new Set<string>();
  #ids = 0;
  formedCount = 0;
  initializedCount = 0;

  constructor(seed: number, size: number, rules: Rules) {
    this.random = new SeededRandom(seed);
    this.#rules = rules;
    const names = Array.from({ length: size }, (_, at) => `m${at + 1}`);
    this.hosts = names.map((name) => ({
      name,
      disk: { identity: null, data: null },
      unmounted: null,
      instance: null,
      appoints: null,
      doing: HEARING,
      listed: names,
      why: "",
    }));
  }

  /** @param listed which hosts its file names, from now on. */
  start(host: Host, listed: readonly string[] = host.listed): void {
    this.stop(host);
    host.listed = listed;
    host.instance = `${this.random.integer(0, 1e9)}-${++this.#ids}`;
  }

  stop(host: Host): void {
    Object.assign(host, { instance: null, appoints: null, doing: HEARING });
  }

  /** Its process ends, and starts with empty disks. */
  loseDisk(host: Host): void {
    host.disk = { identity: null, data: null };
    this.start(host);
  }

  /** A start without the disk, or with the one that was missing. */
  swapDisk(host: Host): void {
    const next = host.unmounted ?? { identity: null, data: null };
    host.unmounted = host.unmounted === null ? host.disk : null;
    host.disk = next;
    this.start(host);
  }

  cutOrMend(a: Host, b: Host): void {
    const link = [a.name, b.name].toSorted().join();
    if (!this.#cut.delete(link)) this.#cut.add(link);
  }

  mendAll(): void {
    this.#cut.clear();
  }

  /** One small step of one host. */
  step(host: Host): void {
    const { doing, disk } = host;
    if (host.instance === null) return;
    if (disk.identity !== null) this.#lookAfter(host, disk.identity);
    else if (doing.kind === "hearing") this.#hear(host, doing.heard);
    else if (doing.kind === "forming") this.#form(host);
    else if (doing.kind === "joining") this.#join(host, doing.through);
    else {
      disk.identity = doing.identity;
      doing.identity.group.voters.add(doing.identity.memberId);
      host.doing = HEARING;
    }
  }

  #hear(host: Host, heard: readonly HostAnswer[]): void {
    const next = host.listed[heard.length];
    if (next !== undefined) {
      host.doing = { kind: "hearing", heard: [...heard, this.#heardFrom(host, next)] };
      return;
    }
    const step = this.#rules.found({
      instance: host.instance ?? "",
      clusterName: "orders",
      size: host.listed.length,
      formerCluster: null,
      heard,
    });
    host.appoints = step.kind === "wait" ? step.appoints : null;
    host.why = "why" in step ? `${step.kind}: ${step.why}` : step.kind;
    host.doing = this.#doingOf(step);
  }

  #heardFrom(host: Host, address: string): HostAnswer {
    const there = this.#named(address);
    return this.#reaches(host, there)
      ? { address, presence: this.#presenceOf(there), problem: null }
      : { address, presence: null, problem: "nothing answers" };
  }

  #doingOf(step: BootstrapStep): Doing {
    if (step.kind === "form") return { kind: "forming" };
    if (step.kind !== "join") return HEARING;
    return { kind: "joining", through: this.#named(this.random.pick(step.addresses) ?? "") };
  }

  #form(host: Host): void {
    const group: Group = { state: null, clusterId: `c${++this.#ids}` as ClusterId, voters: new Set() };
    const member = this.#memberOf(host);
    this.#agree(group, {
      kind: "form",
      clusterId: group.clusterId,
      name: "orders",
      spec: NEW_CLUSTER_SPEC,
      authority: { certificatePem: "", privateKeyPem: "" },
      member,
      token: { id: "t", secretHash: "", scope: "admin", createdAtMs: 0 },
      featureLevel: FEATURE_LEVEL,
    });
    host.disk.identity = { group, memberId: member.id };
    group.voters.add(member.id);
    host.doing = HEARING;
    this.formedCount += 1;
  }

  #join(host: Host, through: Host): void {
    host.doing = HEARING;
    const group = through.disk.identity?.group;
    if (group?.state == null || !this.#reaches(host, through) || !this.#hasMajority(group, through)) return;
    const newcomer = { name: host.name, address: host.name, instance: host.instance ?? "" };
    const hostAtAddress = this.#reaches(through, host) ? ok(this.#presenceOf(host)) : err("nothing answers");
    const listedHosts = through.listed.map((name) => this.#heardFrom(through, name));
    const admission = decideAdmission(group.state, newcomer, { hostAtAddress, listedHosts });
    if (!admission.ok) return;
    const member = this.#memberOf(host);
    const tokenId = `t${++this.#ids}`;
    const replaces = group.state.members.find(({ name }) => name === admission.value.replaces)?.id;
    const token = { tokenId, secretHash: "", expiresAtMs: 1 };
    this.#agree(group, {
      kind: "create-join-token",
      ...token,
      ...(replaces === undefined ? {} : { replaces }),
    });
    const isIn = this.#agree(group, { kind: "add-member", member, joinTokenId: tokenId });
    if (isIn) host.doing = { kind: "admitted", identity: { group, memberId: member.id } };
  }

  #lookAfter(host: Host, { group, memberId }: NonNullable<Disk["identity"]>): void {
    const { state } = group;
    if (state === null || !this.#hasMajority(group, host)) return;
    if (state.initialization !== null) {
      // A clone, or initdb itself.
      host.disk.data ??= group;
      return;
    }
    const step = this.#rules.initialize({
      state,
      size: host.listed.length,
      postgresOf: (id) => {
        const there = this.hosts.find(({ disk }) => disk.identity?.memberId === id);
        if (there === undefined || !this.#reaches(host, there)) return null;
        return there.disk.data === null
          ? { kind: "absent" }
          : { kind: "foreign", detail: "of another cluster" };
      },
      heard: host.listed.map((name) => this.#heardFrom(host, name)),
    });
    if (step.kind !== "initialize") return;
    const options = { encoding: "UTF8", locale: "C.UTF-8" };
    const operationId = `o${++this.#ids}`;
    if (!this.#agree(group, { kind: "initialize", memberId, operationId, options })) return;
    this.initializedCount += 1;
    host.disk.data = group;
    this.#agree(group, { kind: "record-system", memberId, systemIdentifier: group.clusterId });
    this.#agree(group, { kind: "finish-operation", operationId, status: "succeeded", message: "" });
  }

  #memberOf({ name }: Host): Member {
    const id = `${name}-${++this.#ids}` as MemberId;
    const addresses = { apiAddress: name, peerAddress: name, postgresAddress: name };
    return { id, name, kind: "data", ...addresses, tags: DEFAULT_TAGS, data: "none" };
  }

  #agree(group: Group, change: Change): boolean {
    const command: Command = { id: `${++this.#ids}`, atMs: 0, by: "simulation", change };
    const { state, outcome } = apply(group.state, command);
    group.state = state;
    return outcome.ok;
  }

  #hasMajority(group: Group, from: Host): boolean {
    const there = this.hosts.flatMap((host) => (this.#reaches(from, host) ? [host.disk] : []));
    return isMajority(group, there);
  }

  #presenceOf({ instance, name, appoints, doing, disk }: Host): HostSelfReport {
    const said = { instance: instance ?? "", name, clusterName: "orders", tokenKey: name };
    if (disk.identity !== null) {
      const { clusterId, state } = disk.identity.group;
      const isInitialized = state?.initialization != null;
      return { ...said, standing: { kind: "member", clusterId, isInitialized } };
    }
    const isEntering = doing.kind !== "hearing";
    return { ...said, standing: isEntering ? { kind: "entering" } : { kind: "empty", appoints } };
  }

  #reaches(a: Host, b: Host): boolean {
    return b.instance !== null && !this.#cut.has([a.name, b.name].toSorted().join());
  }

  #named(name: string): Host {
    const host = this.hosts.find((each) => each.name === name);
    if (host === undefined) throw new Error(`there is no host ${name}`);
    return host;
  }
}

/** Whether a majority of the group's members has its disk among these. */
export function isMajority(group: Group, disks: readonly Disk[]): boolean {
  const leaving = new Set(group.state?.members.flatMap(({ id, isLeaving }) => (isLeaving ? [id] : [])));
  const voters = [...group.voters].filter((id) => !leaving.has(id));
  const there = new Set(
    disks.flatMap(({ identity }) => (identity?.group === group ? [identity.memberId] : [])),
  );
  return voters.filter((id) => there.has(id)).length * 2 > voters.length;
}
