/** One pod, as a kubelet runs it: real containers in a network namespace, with restarts, the readiness probe and the order of the end. */
import { chmodSync, chownSync, mkdirSync, openSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NamespaceHost } from "../hosts/network-namespaces.ts";
import type { PodImages } from "../hosts/pod-images.ts";
import { API_PORT, type ControlPlane } from "./control-plane.ts";
import type { Claim, Container, Pod, Variable, Volume } from "./objects.ts";

export interface Node {
  readonly api: ControlPlane;
  readonly images: PodImages;
  readonly directory: string;
  /** It stands for the cluster's DNS. */
  readonly hostsFile: string;
}

const RESTART_MS = 2_000;

export class PlayedPod {
  readonly pod: Pod;
  readonly host: NamespaceHost;
  readonly logFile: string;
  readonly #node: Node;
  readonly #log: number;
  readonly #logStart: number;
  readonly #places = new Map<string, string>();
  readonly #running = new Map<string, Promise<void>>();
  #isEnding = false;
  #isDead = false;

  constructor(node: Node, pod: Pod, host: NamespaceHost) {
    [this.#node, this.pod, this.host] = [node, pod, host];
    this.logFile = join(node.directory, `${pod.metadata.namespace}-${pod.metadata.name}.log`);
    this.#log = openSync(this.logFile, "a");
    this.#logStart = statSync(this.logFile).size;
  }

  /** Of its containers, without those of earlier pods of its name. */
  lines(): readonly string[] {
    return readFileSync(this.logFile).subarray(this.#logStart).toString().split("\n");
  }

  get isEnding(): boolean {
    return this.#isEnding;
  }

  /** Where a volume is, seen from here. */
  placeOf(volume: string): string {
    return this.#places.get(volume) ?? "";
  }

  async start(): Promise<void> {
    const { initContainers = [], containers, volumes } = this.pod.spec;
    for (const volume of volumes) this.#places.set(volume.name, await this.#mount(volume));
    await this.#report(false);
    for (const container of [...initContainers, ...containers]) {
      const args = await this.#argsOf(container);
      this.#running.set(container.name, this.isJob ? this.#runOnce(args) : this.#keepRunning(args));
    }
    if (!this.isJob) this.#running.set("probe", this.#probe());
  }

  /** It has one container, which runs once. */
  get isJob(): boolean {
    return this.pod.spec.restartPolicy === "Never";
  }

  /** The hooks first, then the containers, and the sidecars last. */
  async end(graceSeconds: number): Promise<void> {
    const { initContainers = [], containers } = this.pod.spec;
    this.#isEnding = true;
    const kill = setTimeout(() => void this.kill(), graceSeconds * 1_000);
    for (const { name, lifecycle } of [...containers, ...initContainers]) {
      if (lifecycle !== undefined)
        await this.#podman("exec", this.#nameOf(name), ...lifecycle.preStop.exec.command);
      await this.#signal(name, "TERM");
    }
    clearTimeout(kill);
    this.#isDead = true;
  }

  /** As if its node had lost power. */
  async kill(): Promise<void> {
    [this.#isEnding, this.#isDead] = [true, true];
    const { initContainers = [], containers } = this.pod.spec;
    await Promise.all([...containers, ...initContainers].map(({ name }) => this.#signal(name, "KILL")));
  }

  /** The kubelet starts it again. */
  async crash(container: string): Promise<void> {
    await this.#podman("kill", this.#nameOf(container));
  }

  /** As `kubectl exec`. */
  async exec(
    container: string,
    ...command: readonly string[]
  ): Promise<{ exitCode: number; output: string }> {
    const file = join(this.#node.directory, `exec-${crypto.randomUUID()}`);
    const exitCode = await this.#node.images.spawn(
      openSync(file, "w"),
      "exec",
      this.#nameOf(container),
      ...command,
    );
    return { exitCode, output: await Bun.file(file).text() };
  }

  /** Again and again, since the container may be about to start. */
  async #signal(name: string, signal: string): Promise<void> {
    const ended = (this.#running.get(name) ?? Promise.resolve()).then(() => true);
    while ((await this.#podman("kill", `--signal=${signal}`, this.#nameOf(name))) !== 0)
      if (await Promise.race([ended, Bun.sleep(500)])) return;
    await ended;
  }

  async #keepRunning(args: readonly string[]): Promise<void> {
    while (!this.#isEnding) {
      await this.#podman(...args);
      if (!this.#isEnding) await Bun.sleep(RESTART_MS);
    }
  }

  async #runOnce(args: readonly string[]): Promise<void> {
    const exitCode = await this.#podman(...args);
    await this.#report(false, exitCode === 0 ? "Succeeded" : "Failed");
  }

  async #probe(): Promise<void> {
    const probe = this.pod.spec.initContainers?.find((each) => each.readinessProbe)?.readinessProbe;
    if (probe === undefined) {
      while (
        !this.#isDead &&
        (await this.exec(this.pod.spec.containers[0]?.name ?? "", "true")).exitCode !== 0
      )
        await Bun.sleep(500);
      return this.#report(true);
    }
    const url = `http://${this.host.address}:${probe.httpGet.port}${probe.httpGet.path}`;
    for (let [isReady, inARow] = [false, 0]; !this.#isDead; await Bun.sleep(probe.periodSeconds * 1_000)) {
      const isOk = await fetch(url, { signal: AbortSignal.timeout(5_000) }).then(
        ({ ok }) => ok,
        () => false,
      );
      inARow = isOk === isReady ? 0 : inARow + 1;
      if (inARow < (isOk ? probe.successThreshold : probe.failureThreshold)) continue;
      [isReady, inARow] = [isOk, 0];
      await this.#report(isReady);
    }
  }

  async #report(isReady: boolean, phase = "Running"): Promise<void> {
    const { namespace, name, uid } = this.pod.metadata;
    const ip = this.host.address;
    const lastTransitionTime = new Date().toISOString();
    const conditions = [{ type: "Ready", status: isReady ? "True" : "False", lastTransitionTime }];
    const status = { phase, podIP: ip, podIPs: [{ ip }], conditions };
    if (this.#isDead) return;
    await this.#node.api.send("PATCH", `/api/v1/namespaces/${namespace}/pods/${name}/status`, {
      metadata: { uid },
      status,
    });
  }

  async #mount({ name, emptyDir, projected, secret, persistentVolumeClaim }: Volume): Promise<string> {
    const { api, directory } = this.#node;
    const { metadata, spec } = this.pod;
    const inNamespace = `/api/v1/namespaces/${metadata.namespace}`;
    const claim =
      persistentVolumeClaim &&
      (await api.send<Claim>(
        "GET",
        `${inNamespace}/persistentvolumeclaims/${persistentVolumeClaim.claimName}`,
      ));
    const place = join(directory, claim?.spec.volumeName ?? `${metadata.uid}-${name}`);
    mkdirSync(place, { recursive: true });
    if (statSync(place).gid !== spec.securityContext.fsGroup) {
      chownSync(place, 0, spec.securityContext.fsGroup);
      Bun.spawnSync(["chmod", emptyDir === undefined ? "2775" : "2777", place]);
    }
    if (secret !== undefined) {
      const found = await api.send<{ data: Record<string, string> }>(
        "GET",
        `${inNamespace}/secrets/${secret.secretName}`,
      );
      for (const [key, value] of Object.entries(found?.data ?? {}))
        writeFileSync(join(place, key), Buffer.from(value, "base64"), { mode: secret.defaultMode });
    }
    if (projected === undefined) return place;
    const boundObjectRef = { apiVersion: "v1", kind: "Pod", name: metadata.name, uid: metadata.uid };
    const account = `${inNamespace}/serviceaccounts/${spec.serviceAccountName}/token`;
    const made = await api.send<{ status: { token: string } }>("POST", account, { spec: { boundObjectRef } });
    const files = {
      token: made?.status.token,
      "ca.crt": await this.#data("configmaps", "kube-root-ca.crt", "ca.crt"),
      namespace: metadata.namespace,
    };
    for (const [file, text] of Object.entries(files)) {
      writeFileSync(join(place, file), text ?? "");
      chmodSync(join(place, file), 0o640);
    }
    return place;
  }

  async #argsOf(container: Container): Promise<readonly string[]> {
    const { api, images, hostsFile } = this.#node;
    const { runAsUser, runAsGroup } = this.pod.spec.securityContext;
    const values = new Map([
      ["KUBERNETES_SERVICE_HOST", api.address],
      ["KUBERNETES_SERVICE_PORT", String(API_PORT)],
    ]);
    for (const variable of container.env ?? [])
      values.set(variable.name, await this.#valueOf(variable, values));
    return [
      ...["run", "--rm", `--name=${this.#nameOf(container.name)}`, `--cgroup-parent=${images.cgroup}`],
      ...[`--network=ns:/run/netns/${this.host.name}`, `--hostname=${this.pod.metadata.name}`, "--no-hosts"],
      ...[`--user=${runAsUser}:${runAsGroup}`, "--cap-drop=all", "--security-opt=no-new-privileges"],
      ...(container.securityContext.readOnlyRootFilesystem ? ["--read-only", "--read-only-tmpfs=false"] : []),
      `--volume=${hostsFile}:/etc/hosts:ro`,
      ...container.volumeMounts.map(
        ({ name, mountPath, readOnly }) =>
          `--volume=${this.placeOf(name)}:${mountPath}${readOnly ? ":ro" : ""}`,
      ),
      ...[...values].map(([name, value]) => `--env=${name}=${value}`),
      ...(container.command === undefined ? [] : [`--entrypoint=${JSON.stringify(container.command)}`]),
      container.image,
      ...(container.args ?? []),
    ];
  }

  async #valueOf({ value = "", valueFrom }: Variable, earlier: ReadonlyMap<string, string>): Promise<string> {
    const { fieldRef, secretKeyRef } = valueFrom ?? {};
    if (secretKeyRef !== undefined)
      return atob(await this.#data("secrets", secretKeyRef.name, secretKeyRef.key));
    if (fieldRef === undefined)
      return value.replace(/\$\((\w+)\)/g, (whole, name) => earlier.get(name) ?? whole);
    const field = { "metadata.name": this.pod.metadata.name, "status.podIP": this.host.address }[
      fieldRef.fieldPath
    ];
    if (field === undefined) throw new Error(`this kubelet does not know the field ${fieldRef.fieldPath}`);
    return field;
  }

  async #data(collection: string, name: string, key: string): Promise<string> {
    const path = `/api/v1/namespaces/${this.pod.metadata.namespace}/${collection}/${name}`;
    const value = (await this.#node.api.send<{ data: Record<string, string> }>("GET", path))?.data[key];
    if (value === undefined) throw new Error(`${path} has no key ${key}`);
    return value;
  }

  #nameOf(container: string): string {
    return `${this.pod.metadata.uid}-${container}`;
  }

  #podman(...args: readonly string[]): Promise<number> {
    return this.#node.images.spawn(this.#log, ...args);
  }
}
