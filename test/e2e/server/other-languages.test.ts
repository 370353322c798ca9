/** Clients that public generators make for C# and Python change a real cluster, and read each of its resources. */

import { expect } from "bun:test";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { ApiProgram } from "../../support/api-program.ts";
import { OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { C_SHARP, PYTHON_CLIENT } from "../../support/generated-clients/clients.ts";
import { type OpenApi, operationsOf } from "../../support/openapi-requests.ts";

/** This cluster has no shared secret and no other site, and is not from a backup. A token has no session. */
const REFUSED = [
  "/v1/console/session",
  "/v1/members/meet",
  "/v1/recover",
  "/v1/site/handover",
  "/v1/site/promotion",
];

const RULE = {
  type: "hostssl",
  databases: ["sales"],
  users: ["app"],
  address: "all",
  method: "scram-sha-256",
};

/** The items have the names of the document's examples. */
const FURNITURE: readonly (readonly [method: string, path: string, body?: object])[] = [
  ["PATCH", "/v1/parameters", { cluster: { work_mem: "8MB", jit: false, random_page_cost: 1.5 } }],
  [
    "PUT",
    "/v1/access/roles/app",
    { login: true, password: "only for this test", memberOf: { first: "admin" }, validUntil: null },
  ],
  [
    "PUT",
    "/v1/access/databases/sales",
    { owner: "app", privileges: { public: [], second: ["connect"] }, extensions: { hstore: {} } },
  ],
  ["POST", "/v1/access/hba/rules", { name: "sales-app", ...RULE }],
  [
    "POST",
    "/v1/access/hba/ident-maps",
    { name: "staff", map: "krb", systemUser: "ann", databaseUser: "app" },
  ],
  ["POST", "/v1/access/break-glass", { reason: "a test of generated clients", address: "127.0.0.1" }],
  ["PATCH", "/v1/maintenance-window", { schedule: "0 3 * * 0", duration: "1h", restartPending: false }],
  ["PUT", "/v1/replication/slots/backup"],
  ["PUT", "/v1/replication/publications/sales/orders", { allTables: true }],
  ["PUT", "/v1/replication/consumers/sales/orders", {}],
  [
    "PUT",
    "/v1/replication/subscriptions/sales/orders",
    { source: { database: "postgres" }, publications: ["orders"] },
  ],
];

const CLIENTS = [C_SHARP, PYTHON_CLIENT];

describeLife(
  "clients in other languages",
  OWN_BACKUPS.makeCluster,
  (part) => {
    let api: ApiProgram;
    /** The id of a search of the WAL, which is an operation too. */
    let id: string;

    part("get a cluster with declarations, a backup and a change of the primary", async (life) => {
      api = new ApiProgram(life);
      await api.bringUp();
      await OWN_BACKUPS.setUp(life);
      await life.command("switchover", "--yes");
      await life.untilWhole();
      await OWN_BACKUPS.backUp(life);
      await life.command("backup", "set", "--keep", "14d", "--yes");
      const since = new Date().toISOString();
      expect(await api.sql("DROP TABLE orders", "mirror")).toBe("");
      ({ id } = (await api.must({ method: "POST", path: "/v1/restore/searches", body: { since } })).body);
      await life.until(
        "the search has ended",
        async () => (await api.read(`/v1/operations/${id}`)).status !== "running",
      );
      for (const [method, path, body] of FURNITURE) await api.must({ method, path, body });
      await api.settle();
    });

    part("are generated and compiled", async (life) => {
      await Promise.all(
        CLIENTS.map(async ({ name, make }) => make(await directoryFor(life, name, api.document))),
      );
    });

    for (const { title, name, run } of CLIENTS)
      part(`${title} makes changes, and reads every resource`, async (life) => {
        const directory = join(life.cluster.root, name);
        const reads = readsOf(api.document);
        const given = {
          ...connectionTo(life),
          arguments: Object.fromEntries(
            reads.map(({ key, parameters }) => [
              key,
              Object.fromEntries(parameters.map((each) => [each.name, each.example ?? id])),
            ]),
          ),
        };
        await Bun.write(join(directory, "given.json"), JSON.stringify(given));

        const [state, primary, ...outcomes] = await run(directory);
        expect([state, primary]).toEqual(["database in-force", `primary ${(await life.primary()).name}`]);
        expect(reads.length).toBeGreaterThan(70);
        expect(outcomes.toSorted()).toEqual(
          reads.map(({ key, path }) => `${key} ${REFUSED.includes(path) ? "refused" : "read"}`).toSorted(),
        );
        const made = `SELECT rolconnlimit, rolconfig, has_database_privilege(oid, '${name}', 'create'),
          (SELECT auth_method FROM pg_hba_file_rules WHERE database = '{${name}}') FROM pg_roles WHERE rolname = '${name}'`;
        await life.until(
          "PostgreSQL has the changes",
          async () => (await api.sql(made)) === "7|{jit=off}|t|scram-sha-256",
        );
      });
  },
  C_SHARP.refusal ?? PYTHON_CLIENT.refusal,
);

/** Each read has a `key`, which is its function's name in lower case and without separators. */
function readsOf(document: OpenApi) {
  return operationsOf(document)
    .filter(({ method }) => method === "GET")
    .map((read) => ({ ...read, key: read.operationId.toLowerCase().replaceAll(/[^a-z0-9]/g, "") }));
}

function connectionTo({ cluster, token }: ClusterLife) {
  const { apiPort, directory } = cluster.member("m1");
  return { baseUrl: `https://127.0.0.1:${apiPort}`, caFile: join(directory, "member/tls/ca.crt"), token };
}

async function directoryFor({ cluster }: ClusterLife, name: string, document: OpenApi): Promise<string> {
  const directory = join(cluster.root, name);
  mkdirSync(directory);
  await Bun.write(join(directory, "openapi.json"), JSON.stringify(document));
  return directory;
}
