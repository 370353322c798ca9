/** A cluster for which nobody has chosen anything, with what an operator and the network can do to it. */
import { defined } from "../../../src/base/assert.ts";
import { shellCommand } from "../../../src/postgres/backup/pgbackrest.ts";
import type { ClusterStory } from "../cluster-story.ts";
import { APP, Application } from "./application.ts";
import { type DeployedHost, type Deployment, outputOf, runCommand, succeedOn } from "./deployment.ts";

export class DefaultCluster {
  readonly story: ClusterStory;
  readonly hosts: readonly DeployedHost[];
  readonly storage: string;
  readonly hasAdoptedRules: boolean;
  readonly application: Application;

  constructor(story: ClusterStory, deployment: Deployment) {
    this.story = story;
    this.hosts = deployment.hosts;
    this.storage = deployment.storage;
    this.hasAdoptedRules = deployment.hasAdoptedRules === true;
    this.application = new Application(deployment);
  }

  host(name: string | undefined): DeployedHost {
    return defined(
      this.hosts.find((host) => host.name === name),
      `a host is called ${name}`,
    );
  }

  async primary(): Promise<DeployedHost> {
    const { reign } = await this.story.seen("the primary takes writes", ({ isWritable }) => isWritable);
    return this.host(reign?.primary);
  }

  /** Runs a script on the primary's host. Returns what it prints. */
  async operate(script: string): Promise<string> {
    return succeedOn(await this.primary(), script);
  }

  /** Runs each statement in a transaction of its own, as the superuser on the primary. */
  administer(database: string, ...statements: readonly string[]): Promise<string> {
    const commands = statements.flatMap((statement) => ["-c", statement]);
    return this.operate(shellCommand(["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", ...commands, database]));
  }

  /** Returns the connection string that guacamole prints for the application. */
  dsn(options = ""): Promise<string> {
    return this.operate(
      `guacamole dsn --format libpq --user ${APP.user} --database ${APP.database} ${options}`,
    );
  }

  /** Waits until the members agree on the synchronous standbys too, so that a failover is possible. */
  async untilSettled(): Promise<void> {
    await this.story.seen("all hosts are members", ({ members }) => members.length === this.hosts.length);
    await this.story.untilWhole();
    await this.story.untilNoWarning(/^no-failover$/);
  }

  /** Silently drops all packets between this host and the other members, while `meanwhile` runs. */
  async whileCutOff(host: DeployedHost, meanwhile: () => Promise<void>): Promise<void> {
    const others = this.hosts.filter((each) => each !== host);
    for (const other of others) await dropPackets(other, [host]);
    await dropPackets(host, others);
    try {
      await meanwhile();
    } finally {
      for (const each of this.hosts) await nft(each, "delete table ip partition");
    }
    await this.untilSettled();
  }
}

/** The receiver drops them, because a sender's firewall would tell the sending program. */
function dropPackets(receiver: DeployedHost, senders: readonly DeployedHost[]): Promise<void> {
  const rule = `ip saddr { ${senders.map(({ address }) => address).join()} } drop`;
  return nft(receiver, `table ip partition { chain input { type filter hook input priority 0; ${rule}; }; }`);
}

async function nft({ name, enter }: DeployedHost, rules: string): Promise<void> {
  outputOf(`nft on ${name}`, await runCommand([...enter, "nft", rules]));
}
