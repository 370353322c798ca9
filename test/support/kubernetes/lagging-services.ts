/**
 * Plays what members without the chart need of Kubernetes: an API with the two EndpointSlices, and their Services. As with
 * kube-proxy, a new connection goes where the slice pointed some time ago, and an open one stays.
 */
import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { KubernetesObject } from "../../../src/agent/kubernetes/kubernetes-port.ts";
import { readSlice } from "../../../src/agent/kubernetes/slice-object.ts";
import type { LocalMember, MemberHost } from "../../../src/demo/local-cluster.ts";
import { SERVICE_ACCOUNT_DIR } from "../../../src/host/kubernetes/kubernetes-api.ts";
import { CompanyCa } from "../identity/company-ca.ts";
import { realClock } from "../postgres/postgres-clock.ts";

class LaggingService {
  /** While this is set, the API refuses to change the slice. */
  refusesWrites = false;
  slice: KubernetesObject;
  readonly #history: { readonly atMs: number; readonly names: readonly string[] }[] = [];
  readonly #server = createServer((client) => this.#forward(client)).listen(0, "127.0.0.1");
  readonly #lagMs: number;
  readonly #pods: ReadonlyMap<string, LocalMember>;
  #turn = 0;

  constructor(name: string, lagMs: number, pods: ReadonlyMap<string, LocalMember>) {
    this.slice = { kind: "EndpointSlice", metadata: { name, namespace: "default", resourceVersion: "1" } };
    this.#lagMs = lagMs;
    this.#pods = pods;
  }

  get address(): { readonly host: string; readonly port: number } {
    return { host: "127.0.0.1", port: (this.#server.address() as AddressInfo).port };
  }

  /** The pods in the slice, which the Service may not have followed yet. */
  get names(): readonly string[] {
    return readSlice(this.slice).endpoints.map(({ name }) => name);
  }

  /** @returns the HTTP status. */
  replace({ metadata, ...rest }: KubernetesObject): number {
    if (this.refusesWrites) return 503;
    if (metadata.resourceVersion !== this.slice.metadata.resourceVersion) return 409;
    const resourceVersion = String(Number(metadata.resourceVersion) + 1);
    this.slice = { ...rest, metadata: { ...metadata, resourceVersion } };
    this.#history.push({ atMs: realClock.nowMs(), names: this.names });
    return 200;
  }

  stop(): void {
    this.#server.close();
  }

  #forward(client: Socket): void {
    const { names = [] } =
      this.#history.findLast(({ atMs }) => atMs <= realClock.nowMs() - this.#lagMs) ?? {};
    this.#turn += 1;
    const pod = this.#pods.get(names[this.#turn % names.length] ?? "");
    if (pod === undefined) {
      client.resetAndDestroy();
      return;
    }
    const server = connect({ host: pod.host.address, port: pod.postgresPort });
    client.on("error", () => server.destroy()).pipe(server);
    server.on("error", () => client.resetAndDestroy()).pipe(client);
  }
}

export class LaggingServices {
  readonly primary: LaggingService;
  readonly standbys: LaggingService;
  readonly #pods = new Map<string, LocalMember>();
  readonly #accountDirectory = mkdtempSync(join(tmpdir(), "guacamole-account-"));
  readonly #api: Bun.Server<undefined>;

  /** @param address at which the members' hosts reach this process. */
  constructor(address: string, lagMs: { readonly primary: number; readonly standbys: number }) {
    this.primary = new LaggingService("primary", lagMs.primary, this.#pods);
    this.standbys = new LaggingService("standbys", lagMs.standbys, this.#pods);
    const ca = new CompanyCa(join(this.#accountDirectory, "ca"));
    const { certificateFile, keyFile } = ca.issue("api", { names: `IP:${address}` });
    const account = { "ca.crt": readFileSync(ca.rootFile), token: "sample", namespace: "default" };
    for (const [name, contents] of Object.entries(account))
      writeFileSync(join(this.#accountDirectory, name), contents);
    this.#api = Bun.serve({
      hostname: address,
      port: 0,
      tls: { cert: Bun.file(certificateFile), key: Bun.file(keyFile) },
      fetch: async (request) => {
        const service = request.url.endsWith("/primary") ? this.primary : this.standbys;
        const status =
          request.method === "PUT" ? service.replace((await request.json()) as KubernetesObject) : 200;
        return Response.json(service.slice, { status });
      },
    });
  }

  /** The variables that every pod has. */
  get environment(): Readonly<Record<string, string>> {
    const { hostname, port } = this.#api.url;
    return { KUBERNETES_SERVICE_HOST: hostname, KUBERNETES_SERVICE_PORT: port };
  }

  /** The same host, on which each command has mounts of its own, with the service account. */
  asPod({ address, enter }: MemberHost): MemberHost {
    const script = 'mount -n -t tmpfs pod /var/run; mkdir -p "$2"; cp -r "$1"/. "$2"; shift 2; exec "$@"';
    const mount = ["sh", "-ec", script, "sh", this.#accountDirectory, SERVICE_ACCOUNT_DIR];
    return { address, enter: [...enter, "unshare", "--mount", "--propagation", "private", ...mount] };
  }

  /** Gives a member the keys that the chart would set. */
  add(member: LocalMember): void {
    const keys = `pod-ip = "${member.host.address}"\nprimary-service = "primary"\nstandby-service = "standbys"`;
    appendFileSync(member.configPath, `\n[kubernetes]\n${keys}\n`);
    this.#pods.set(member.name, member);
  }

  async remove(): Promise<void> {
    this.primary.stop();
    this.standbys.stop();
    await this.#api.stop(true);
    rmSync(this.#accountDirectory, { recursive: true });
  }
}
