/** Plays kube-proxy for one Service: a new connection goes to a ready endpoint of its slices as last seen, and an open one stays. */
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import type { ControlPlane } from "./control-plane.ts";
import type { EndpointSlice } from "./objects.ts";

const LOOK_MS = 100;

export class PlayedService {
  /** The pods that it leads to. */
  endpoints: readonly { readonly name: string; readonly host: string; readonly port: number }[] = [];
  /** Each value that the annotation of the epoch was seen with, in order. */
  readonly epochs: number[] = [];
  readonly #server = createServer((client) => this.#forward(client)).listen(0, "127.0.0.1");
  readonly #loop: Promise<void>;
  #turn = 0;
  #isOver = false;

  constructor(api: ControlPlane, namespace: () => string, name: string) {
    const selector = `labelSelector=kubernetes.io/service-name=${name}`;
    this.#loop = this.#run(
      api,
      () => `/apis/discovery.k8s.io/v1/namespaces/${namespace()}/endpointslices?${selector}`,
    );
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  get names(): readonly string[] {
    return this.endpoints.map(({ name }) => name).toSorted();
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    this.#server.close();
    await this.#loop;
  }

  async #run(api: ControlPlane, path: () => string): Promise<void> {
    for (; !this.#isOver; await Bun.sleep(LOOK_MS)) {
      const slices = await api.list<EndpointSlice>(path());
      this.endpoints = slices.flatMap(({ endpoints, ports }) =>
        (endpoints ?? [])
          .filter(({ conditions }) => conditions.ready)
          .map(({ addresses, targetRef }) => ({
            name: targetRef.name,
            host: addresses[0] ?? "",
            port: ports?.[0]?.port ?? 0,
          })),
      );
      const epoch = slices[0]?.metadata.annotations?.["guacamole/epoch"];
      if (epoch !== undefined && Number(epoch) !== this.epochs.at(-1)) this.epochs.push(Number(epoch));
    }
  }

  #forward(client: Socket): void {
    this.#turn += 1;
    const endpoint = this.endpoints[this.#turn % this.endpoints.length];
    if (endpoint === undefined) {
      client.resetAndDestroy();
      return;
    }
    const server = connect({ host: endpoint.host, port: endpoint.port, noDelay: true });
    client.setNoDelay();
    for (const [from, to] of [
      [client, server],
      [server, client],
    ] as const)
      from.on("error", () => to.destroy()).pipe(to);
  }
}
