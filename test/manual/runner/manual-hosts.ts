/** The hosts that the manual speaks of, m1 at 10.0.0.1 and so on, and the steps that its pages presuppose. */
import { expect, test } from "bun:test";
import { mkdirSync } from "node:fs";
import { basename, join } from "node:path";
import { createLedgerDatabase } from "../../../src/postgres/ledger-writer.ts";
import { describeStory, LOGIN } from "../../support/cluster-story.ts";
import { type DebianImage, type DebianRelease, RELEASES } from "../../support/hosts/debian-base.ts";
import { DebianCluster } from "../../support/hosts/debian-cluster.ts";
import { type DebianHost, DebianHosts } from "../../support/hosts/debian-hosts.ts";
import { type DebianPackage, makeTestedPackage } from "../../support/hosts/debian-packages.ts";
import { addKeys, flawsOf, Page } from "./page.ts";

export interface Shape {
  /** How many hosts there are for members at first; 3 if it does not say. */
  readonly members?: number;
  /** `postgres` if it does not say. */
  readonly image?: DebianImage;
  /** 12 if it does not say. `debianOf` of `needs.ts` has to say the same, so that the runner makes that image. */
  readonly debian?: DebianRelease;
  /** Of the data; that of Debian's own PostgreSQL if it does not say. */
  readonly major?: number;
  /** The data directory's path; the quick start's if it does not say. */
  readonly data?: string;
  /** Directories that all hosts share, such as /backup. They belong to PostgreSQL's user. */
  readonly shared?: readonly string[];
}

export class ManualHosts extends DebianCluster {
  readonly #shape: Required<Shape>;
  #package: Promise<DebianPackage> | null = null;

  constructor({
    members = 3,
    image = "postgres",
    debian = 12,
    major = RELEASES[debian].major,
    data = "/var/lib/postgresql/orders",
    shared = [],
  }: Shape) {
    super(data, members, image);
    this.#shape = { members, image, debian, major, data, shared };
  }

  /** A member's, or another. */
  host(name: string): DebianHost {
    const found = this.all.hosts.find((host) => host.name === name);
    if (found === undefined) throw new Error(`no host is called ${name}`);
    return found;
  }

  /** One more, booted, that is no member's: for an application, a load balancer, another cluster. Any address in 10.0.0.0/8 will do. */
  async addHost(name = "app", address = "10.0.0.9", image = this.#shape.image): Promise<DebianHost> {
    const host = this.addHostThatIsOff(name, address, image);
    await this.boot([host]);
    return host;
  }

  addHostThatIsOff(name: string, address: string, image = this.#shape.image): DebianHost {
    return this.all.add(name, address, image);
  }

  /** For the first time. They get the shared directories and the major. */
  async boot(hosts: readonly DebianHost[] = this.hosts): Promise<void> {
    const { shared, debian, major } = this.#shape;
    const boot = async (host: DebianHost): Promise<void> => {
      for (const path of shared) {
        mkdirSync(join(this.directory, "shared", path), { recursive: true });
        host.mount(join(this.directory, "shared", path), path);
      }
      await host.boot();
      if (shared.length > 0) await host.succeed("chown", "postgres:", ...shared);
      if (major !== RELEASES[debian].major) await host.installPostgres(major);
    };
    await Promise.all(hosts.map(boot));
  }

  /** The Debian package of the tested binary. */
  get package(): Promise<DebianPackage> {
    this.#package ??= makeTestedPackage(this.directory);
    return this.#package;
  }

  /** It starts where there is a guacamole.toml. */
  async installGuacamole(hosts: readonly DebianHost[] = this.hosts): Promise<void> {
    const { file } = await this.package;
    await Promise.all(hosts.map((host) => host.succeed("dpkg", "--install", host.receive(file))));
  }

  /** Booted if they are off, with the quick start's file of five keys and these further keys, and guacamole runs. There is no cluster yet. */
  async startGuacamole(hosts: readonly DebianHost[] = this.hosts, keys = ""): Promise<void> {
    await this.boot(hosts.filter((host) => !host.isRunning));
    for (const host of hosts) {
      const fill = { m1: host.name, "10.0.0.1": host.address };
      new Page("docs/guide/quick-start.md").configure("host-file", host, { fill });
      addKeys(host, keys);
    }
    await this.installGuacamole(hosts);
  }

  /**
   * The cluster 'orders' runs on these hosts, and the first is its primary. It has no roles and no databases.
   *
   * @param keys further keys of guacamole.toml.
   * @returns the admin token.
   */
  async startCluster({ hosts = this.hosts, keys = "" } = {}): Promise<string> {
    const [first, ...others] = hosts;
    if (first === undefined) throw new Error("a cluster needs a host");
    await this.startGuacamole(hosts, keys);
    const formed = await first.succeed("guacamole", "form", "--name", "orders");
    for (const host of others) await this.join(host, first);
    await first.succeed("guacamole", "init");
    return tokenIn(formed);
  }

  /** A host on which guacamole runs becomes a member of the cluster of `member`. */
  async join(host: DebianHost, member: DebianHost): Promise<void> {
    const said = await member.succeed("guacamole", "member", "add");
    await host.succeed("sh", "-c", /GUACAMOLE_JOIN_TOKEN=.*/.exec(said)?.[0] ?? "false");
  }

  /** From now on an application writes, for `untilWritesGoOn` and `expectNothingLost`. */
  async startLedger(): Promise<void> {
    const socketDirectory = (await this.primary()).live("/run/postgresql");
    await createLedgerDatabase({ ...LOGIN, socketDirectory, port: 5432 });
    await this.startWritingToHosts();
  }

  /** As the superuser on that host. @returns the rows, a line each, with `|` between columns. */
  async sql(host: DebianHost, text: string, database = "postgres"): Promise<string> {
    return (await host.succeed(...host.psql, "-v", "ON_ERROR_STOP=1", "-d", database, "-c", text)).trim();
  }
}

/** The first token in what a command has printed. */
export function tokenIn(output: string): string {
  const [token] = /gcm_[\w.-]+/.exec(output) ?? [];
  if (token === undefined) throw new Error(`there is no token in: ${output}`);
  return token;
}

/**
 * Tests that share hosts, in their order. A last one fails if a block that the manual leaves to this file was not run, or a sample is wrong.
 *
 * @param file `import.meta.path`. A file has one call of this.
 */
export function describeManual(
  file: string,
  shape: Shape,
  tell: Parameters<typeof describeStory<ManualHosts>>[2],
): void {
  const name = basename(file, ".test.ts");
  describeStory(
    `the manual, ${name}:`,
    () => new ManualHosts(shape),
    (part) => {
      tell(part);
      test("each block was run, and each sample is what was printed", () => {
        expect(flawsOf(name).join("\n\n")).toBe("");
      });
    },
    DebianHosts.refusal(shape.debian),
  );
}
