/** A real Prometheus on loopback, which scrapes every two seconds. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nextPort } from "../ports-in-turn.ts";

export interface Scraped {
  readonly targets: readonly string[];
  readonly token: string;
  readonly authority: string;
  readonly rules: string;
}

export interface Found {
  readonly metric: Readonly<Record<string, string>>;
  readonly value?: readonly [at: number, value: string];
}

export const prometheusRefusal = (): string | null =>
  Bun.which("prometheus") === null ? "the package prometheus is not installed" : null;

export class Prometheus {
  readonly #directory = mkdtempSync(join(tmpdir(), "guacamole-prometheus-"));
  readonly #address = `127.0.0.1:${nextPort()}`;
  readonly #process: Bun.Subprocess;
  readonly #startedAt = Date.now() / 1_000;

  constructor({ targets, token, authority, rules }: Scraped) {
    const job = {
      job_name: "guacamole",
      scheme: "https",
      tls_config: { ca_file: "ca.crt" },
      authorization: { credentials: token },
      static_configs: [{ targets }],
    };
    const global = { scrape_interval: "2s", evaluation_interval: "2s" };
    const configuration = JSON.stringify({ global, rule_files: ["rules.yml"], scrape_configs: [job] });
    const files = { "ca.crt": authority, "rules.yml": rules, "prometheus.yml": configuration };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(this.#directory, name), text);
    this.#process = Bun.spawn(
      [
        ...["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data"],
        ...[`--web.listen-address=${this.#address}`, "--log.level=error"],
      ],
      { cwd: this.#directory, stderr: "inherit" },
    );
  }

  async isReady(): Promise<boolean> {
    return fetch(`http://${this.#address}/-/ready`).then(
      ({ ok }) => ok,
      () => false,
    );
  }

  query(query: string): Promise<readonly Found[]> {
    return this.#ask("query", { query });
  }

  /** Since its start. */
  queryRange(query: string): Promise<readonly Found[]> {
    const range = { start: String(this.#startedAt), end: String(Date.now() / 1_000), step: "2" };
    return this.#ask("query_range", { query, ...range });
  }

  /** Each as its name, and the member that it is about. Sorted. */
  async firing(): Promise<readonly string[]> {
    const found = await this.query('ALERTS{alertstate="firing"}');
    return found.map(({ metric }) => `${metric["alertname"]} ${metric["member"] ?? ""}`.trim()).sort();
  }

  async remove(): Promise<void> {
    this.#process.kill("SIGKILL");
    await this.#process.exited;
    rmSync(this.#directory, { recursive: true, force: true });
  }

  async #ask(path: string, form: Readonly<Record<string, string>>): Promise<readonly Found[]> {
    const body = new URLSearchParams(form);
    const response = await fetch(`http://${this.#address}/api/v1/${path}`, { method: "POST", body });
    if (!response.ok) throw new Error(`${form["query"]}: ${await response.text()}`);
    return ((await response.json()) as { data: { result: Found[] } }).data.result;
  }
}
