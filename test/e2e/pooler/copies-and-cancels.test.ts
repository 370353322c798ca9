/** A client's query ends early, by a failed `COPY` or a cancel, and the poolers go on as PostgreSQL would. */

import { expect } from "bun:test";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { pgBouncerMinor, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import {
  APP,
  bringUpPooled,
  conninfoOf,
  makePooledCluster,
  untilPooled,
} from "../../support/pooler/pooled-life.ts";
import { NodeLoad } from "../../support/pooler/pooled-load.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { wording, wordingLike } from "../../support/wording/wording.ts";

function psql(life: ClusterLife, conninfo: string, ...options: string[]) {
  const command = [join(life.binDirectory, "psql"), "-XAtqw", ...options, conninfo];
  return Bun.spawn(command, { env: bareEnvironment(), stdin: "pipe", stdout: "pipe", stderr: "pipe" });
}

/** A load balancer that gives the first connection to one pooler, and all later ones to another. */
async function balance(first: LocalMember, later: LocalMember) {
  let count = 0;
  const server = createServer((client) => {
    const { host, poolerPort } = count++ === 0 ? first : later;
    const pooler = connect(poolerPort ?? 0, host.address);
    client.pipe(pooler).pipe(client);
    for (const socket of [client, pooler]) socket.on("error", () => client.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { server, conninfo: conninfoOf(first, { more: `port=${(server.address() as AddressInfo).port}` }) };
}

describeLife(
  "failed copies and cancels through the poolers",
  () => makePooledCluster(),
  (part) => {
    part("Q10: a cancel reaches its query through any pooler", async (life) => {
      await bringUpPooled(life);
      const [{ members }, primary] = [life.cluster, await life.primary()];
      const sleepers = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
      for (const first of members)
        for (const later of members) {
          const { server, conninfo } = await balance(first, later);
          const client = psql(life, conninfo, "-c", "SELECT pg_sleep(3600)");
          await life.until("the query runs", async () => (await life.sql(primary, sleepers)) === "1");
          client.kill("SIGINT");
          expect(await client.stderr.text()).toContain("canceling statement due to user request");
          server.close();
        }
    });

    part(
      "Q2: a server connection that PgBouncer keeps after a failed COPY holds up no switchover",
      async (life) => {
        const load = await NodeLoad.start(life, life.cluster.members);
        const [primary, file] = [await life.primary(), join(life.cluster.root, "rows.txt")];
        writeFileSync(file, `oops\n${`1${" ".repeat(200)}\n`.repeat(100_000)}`);
        const loader = psql(life, conninfoOf(life.cluster.member("m3"), { more: "application_name=loader" }));
        loader.stdin.write(
          `CREATE TABLE numbers (n int);\nBEGIN;\n\\copy numbers from '${file}'\nROLLBACK;\nSELECT 42;\n`,
        );
        await loader.stdin.flush();
        const { value } = await loader.stdout.getReader().read();
        expect(Buffer.from(value ?? []).toString()).toBe("42\n");
        await life.command("switchover", "--yes");
        expect(await life.primary()).not.toBe(primary);
        const operations = expect(await life.command("operation", "list", "--output", "json"));
        // From 1.26 on PgBouncer takes the connection back, so nobody is disconnected.
        (pgBouncerMinor() < 26 ? operations : operations.not).toMatch(
          wordingLike(
            "stop-disconnects",
            wordingLike(
              "planned-stop-pid-on",
              /\d+/,
              APP.user,
              APP.database,
              `loader ${wording("decision-from")}`,
            ),
          ),
        );
        loader.kill();
        await untilPooled(life);
        await load.untilRowsArrive();
        expect(await load.stop()).toMatchObject({ errors: [], lost: [], connects: load.clientCount });
      },
    );
  },
  whyNoPgBouncer(),
);
