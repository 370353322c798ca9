/** One Debian host with Debian's Docker and Compose, which run src/packaging/containers/compose.yaml. psql on that host is the application. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { ClusterStory } from "../cluster-story.ts";
import { ROOT } from "../source-tree.ts";
import { type DebianHost, DebianHosts } from "./debian-hosts.ts";
import { PodImages } from "./pod-images.ts";
import { seenThrough } from "./seen-through.ts";

/** The directory on the host that has the file. */
export const PROJECT = "/root/orders";
const COMPOSE = ["docker", "compose", `--project-directory=${PROJECT}`];

export class ComposeCluster extends ClusterStory {
  readonly names = ["db1", "db2", "db3"] as const;
  readonly #hosts = new DebianHosts();
  readonly host: DebianHost = this.#hosts.add("machine", "10.0.0.1", "postgres");
  /** The host has no network, so podman builds on the stand-ins of the stock images, and Docker loads the result. */
  readonly images = new PodImages(mkdtempSync(join(tmpdir(), "guacamole-pods-")));

  get directory(): string {
    return this.#hosts.directory;
  }

  /** Boots the host, and gives it Docker, the file and both images of each of these names. */
  async provide(...names: readonly string[]): Promise<void> {
    const shared = join(this.directory, "images");
    mkdirSync(shared);
    const all = names.flatMap((name) => [`${name}-sidecar`, `${name}-postgres`]);
    this.images.podman("save", "--multi-image-archive", `--output=${shared}/all.tar`, ...all);
    this.host.mount(shared, "/srv/images");
    const file = readFileSync(join(ROOT, "src/packaging/containers/compose.yaml"), "utf8");
    this.host.write(`${PROJECT}/compose.yaml`, file);
    await this.bootWithDocker();
    await this.host.succeed("docker", "load", "--input=/srv/images/all.tar");
    rmSync(join(shared, "all.tar"));
  }

  async bootWithDocker(): Promise<void> {
    this.host.prepareForDocker();
    await this.host.boot();
    await this.host.install("docker.io", "docker-cli", "docker-compose");
  }

  /** @returns what it prints. @throws {Error} if it fails. */
  compose(...args: readonly string[]): Promise<string> {
    return this.host.succeed(...COMPOSE, ...args);
  }

  async seenByAny(): Promise<ClusterDocument | null> {
    for (const name of this.names) {
      const volume = `/var/lib/docker/volumes/orders_member${name.slice(-1)}/_data`;
      const seen = await seenThrough(this.host.live(`${volume}/api.sock`));
      if (seen !== null && seen.raft.leader !== null) return seen;
    }
    return null;
  }

  protected async printLogs(part: string): Promise<void> {
    const compose = COMPOSE.join(" ");
    const logs = `journalctl --no-pager --lines=30; ${compose} ps --all; ${compose} logs --tail=30`;
    const { stdout, stderr } = await this.host.run("sh", "-c", logs);
    process.stdout.write(`\n'${part}' failed; what Docker says:\n${stdout}${stderr}\n`);
  }

  protected async removeCluster(): Promise<void> {
    await this.#hosts.remove();
    await this.images.remove();
  }
}
