/** No client sends its rows in plain text, wherever it runs and whichever member it reaches. */
import { expect } from "bun:test";
import { shellCommand } from "../../../../src/postgres/backup/pgbackrest.ts";
import { APP } from "../application.ts";
import type { DefaultCluster } from "../default-cluster.ts";
import type { Laws } from "./law.ts";

const PORTS = [
  { options: "", refusal: "no encryption" },
  { options: "--pooler", refusal: "SSL required" },
] as const;

/** Returns a connection string for each of the hosts that `dsn` prints. */
async function eachHostOf(cluster: DefaultCluster, options: string): Promise<readonly string[]> {
  const dsn = await cluster.operate(
    `guacamole dsn --format keywords --user ${APP.user} --database ${APP.database} ${options}`,
  );
  const listOf = (key: string) => new RegExp(`\\b${key}=(\\S+)`).exec(dsn)?.[1]?.split(",") ?? [];
  const [hosts, ports] = [listOf("host"), listOf("port")];
  expect(hosts).toHaveLength(cluster.hosts.length);
  const login = `user=${APP.user} password=${APP.password} dbname=${APP.database}`;
  return hosts.map((host, at) => `host=${host} port=${ports[at] ?? ports[0]} ${login}`);
}

export const requiredTlsLaws: Laws = (law) => {
  law(
    "a client without TLS is refused, also on a member's host, unless adopted rules admit it",
    async (cluster) => {
      const { application, hosts, story } = cluster;
      for (const { options, refusal } of PORTS)
        for (const place of await eachHostOf(cluster, options)) {
          await story.until(`${place} admits a client with TLS`, async () => {
            return (await application.attempt(`${place} sslmode=require`, "SELECT")).exitCode === 0;
          });
          const plain = `${place} sslmode=disable`;
          const attempts = await Promise.all([
            application.attempt(plain, "SELECT 1"),
            ...hosts.map((host) => host.shell(shellCommand(["psql", "-XAtwc", "SELECT 1", plain]))),
          ]);
          for (const { stdout, stderr } of attempts)
            if (cluster.hasAdoptedRules) expect(`${stdout}${stderr}`.trim()).toBe("1");
            else expect(stderr).toContain(refusal);
        }
    },
  );
};
