/** Three hosts in network namespaces, on which the tested binary runs as PostgreSQL's system user, as under its unit. */
import { chownSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../../src/demo/postgres-user.ts";
import { ClusterLife, socketOf } from "../../cluster-life.ts";
import { NamespaceNetwork } from "../../hosts/network-namespaces.ts";
import { UNIT_PRIORITY } from "../../hosts/unit-priority.ts";
import { whyNoPgBouncer } from "../../pooler/pgbouncer.ts";
import { makePooledCluster } from "../../pooler/pooled-life.ts";
import { testedBinary } from "../../tested-binary.ts";
import { type DeployedHost, type Deployment, runCommand, succeedOn } from "../deployment.ts";

export class LocalHosts extends ClusterLife {
  readonly deployment: Deployment;
  readonly #network: NamespaceNetwork;

  static refusal(): string | null {
    return NamespaceNetwork.refusal() ?? whyNoPgBouncer();
  }

  constructor() {
    const { uid, gid } = postgresUser();
    const network = new NamespaceNetwork(3);
    const asOwner = [...UNIT_PRIORITY, "setpriv", `--reuid=${uid}`, `--regid=${gid}`, "--init-groups"];
    const hosts = network.hosts.map(({ address, enter }) => ({ address, enter: [...enter, ...asOwner] }));
    super(makePooledCluster(3, hosts));
    this.#network = network;

    const { root, members } = this.cluster;
    const storage = join(root, "storage");
    const shared = [storage, join(storage, "base"), join(storage, "wal")];
    for (const directory of [...shared, join(root, "bin")]) mkdirSync(directory);
    for (const path of [
      ...shared,
      ...members.flatMap(({ directory, configPath }) => [directory, configPath]),
    ])
      chownSync(path, uid, gid);
    symlinkSync(testedBinary(), join(root, "bin", "guacamole"));
    this.editFiles((text) => text.replace("[postgres]\n", `$&backup-dir = "${storage}/base"\n`));
    this.deployment = {
      hosts: members.map((member, at) => this.#hostOf(member, network.hosts[at]?.enter ?? [])),
      outside: { address: network.ownAddress, enter: [] },
      storage,
    };
  }

  /** Changes each host's guacamole.toml. */
  editFiles(edit: (text: string) => string): void {
    for (const { configPath } of this.cluster.members)
      writeFileSync(configPath, edit(readFileSync(configPath, "utf8")));
  }

  async startMembers(): Promise<void> {
    await Promise.all(this.cluster.members.map((member) => this.cluster.start(member)));
  }

  /** Runs a script on the host of a member. Returns what it prints. */
  on(name: string, script: string): Promise<string> {
    const host = this.deployment.hosts.find((each) => each.name === name);
    if (host === undefined) throw new Error(`no host is called ${name}`);
    return succeedOn(host, script);
  }

  /** Follows "Form the cluster" of the quick start. */
  async formByCommands(): Promise<void> {
    await this.startMembers();
    await this.on("m1", "guacamole form");
    for (const name of ["m2", "m3"]) {
      const printed = await this.on("m1", "guacamole member add");
      await this.on(name, /GUACAMOLE_JOIN_TOKEN=.*/.exec(printed)?.[0] ?? "false");
    }
  }

  protected override async removeCluster(): Promise<void> {
    await super.removeCluster();
    this.#network.remove();
  }

  #hostOf(member: LocalMember, enter: readonly string[]): DeployedHost {
    const variables = [
      `PATH=${this.cluster.root}/bin:${this.binDirectory}:/usr/bin:/bin`,
      `GUACAMOLE_SOCKET=${socketOf(member)}`,
      `PGHOST=${member.socketDirectory}`,
      `PGPORT=${member.postgresPort}`,
      "PGUSER=postgres",
    ];
    const shell = (script: string) =>
      runCommand([...member.host.enter, "env", ...variables, "sh", "-c", script]);
    return { name: member.name, address: member.host.address, enter, shell };
  }
}
