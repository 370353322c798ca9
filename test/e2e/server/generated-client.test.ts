/** A client that a public generator makes of a member's OpenAPI document manages a real cluster. Each answer is checked against the document. */

import { expect } from "bun:test";
import { cpSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { AnswerCheck } from "../../support/openapi-answers.ts";
import { examplePath, type OpenApi, operationsOf } from "../../support/openapi-requests.ts";
import { ROOT } from "../../support/source-tree.ts";

const PACKAGES = join(ROOT, "node_modules");
const IN_FORCE = `select pg_is_in_recovery(), current_setting('work_mem'),
  (select rolconnlimit from pg_roles where rolname = 'app'),
  (select datdba::regrole from pg_database where datname = 'sales'),
  (select address from pg_hba_file_rules where database = '{sales}'),
  (select slot_type from pg_replication_slots where slot_name = 'backup')`;

describeLife(
  "the OpenAPI document of a real cluster",
  () => makeCluster(3),
  (part) => {
    let api: Awaited<ReturnType<typeof connect>>;

    part(
      "prefills Swagger UI with a database and a role that come into force on a new cluster",
      async (life) => {
        await life.bringUp();
        api = await connect(life);
        const headers = { authorization: `Bearer ${life.token}`, "content-type": "application/json" };
        // The database comes first, so that it cannot rely on the role.
        const puts = ["databases", "roles"].flatMap((kind) =>
          operationsOf(api.document).filter(({ name }) => name === `PUT /v1/access/${kind}/{name}`),
        );
        expect(puts).toHaveLength(2);
        for (const put of puts) {
          const url = api.baseUrl + examplePath(put);
          const [first] = Object.values(put.requestBody?.content["application/json"]?.examples ?? {});
          const answer = await api.send(url, { method: "PUT", headers, body: JSON.stringify(first?.value) });
          expect(first).toBeDefined();
          expect(answer.ok, await answer.text()).toBe(true);
          await life.until(`${put.path} is in force`, async () => {
            const { state } = (await (await api.send(url, { headers })).json()) as { state: string };
            return state === "in-force";
          });
        }
      },
    );

    part("gives a client that compiles, and whose changes reach PostgreSQL", async (life) => {
      const directory = join(life.cluster.member("m1").directory, "client");
      cpSync(join(import.meta.dir, "client-program"), directory, { recursive: true });
      symlinkSync(PACKAGES, join(directory, "node_modules"));
      await Bun.write(join(directory, "openapi.json"), JSON.stringify(api.document));
      expect(await runTool(directory, "oazapfts", "--useUnknown", "openapi.json", "api.ts")).toBe("");
      expect(await runTool(directory, "tsc", "--pretty", "false")).toMatch(
        /^program\.ts\S+ error \w+: Type '"gone"' is not assignable.*\n$/,
      );

      const { run } = await import(join(directory, "program.ts"));
      const { to, operation, problems } = await run({ baseUrl: api.baseUrl, fetch: api.send }, life.token);
      expect(operation).toMatchObject({ kind: "switchover", status: "succeeded" });
      expect(problems).toMatchObject([
        { status: 412, code: "stale-generation" },
        { status: 422, errors: [{ field: "state" }] },
      ]);
      await life.until(
        "the new primary has all changes",
        async () => (await life.sql(life.cluster.member(to), IN_FORCE)) === "f|12MB|7|app|10.0.0.0|physical",
      );
    });

    part("describes the answer of every read", async (life) => {
      const ask = (method: string, path: string, body?: object) =>
        api.send(api.baseUrl + path, {
          method,
          headers: { authorization: `Bearer ${life.token}`, "content-type": "application/json" },
          body: JSON.stringify(body),
        });
      // Under the names in the document's examples.
      for (const [method, path, body] of [
        [
          "POST",
          "/v1/access/hba/ident-maps",
          { name: "staff", map: "krb", systemUser: "ann", databaseUser: "app" },
        ],
        ["PUT", "/v1/replication/publications/sales/orders", { allTables: true }],
        ["PUT", "/v1/replication/consumers/sales/orders", {}],
        [
          "PUT",
          "/v1/replication/subscriptions/sales/orders",
          { source: { database: "postgres" }, publications: ["orders"] },
        ],
      ] as const) {
        const answer = await ask(method, path, body);
        expect(answer.ok, await answer.text()).toBe(true);
      }
      const [{ id }] = (await (await ask("GET", "/v1/operations")).json()) as [{ id: string }];
      const reads = operationsOf(api.document).filter(({ method }) => method === "GET");
      const refused: string[] = [];
      for (const read of reads) {
        const answer = await ask("GET", examplePath(read, id));
        // A health check has the same body if it fails.
        if (answer.headers.get("content-type") === "application/problem+json") refused.push(read.path);
      }
      expect(reads.length).toBeGreaterThan(70);
      expect(reads.filter(({ name }) => !api.answers.seen.has(name))).toEqual([]);
      // This cluster has no retention, has no shared secret and no other site, and is not from a backup.
      // A token has no session, and the operation is no search of the WAL.
      expect(refused.toSorted()).toEqual([
        "/v1/backups/expiry",
        "/v1/console/session",
        "/v1/members/meet",
        "/v1/recover",
        "/v1/restore/searches/{id}",
        "/v1/site/handover",
        "/v1/site/promotion",
      ]);
    });
  },
);

/** To the first member, over HTTPS. `send` rejects if an answer is not as the member's document says. */
async function connect({ cluster }: ClusterLife) {
  const { apiPort, directory } = cluster.member("m1");
  const baseUrl = `https://127.0.0.1:${apiPort}`;
  const tls = { ca: readFileSync(join(directory, "member", "tls", "ca.crt"), "utf8") };
  const document = (await (await fetch(`${baseUrl}/openapi.json`, { tls })).json()) as OpenApi;
  const answers = new AnswerCheck(document);
  async function send(url: string, init: RequestInit): Promise<Response> {
    const answer = await fetch(url, { ...init, tls });
    await answers.check(init.method ?? "GET", url, answer);
    return answer;
  }
  return { baseUrl, document, answers, send };
}

/** @returns its output and errors. */
async function runTool(cwd: string, name: string, ...args: readonly string[]): Promise<string> {
  const tool = join(PACKAGES, ".bin", name);
  return Bun.$`${process.execPath} --bun ${tool} ${args} 2>&1`.cwd(cwd).nothrow().text();
}
