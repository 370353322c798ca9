/**
 * Three members as containers: the pairs of src/packaging/containers/compose.yaml, each on a network address of its own and with an image of its
 * own. It is for tests of the images; `compose-cluster.ts` tests the file itself.
 */
import { mkdtempSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "yaml";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { createLedgerDatabase } from "../../../src/postgres/ledger-writer.ts";
import { ClusterStory, LOGIN } from "../cluster-story.ts";
import { remember, removed } from "../runner/left-behind.ts";
import { ROOT } from "../source-tree.ts";
import { NamespaceNetwork } from "./network-namespaces.ts";
import { type Ended, PodImages } from "./pod-images.ts";
import { seenThrough } from "./seen-through.ts";

const FILE = join(ROOT, "src/packaging/containers/compose.yaml");
const POSTGRES_PORT = 5432;

interface Service {
  readonly image: string;
  readonly user: string;
  readonly read_only: boolean;
  readonly tmpfs: readonly string[];
  readonly network_mode: string;
  readonly shm_size?: string;
  readonly command?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly volumes: readonly string[];
}

export class PodCluster extends ClusterStory {
  readonly directory = mkdtempSync(join(tmpdir(), "guacamole-pods-"));
  readonly images = new PodImages(this.directory);
  /** What a user adds to the file: for each member's container, and for each of PostgreSQL's. */
  readonly added = { environment: {} as Record<string, string>, volumes: [] as string[] };
  readonly #network = new NamespaceNetwork(3);

  constructor() {
    super();
    remember(this);
  }

  /** The names of the hosts. */
  get names(): readonly string[] {
    return ["db1", "db2", "db3"];
  }

  /** Starts a service of the file, with this image. */
  run(name: string, image: string): void {
    const service = this.#services(image)[name];
    if (service === undefined) throw new Error(`the file has no service '${name}'`);
    // A namespace stands for the container that holds the network.
    const host = service.network_mode.replace(/^service:|-network$/g, "");
    const namespace = this.#network.hosts[this.names.indexOf(host)]?.name;
    const isMember = name.endsWith("-member");
    const volumes = [...service.volumes, ...(isMember ? [] : this.added.volumes)];
    const environment = { ...service.environment, ...(isMember ? this.added.environment : {}) };
    this.images.podman(
      ...[
        "run",
        "--detach",
        "--name",
        name,
        `--cgroup-parent=${this.images.cgroup}`,
        `--network=ns:/run/netns/${namespace}`,
      ],
      ...["--user", service.user, ...(service.read_only ? ["--read-only"] : [])],
      ...(service.shm_size === undefined ? [] : [`--shm-size=${service.shm_size}`]),
      ...service.tmpfs.map((place) => `--tmpfs=${place}`),
      ...volumes.map((volume) => `--volume=${volume}`),
      ...Object.entries(environment).map(([key, value]) => `--env=${key}=${value}`),
      ...this.#network.hosts.map(({ address }, index) => `--add-host=${this.names[index]}:${address}`),
      service.image,
      ...(service.command ?? []),
    );
  }

  /** Where the containers reach this process. */
  get ownAddress(): string {
    return this.#network.ownAddress;
  }

  /** Runs a program in a container, while this process goes on. */
  exec(container: string, ...command: readonly string[]): Promise<Ended> {
    return this.images.ask("exec", container, ...command);
  }

  /** The same, which must succeed. @returns its output. */
  async succeed(container: string, ...command: readonly string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await this.exec(container, ...command);
    if (exitCode !== 0) throw new Error(`${command.join(" ")} ended with ${exitCode}: ${stdout}${stderr}`);
    return stdout.trim();
  }

  /** Ends a pair in order, and starts it with this image. */
  async replace(name: string, image: string, volumes: "kept" | "emptied" = "kept"): Promise<void> {
    const pair = [name, `${name}-member`];
    for (const container of pair) await this.images.ask("stop", "--time=120", container);
    this.kill(...pair);
    const number = this.names.indexOf(name) + 1;
    if (volumes === "emptied") this.images.podman("volume", "rm", `data${number}`, `member${number}`);
    for (const container of pair) this.run(container, image);
  }

  /** The containers are gone at once, and their volumes stay. */
  kill(...names: readonly string[]): void {
    this.images.podman("rm", "--force", "--time=0", ...names);
  }

  #services(image: string): Readonly<Record<string, Service | undefined>> {
    const text = readFileSync(FILE, "utf8")
      .replaceAll(/\$\{GUACAMOLE_IMAGE:-[^}]*\}/g, image)
      .replaceAll(/\$\{GUACAMOLE_SECRET:\?[^}]*\}/g, "only-for-these-three-members");
    return (parse(text, { merge: true }) as { services: Record<string, Service> }).services;
  }

  /** @param port on each host: PostgreSQL's, or the pooler's. */
  async startWriting(port = POSTGRES_PORT): Promise<void> {
    const { reign } = await this.untilWhole();
    const number = this.names.indexOf(reign?.primary ?? "") + 1;
    const socketDirectory = this.images.volume(`sockets${number}`);
    await createLedgerDatabase({ ...LOGIN, socketDirectory, port: POSTGRES_PORT });
    await this.writeTo(
      this.#network.hosts.map(({ address }, index) => ({
        name: this.names[index] ?? "",
        host: address,
        port,
      })),
    );
  }

  async seenByAny(): Promise<ClusterDocument | null> {
    for (const [index] of this.names.entries()) {
      const seen = await seenThrough(join(this.images.volume(`member${index + 1}`), "api.sock"));
      if (seen !== null && seen.raft.leader !== null) return seen;
    }
    return null;
  }

  protected async printLogs(part: string): Promise<void> {
    const names = this.images.podman("ps", "--all", "--format={{.Names}}").split("\n");
    for (const name of names.filter(Boolean))
      process.stdout.write(
        `\n'${part}' failed; what ${name} says:\n${this.images.podman("logs", "--tail=30", name)}\n`,
      );
  }

  protected async removeCluster(): Promise<void> {
    await this.images.remove();
    this.#network.remove();
    removed(this);
  }
}
