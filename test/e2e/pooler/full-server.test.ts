/** A pooler that finds its server full keeps its clients, in whichever language the server says so. */

import { afterAll, expect } from "bun:test";
import { rmSync } from "node:fs";
import { openSession } from "../../../src/postgres/local-session.ts";
import { describeLife, makeCluster } from "../../support/cluster-life.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { bringUpPooled, untilPooled } from "../../support/pooler/pooled-life.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { makeLocales, RUSSIAN, TRANSLATED } from "../../support/postgres/languages.ts";

/**
 * Half of the server's 100 connections are reserved for superusers, and the test holds as many as the other
 * half. So the server stays full for poolers while guacamole's own sessions come and go.
 */
const HALF_OF_CONNECTIONS = 50;
const TOO_MANY_CONNECTIONS = "53300";

const refusal =
  NamespaceNetwork.refusal() ??
  whyNoPgBouncer() ??
  (TRANSLATED === undefined ? "no PostgreSQL has translations" : null);
const network = refusal === null ? new NamespaceNetwork(3) : null;
const locales = makeLocales();
afterAll(() => {
  network?.remove();
  rmSync(locales, { recursive: true });
});

describeLife(
  "poolers of a server that speaks Russian",
  () => {
    const hosts = network?.hosts.map((host) => ({
      ...host,
      enter: [...host.enter, "env", `LOCPATH=${locales}`],
    }));
    const cluster = makeCluster(3, TRANSLATED, hosts);
    for (const member of cluster.members) cluster.addPooler(member, nextPort(), pgBouncerProgram());
    return cluster;
  },
  (part) => {
    part("one that gets no connection goes on listening, although the others serve", async (life) => {
      await bringUpPooled(life);
      const reserve = `superuser_reserved_connections=${HALF_OF_CONNECTIONS}`;
      await life.command("config", "set", `lc_messages=${RUSSIAN}`, reserve, "--restart");
      await untilPooled(life);
      const [primary, m2] = [await life.primary(), life.cluster.member("m2")];
      const place = {
        socketDirectory: primary.socketDirectory,
        port: primary.postgresPort,
        user: "postgres",
        database: "postgres",
      };
      const ofM2 = `usename = 'guacamole_pooler' AND client_addr = '${m2.host.address}'`;
      const open = () => openSession(place, { idleTimeout: 0 });
      const sessions = Array.from({ length: HALF_OF_CONNECTIONS }, open);
      const disconnectM2 = `SELECT pg_terminate_backend(pid, 1000) FROM pg_stat_activity WHERE ${ofM2}`;
      const poolers = async () => (await life.now()).members.map(({ pooler }) => pooler);
      /** Repeats `fill` until m2's pooler fails with `message`, and for as long as its port is watched. */
      const expectPortToStayOpen = async (message: string, fill: () => Promise<unknown>) => {
        await life.until(`its queries fail with "${message}"`, async () => {
          await fill();
          return (await poolers())[1]?.problem?.includes(message) === true;
        });
        // Any other failure closes the port within this time.
        for (let second = 0; second < 8; second += 1) {
          await Bun.sleep(1_000);
          await fill();
          expect((await poolers()).map((each) => each?.state)).toEqual(["serving", "failing", "serving"]);
        }
        expect(life.countEvents(m2, "supervisor.pooler.port-closed")).toBe(0);
      };
      const fillReserve = async () => {
        const openUntilRefused = async () => {
          for (;;) {
            const session = open();
            sessions.push(session);
            await session`SELECT`;
          }
        };
        expect(await openUntilRefused().catch((error) => error.code)).toBe(TOO_MANY_CONNECTIONS);
      };
      try {
        for (const session of sessions) await session`SELECT`;
        await expectPortToStayOpen("подключени", async () => sessions[0]?.unsafe(disconnectM2));
        // PostgreSQL has another message once the superusers' connections are taken too.
        await expectPortToStayOpen("слишком много клиентов", fillReserve);
      } finally {
        await Promise.all(sessions.map((each) => each.end()));
      }
      await untilPooled(life);
    });
  },
  refusal,
);
