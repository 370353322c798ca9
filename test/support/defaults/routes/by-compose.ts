/** The route of "Compose" in docs/reference/systemd-and-containers.md. */
import { version } from "../../../../package.json";
import { ComposeCluster, PROJECT } from "../../hosts/compose-cluster.ts";
import { DebianHosts } from "../../hosts/debian-hosts.ts";
import { PodImages } from "../../hosts/pod-images.ts";
import { testedBinary } from "../../tested-binary.ts";
import type { DeployedHost, Route } from "../deployment.ts";

/** The name that the file takes by default. */
const IMAGE = `docker.io/library/guacamole:${version}`;
const STORAGE = "/backup";

/** Returns the text of a file that Compose merges into the project's own. */
function overrideFor(names: readonly string[]): string {
  const environment = { GUACAMOLE_POOLER_ENABLED: "true", GUACAMOLE_POSTGRES_BACKUP_DIR: `${STORAGE}/base` };
  const services = names.flatMap((name) => [
    [name, { volumes: [`${STORAGE}:${STORAGE}`] }],
    [`${name}-member`, { environment }],
  ]);
  return JSON.stringify({ services: Object.fromEntries(services) });
}

async function hostOf({ host }: ComposeCluster, name: string): Promise<DeployedHost> {
  const format = "--format={{.State.Pid}} {{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
  const inspected = await host.succeed("docker", "inspect", format, `orders-${name}-network-1`);
  const [pid, address = ""] = inspected.trim().split(" ");
  const within = (container: string, ...command: readonly string[]) =>
    host.run("docker", "exec", `orders-${container}-1`, ...command);
  return {
    name,
    address,
    dnsName: name,
    enter: ["nsenter", `--net=${host.live(`/proc/${pid}/ns/net`)}`],
    // Only the member's container reaches the API, and only PostgreSQL's has psql and the storage.
    shell: (script) => within(/^guacamole /.test(script) ? `${name}-member` : name, "sh", "-c", script),
  };
}

export const BY_COMPOSE: Route<ComposeCluster> = {
  title: "from Compose",
  refusal: PodImages.refusal() ?? DebianHosts.refusal(13),
  make: () => new ComposeCluster(),
  async setUp(story) {
    const { host, images, names } = story;
    images.makeBases();
    images.build(IMAGE, testedBinary());
    await story.provide(IMAGE);
    await host.succeed(
      "install",
      "-d",
      "-o",
      "999",
      "-g",
      "999",
      STORAGE,
      `${STORAGE}/base`,
      `${STORAGE}/wal`,
    );
    host.write(`${PROJECT}/.env`, "GUACAMOLE_SECRET=only-for-these-members\n");
    host.write(`${PROJECT}/compose.override.yaml`, overrideFor(names));
    await story.compose("up", "--detach");
    return {
      hosts: await Promise.all(names.map((name) => hostOf(story, name))),
      outside: { address: host.address, enter: ["nsenter", `--net=${host.live("/proc/1/ns/net")}`] },
      storage: STORAGE,
    };
  },
};
