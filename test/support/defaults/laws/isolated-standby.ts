/** A standby is cut off from the other members, while the applications still reach it. */
import { expect } from "bun:test";
import { defined } from "../../../../src/base/assert.ts";
import { HAPROXY } from "../../status/haproxy.ts";
import type { Laws } from "./law.ts";

export const isolatedStandbyLaws: Laws = (law) => {
  law("new readers at the read port of HAProxy's printed file leave an isolated standby", async (cluster) => {
    const { application, story } = cluster;
    const file = application.write("haproxy.cfg", `${await cluster.operate("guacamole haproxy")}\n`);
    application.start(defined(HAPROXY, "HAProxy is installed"), "-db", "-f", file);
    const [writer, reader] = [
      await cluster.dsn(),
      await cluster.dsn("--role standby --address 127.0.0.1:5001"),
    ];
    await application.query(writer, "CREATE TABLE prices AS SELECT 'old' AS price");
    const read = async () => {
      const text = "SELECT price, pg_is_in_recovery(), inet_server_addr() FROM prices";
      const [price, isStandby, address] = (await application.attempt(reader, text)).stdout.trim().split("|");
      return { price, standby: cluster.hosts.find((host) => isStandby === "t" && host.address === address) };
    };

    // HAProxy moves its readers while it gets the first answers to its checks.
    let [standby, readsInARow] = [(await read()).standby, 0];
    await story.until("the readers stay on one standby", async () => {
      const reached = (await read()).standby;
      [standby, readsInARow] = [reached, reached === standby ? readsInARow + 1 : 0];
      return standby !== undefined && readsInARow >= 10;
    });

    const isolated = defined(standby, "the readers have a standby");
    await cluster.whileCutOff(isolated, async () => {
      await application.query(writer, "UPDATE prices SET price = 'new'");
      await story.until("a new reader sees the change", async () => (await read()).price === "new");
      // The readers have moved although their standby still answers.
      expect((await isolated.shell("psql -XAtc 'TABLE prices' orders")).stdout).toBe("old\n");
    });
  });
};
