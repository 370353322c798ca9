/** A primary that hears no other host, while clients still reach it: they must not wait there for as long as that lasts. */

import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { LOGIN } from "../../support/cluster-story.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";

const refusal = NamespaceNetwork.refusal();
const network = refusal === null ? new NamespaceNetwork(3) : null;
afterAll(() => network?.remove());

/** An application's `psql`, which tries these members in turn. @returns what it prints, and its errors. */
async function asClient(
  { cluster }: ClusterLife,
  members: readonly LocalMember[],
  text: string,
): Promise<string> {
  const addresses = members.map(({ host, postgresPort }) => `${host.address}:${postgresPort}`).join(",");
  const { username, password, database } = LOGIN;
  const place = `postgresql://${username}@${addresses}/${database}?target_session_attrs=${members.length > 1 ? "read-write" : "any"}`;
  const run = Bun.spawn([join(cluster.binDirectory, "psql"), "-XAtqc", text, place], {
    env: { ...bareEnvironment(), PGPASSWORD: password },
    stdout: "pipe",
    stderr: "pipe",
  });
  const [output, errors] = await Promise.all([run.stdout.text(), run.stderr.text()]);
  return `${output}${errors}`.trim();
}

/** Connected over the Unix socket all the time, as an operator is. */
function operatorOn({ cluster }: ClusterLife, { socketDirectory, postgresPort }: LocalMember) {
  const place = `host=${socketDirectory} port=${postgresPort} user=postgres dbname=postgres`;
  return Bun.spawn([join(cluster.binDirectory, "psql"), "-XAtq", place], {
    env: bareEnvironment(),
    stdin: "pipe",
    stdout: "pipe",
    stderr: "inherit",
  });
}

describeLife(
  "a primary that hears no other host",
  () => makeCluster(3, undefined, network?.hosts),
  (part) => {
    part("ends its sessions, and writers find the new primary; PostgreSQL keeps running", async (life) => {
      await life.bringUp();
      await life.startWriting();
      const primary = await life.primary();
      const others = await life.standbys();
      await life.sql(primary, "create table t (word text); grant all on t to public", LOGIN.database);
      const postmaster = life.cluster.postmasterPid(primary);
      const operator = operatorOn(life, primary);
      const hostOf = (member: LocalMember) => {
        const host = network?.hosts.find(({ address }) => address === member.host.address);
        if (host === undefined) throw new Error(`${member.name} has no host`);
        return host;
      };
      for (const other of others) network?.cutBothWays(hostOf(primary), hostOf(other));

      // libpq's defaults: it would wait for as long as the cut lasts.
      const hanging = await asClient(life, [primary], "insert into t values ('in doubt')");
      expect(hanging).toContain("terminating connection due to administrator command");
      const successor = await life.successorOf(primary);
      expect(await asClient(life, [primary, ...others], "insert into t values ('x') returning word")).toBe(
        "x",
      );
      expect(await asClient(life, [successor], "select word from t")).toBe("x");

      expect(await asClient(life, [primary], "insert into t values ('y')")).toContain(
        "read-only transaction",
      );
      expect(life.cluster.postmasterPid(primary)).toBe(postmaster);
      operator.stdin.write("select 'still here';\n");
      await operator.stdin.end();
      expect((await operator.stdout.text()).trim()).toBe("still here");
    });

    part("loses nothing once it hears the others again", async (life) => {
      network?.mend();
      await life.untilWhole();
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });

    part("answers reads while all other hosts are down, and goes on as primary afterwards", async (life) => {
      const primary = await life.primary();
      const postmaster = life.cluster.postmasterPid(primary);
      const others = await life.standbys();
      for (const other of others) await life.cluster.killEverything(other);
      await life.until("it takes no writes", async () =>
        (await asClient(life, [primary], "create table more ()")).includes("read-only transaction"),
      );
      expect(await asClient(life, [primary], "select count(*) from t where word = 'x'")).toBe("1");
      expect(await life.sql(primary, "show default_transaction_read_only")).toBe("on");

      await Promise.all(others.map((other) => life.cluster.start(other)));
      await life.untilWhole();
      await life.until("it is open to writers again", async () => {
        const now = await life.primary();
        return (await life.sql(now, "show default_transaction_read_only")) === "off";
      });
      expect(life.cluster.postmasterPid(primary)).toBe(postmaster);
      expect(await asClient(life, life.cluster.members, "insert into t values ('z') returning word")).toBe(
        "z",
      );
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });
  },
  refusal,
);
