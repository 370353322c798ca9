/** A real etcd, API server, controller manager and scheduler. They listen in the enclosure's own network. */
import { generateKeyPairSync } from "node:crypto";
import { existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { WAIT_MS_MAX } from "../limits.ts";
import { programPath } from "./programs.ts";

export const API_PORT = 6443;
const TOKEN = "only-for-this-test";

export interface Ran {
  readonly exitCode: number;
  readonly output: string;
}

export class ControlPlane {
  /** Where pods reach the API. */
  readonly address: string;
  readonly #directory: string;
  readonly #processes = new Map<string, Bun.Subprocess>();

  constructor(directory: string, address: string) {
    this.#directory = directory;
    this.address = address;
    mkdirSync(directory, { recursive: true });
  }

  async start(): Promise<void> {
    const file = (name: string) => join(this.#directory, name);
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    writeFileSync(file("accounts.key"), privateKey.export({ type: "pkcs1", format: "pem" }));
    writeFileSync(file("tokens.csv"), `${TOKEN},admin,admin,system:masters\n`);
    const cluster = {
      server: `https://${this.address}:${API_PORT}`,
      "certificate-authority": file("apiserver.crt"),
    };
    const kubeconfig = {
      ...{ apiVersion: "v1", kind: "Config", "current-context": "test" },
      clusters: [{ name: "test", cluster }],
      users: [{ name: "test", user: { token: TOKEN } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    };
    writeFileSync(file("kubeconfig"), JSON.stringify(kubeconfig), { mode: 0o600 });
    this.#spawn("etcd", `--data-dir=${file("etcd")}`);
    this.#spawn(
      "kube-apiserver",
      ...[
        "--etcd-servers=http://127.0.0.1:2379",
        `--cert-dir=${this.#directory}`,
        `--secure-port=${API_PORT}`,
      ],
      ...[`--advertise-address=${this.address}`, "--endpoint-reconciler-type=none"],
      ...[`--token-auth-file=${file("tokens.csv")}`, "--authorization-mode=RBAC"],
      ...["key-file", "signing-key-file"].map((each) => `--service-account-${each}=${file("accounts.key")}`),
      ...[
        "--service-account-issuer=https://kubernetes.default.svc",
        "--service-cluster-ip-range=10.96.0.0/16",
      ],
      "--disable-admission-plugins=TaintNodesByCondition",
    );
    for (let waitedMs = 0; !(await this.#isReady()); waitedMs += 200) {
      if (waitedMs > WAIT_MS_MAX)
        throw new Error(readFileSync(file("kube-apiserver.log"), "utf8").slice(-2_000));
      await Bun.sleep(200);
    }
    const client = [`--kubeconfig=${file("kubeconfig")}`, "--leader-elect=false", "--secure-port=0"];
    // No node sends heartbeats.
    const controllers = "--controllers=*,-node-lifecycle-controller";
    this.#spawn("kube-controller-manager", ...client, controllers, `--root-ca-file=${file("apiserver.crt")}`);
    this.#spawn("kube-scheduler", ...client);
  }

  /** The API server's own certificate. It verifies none of a kubelet. */
  get servingTls(): { readonly cert: string; readonly key: string } {
    const read = (ending: string) => readFileSync(join(this.#directory, `apiserver.${ending}`), "utf8");
    return { cert: read("crt"), key: read("key") };
  }

  /** A frozen API server takes connections, and answers nothing. */
  freezeApi(isFrozen: boolean): void {
    this.#processes.get("kube-apiserver")?.kill(isFrozen ? "SIGSTOP" : "SIGCONT");
  }

  /** As the administrator. Null: 404, or 409 because it has changed meanwhile. A PATCH is a merge patch. */
  async send<Answer>(method: string, path: string, body?: object): Promise<Answer | null> {
    const response = await fetch(`https://${this.address}:${API_PORT}${path}`, {
      method,
      headers: {
        authorization: `Bearer ${TOKEN}`,
        "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json",
      },
      body: body === undefined ? null : JSON.stringify(body),
      tls: { ca: readFileSync(join(this.#directory, "apiserver.crt"), "utf8") },
    });
    const text = await response.text();
    if (response.status === 404 || response.status === 409) return null;
    if (!response.ok) throw new Error(`${method} ${path}: ${text}`);
    return JSON.parse(text) as Answer;
  }

  async list<Item>(path: string): Promise<readonly Item[]> {
    return (await this.send<{ readonly items: readonly Item[] }>("GET", path))?.items ?? [];
  }

  /** A shell that has kubectl and helm. */
  async shell(script: string): Promise<Ran> {
    const env = {
      PATH: `${programPath("")}:${process.env["PATH"]}`,
      HOME: this.#directory,
      KUBECONFIG: join(this.#directory, "kubeconfig"),
    };
    const child = Bun.spawn(["bash", "-ec", `exec 2>&1\n${script}`], {
      env,
      cwd: this.#directory,
      stdout: "pipe",
    });
    return { output: await new Response(child.stdout).text(), exitCode: await child.exited };
  }

  async stop(): Promise<void> {
    for (const child of this.#processes.values()) child.kill("SIGKILL");
    await Promise.all([...this.#processes.values()].map(({ exited }) => exited));
  }

  async #isReady(): Promise<boolean> {
    if (!existsSync(join(this.#directory, "apiserver.crt"))) return false;
    return (await this.shell("kubectl get --raw /readyz")).exitCode === 0;
  }

  #spawn(program: string, ...args: readonly string[]): void {
    const log = openSync(join(this.#directory, `${program}.log`), "a");
    this.#processes.set(program, Bun.spawn([programPath(program), ...args], { stdout: log, stderr: log }));
  }
}
