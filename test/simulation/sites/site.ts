/** One of two clusters in a history: the control plane of `../control-plane`, on hosts that the other one can reach. */
import type { ClusterId } from "../../../src/base/ids.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import { isWritable } from "../../../src/cluster/safety/writable.ts";
import type { OtherSite } from "../../../src/cluster/site/link.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { Faults } from "../control-plane/faults/faults.ts";
import { People } from "../control-plane/faults/people.ts";
import { Group } from "../control-plane/group.ts";
import { addressesOf, type Host } from "../control-plane/host.ts";
import { Invariants } from "../control-plane/invariants.ts";
import { firstState, type Neighbourhood, World } from "../control-plane/world.ts";

export class Site {
  readonly name: string;
  readonly world: World;
  readonly invariants: Invariants;
  readonly group: Group;
  readonly faults: Faults;

  /** Members have the same names on both sites. Only the first site is initialized. */
  constructor(seed: number, size: number, isFirst: boolean, neighbourhood: Neighbourhood) {
    this.name = neighbourhood.prefix;
    const usual = firstState(seed, size, "sites");
    const state: ClusterState = {
      ...usual,
      clusterId: `00000000-0000-4000-8000-00000000000${this.name}` as ClusterId,
      featureLevel: FEATURE_LEVEL,
      members: usual.members.map((member, at) => ({
        ...member,
        ...addressesOf({ address: `${this.name}${at + 1}` }),
      })),
      initialization: isFirst ? usual.initialization : null,
    };
    this.world = new World(seed, state, "none", "sites", neighbourhood);
    this.invariants = new Invariants(this.world);
    this.group = new Group(this.world, this.invariants);
    const people = new People(this.world, this.group, (host) => this.faults.startMember(host));
    this.faults = new Faults(this.world, this.invariants, this.group, people);
  }

  get state(): ClusterState {
    return this.world.latest;
  }

  get hosts(): readonly Host[] {
    return this.world.hosts;
  }

  /** As the other site knows this one. */
  get asOther(): OtherSite {
    const { clusterId, members } = this.state;
    return {
      clusterId,
      name: this.name,
      apiAddresses: members.map(({ apiAddress }) => apiAddress),
      postgresAddresses: members.map(({ postgresAddress }) => postgresAddress),
      trustedPem: "",
      sharesPassword: true as const,
    };
  }

  /** The appointed host, if its server runs as the primary of the present epoch. */
  get primary(): Host | null {
    const { reign } = this.state;
    const host = this.hosts.find(({ id }) => id === reign?.primaryId);
    return host?.postgres.kind === "primary" && host.supervisor.promises.walEpoch === reign?.epoch
      ? host
      : null;
  }

  /** The same, if load balancers are told that it accepts writes. */
  get writer(): Host | null {
    const { primary } = this;
    const own = primary?.process?.consensus.observations.get(primary.id)?.status.postgres;
    const isOpen = primary !== null && own !== undefined && !primary.postgres.isReadOnly;
    return isOpen && isWritable(this.state, primary.id, own) ? primary : null;
  }

  /** @returns whether there was a leader, and the change was not refused. */
  agree(change: Change, by = "somebody asked"): boolean {
    return this.group.isLed && this.group.agree(change, by);
  }

  describe(): string {
    const { following, link } = this.state;
    const reasons = this.hosts.map(({ process }) => process?.reason ?? "-").join(" ");
    return [
      `${this.name}: ${this.world.describe()}`,
      `   members: ${reasons}; leader: ${JSON.stringify(this.world.leader.process?.decision)}`,
      `   following: ${JSON.stringify(following)}`,
      `   own: ${JSON.stringify(link?.own)}, theirs: ${JSON.stringify(link?.theirs)}`,
    ].join("\n");
  }
}
