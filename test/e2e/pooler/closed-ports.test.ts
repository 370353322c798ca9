/** A pooler that cannot serve does not listen, nobody stays read-only, and PgBouncer's end lets transactions finish. */

import { afterAll, expect } from "bun:test";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { WHY_CLOSED } from "../../../src/cluster/pooler/listening.ts";
import type { LocalCluster, LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { asContainer } from "../../support/pooler/as-container.ts";
import { OpenSession } from "../../support/pooler/open-session.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import {
  APP,
  bringUpPooled,
  makePooledCluster,
  through,
  untilPooled,
} from "../../support/pooler/pooled-life.ts";
import { wording } from "../../support/wording/wording.ts";

const refusal = NamespaceNetwork.refusal() ?? whyNoPgBouncer();
const network = refusal === null ? new NamespaceNetwork(3) : null;
afterAll(() => network?.remove());

const WRITE = "CREATE TEMPORARY TABLE written () ON COMMIT DROP";
const TRACKING = "track_extra_parameters = IntervalStyle,default_transaction_read_only";

/** The PgBouncer of m3 keeps the read-only default for each client, as 1.26 does. It reads that setting only at its start. */
function makeCluster(): LocalCluster {
  const cluster = makePooledCluster(3, network?.hosts);
  const [program, { configPath }] = [join(cluster.root, "tracking-pgbouncer"), cluster.member("m3")];
  const edit = `[ -f "$1" ] && sed -i '/^\\[pgbouncer\\]/a ${TRACKING}' "$1"`;
  writeFileSync(program, `#!/bin/sh\n${edit}\nexec '${pgBouncerProgram()}' "$@"\n`);
  chmodSync(program, 0o755);
  writeFileSync(configPath, readFileSync(configPath, "utf8").replace(pgBouncerProgram(), program));
  return cluster;
}

function untilClosed(life: ClusterLife, member: LocalMember): Promise<void> {
  return life.until(`the port of ${member.name} is closed`, async () =>
    (await through(life, member, "SELECT", { more: "connect_timeout=2" })).stderr.includes(
      "Connection refused",
    ),
  );
}

function untilReadsFrom(life: ClusterLife, member: LocalMember, address: string): Promise<void> {
  return life.until(`the readers of ${member.name} reach ${address}`, async () => {
    const read = await through(life, member, "SELECT host(inet_server_addr())", { database: "orders_ro" });
    return read.stdout === address;
  });
}

describeLife(
  "poolers that cannot serve",
  makeCluster,
  (part) => {
    part(
      "a read-only primary fails no pooler, and only clients that would stay read-only are ended",
      async (life) => {
        await bringUpPooled(life);
        const [m2, m3] = [life.cluster.member("m2"), life.cluster.member("m3")];
        const [plain, tracked, idle] = [new OpenSession(m2), new OpenSession(m3), new OpenSession(m3)];
        await life.sql(await life.primary(), `CREATE ROLE steady LOGIN PASSWORD '${APP.password}'`);
        await life.command("pooler", "set", "--role", "steady", "--mode", "session");
        const steady = new OpenSession(m3, APP.database, "steady");
        for (const session of [idle, steady]) await session.ask("SELECT");
        // PgBouncer tells the time of a client's last query in seconds.
        await Bun.sleep(4_000);
        await life.command("config", "set", "default_transaction_read_only=on", "--yes");
        const first = { database: "postgres", more: "target_session_attrs=read-write" };
        for (const member of [m2, m3])
          expect((await through(life, member, WRITE, first)).stderr).toContain("read-only");
        for (const session of [plain, tracked]) await session.ask("SELECT");
        expect(await steady.ask(WRITE)).toContain("read-only");
        // A check that fails is borne for five seconds.
        await Bun.sleep(8_000);
        const { members } = await life.seen("the poolers' states", () => true);
        expect(members.map(({ pooler }) => pooler?.state)).toEqual(["serving", "serving", "serving"]);
        await life.command("config", "reset", "default_transaction_read_only", "--yes");
        await life.until("the tracked client is ended", async () => tracked.hasEnded);
        for (const member of [m2, m3])
          await life.until(
            "a new client writes",
            async () => (await through(life, member, WRITE, first)).exitCode === 0,
          );
        for (const session of [plain, idle, steady])
          expect([await session.ask(WRITE), session.hasEnded]).toEqual(["", false]);
        expect(
          life.cluster.members.map((each) => life.countEvents(each, "supervisor.pooler.port-closed")),
        ).toEqual([0, 0, 0]);
        await Promise.all([plain.end(), tracked.end(), idle.end(), steady.end()]);
      },
    );

    part("nor does a window by ALTER DATABASE or ALTER ROLE leave a client read-only", async (life) => {
      const [primary, m2, m3] = [await life.primary(), life.cluster.member("m2"), life.cluster.member("m3")];
      for (const scope of [`DATABASE ${APP.database}`, "ROLE ALL"]) {
        await life.sql(primary, `ALTER ${scope} SET default_transaction_read_only = true`);
        for (const member of [m2, m3])
          await life.until("new clients only read", async () =>
            (await through(life, member, WRITE)).stderr.includes("read-only"),
          );
        const [plain, tracked] = [new OpenSession(m2), new OpenSession(m3)];
        const elsewhere = new OpenSession(m3, "postgres");
        for (const session of [plain, tracked]) expect(await session.ask(WRITE)).toContain("read-only");
        await elsewhere.ask("SELECT");
        await life.sql(
          primary,
          `BEGIN READ WRITE; ALTER ${scope} RESET default_transaction_read_only; COMMIT`,
        );
        await life.until("the tracked client is ended", async () => tracked.hasEnded);
        await life.until("the other writes", async () => (await plain.ask(WRITE)) === "");
        await life.until("a new one writes", async () => (await through(life, m3, WRITE)).exitCode === 0);
        expect([plain.hasEnded, elsewhere.hasEnded]).toEqual([false, scope === "ROLE ALL"]);
        await Promise.all([plain.end(), tracked.end(), elsewhere.end()]);
      }
    });

    part(
      "a cut-off host that can serve nobody closes its port, says why, and listens again",
      async (life) => {
        const [m2, [one, two, three] = []] = [life.cluster.member("m2"), network?.hosts];
        if (one === undefined || two === undefined || three === undefined) throw new Error("no hosts");
        await life.command("member", "set", "m2", "--load-balance", "no");
        await untilReadsFrom(life, m2, three.address);
        for (const other of [one, three]) network?.cutBothWays(two, other);
        await untilClosed(life, m2);
        await life.until("it says so", async () =>
          (await life.ask(m2, "status")).stdout.includes(wording("pooler-of-has-closed", "m2")),
        );
        network?.mend();
        await life.untilWhole();
        await untilPooled(life);
        expect(life.countEvents(m2, "supervisor.pooler.ended")).toBe(0);
      },
    );

    part("with readers anywhere, it serves them, and writers go on to the next host", async (life) => {
      const [m2, m3] = [life.cluster.member("m2"), life.cluster.member("m3")];
      const [one, two, three] = network?.hosts ?? [];
      if (one === undefined || two === undefined || three === undefined) throw new Error("no hosts");
      await life.command("member", "set", "m2", "--load-balance", "yes");
      await untilReadsFrom(life, m2, two.address);
      const [reader, writer] = [new OpenSession(m2, "orders_ro"), new OpenSession(m2)];
      const pid = await reader.begin();
      await writer.ask("SELECT");
      const closures = life.countEvents(m2, "supervisor.pooler.port-closed");
      for (const other of [one, three]) network?.cutBothWays(two, other);
      await life.until("its writer is ended", async () => writer.hasEnded);
      const more = `host=${two.address},${three.address} port=${m2.poolerPort},${m3.poolerPort} connect_timeout=4`;
      expect(await through(life, m2, WRITE, { more })).toMatchObject({ exitCode: 0 });
      await untilReadsFrom(life, m2, two.address);
      // PgBouncer would keep the login for two minutes.
      expect((await through(life, m2, WRITE, { more: "connect_timeout=0" })).stderr).toContain(
        "admin forced",
      );
      network?.mend();
      await life.untilWhole();
      await untilPooled(life);
      expect(await reader.ask("SELECT pg_backend_pid()")).toBe(`${pid}`);
      expect(life.countEvents(m2, "supervisor.pooler.port-closed")).toBe(closures);
      await Promise.all([reader.end(), writer.end()]);
    });

    part("a fence is noticed inside a user's read-only window, which outlasts it", async (life) => {
      const m1 = life.cluster.member("m1");
      const [one, two, three] = network?.hosts ?? [];
      if (one === undefined || two === undefined || three === undefined) throw new Error("no hosts");
      const alterSystem = async (change: string) => {
        for (const member of life.cluster.members)
          for (const sql of [`ALTER SYSTEM ${change}`, "SELECT pg_reload_conf()"])
            await life.sql(member, sql);
      };
      await alterSystem("SET default_transaction_read_only = on");
      for (const [from, to] of [
        [one, two],
        [one, three],
        [two, three],
      ] as const)
        network?.cutBothWays(from, to);
      // The fence comes first, because on a busy machine a login can run out of time without it.
      await life.until(
        "the primary is fenced",
        async () => (await life.sql(m1, "SHOW guacamole.cut_off")) === "on",
      );
      await life.until(
        "the primary's pooler lets writers pass on",
        async () => (await through(life, m1, "SELECT", { more: "connect_timeout=2" })).exitCode !== 0,
      );
      network?.mend();
      await life.untilWhole();
      await untilPooled(life);
      expect(await life.sql(m1, "SHOW default_transaction_read_only")).toBe("on");
      const tracked = new OpenSession(life.cluster.member("m3"));
      await tracked.ask("SELECT");
      await alterSystem("RESET default_transaction_read_only");
      await life.until("the tracked client is ended", async () => tracked.hasEnded);
      await tracked.end();
      if ((await life.primary()) !== m1) await life.command("switchover", "m1", "--yes");
      for (const member of life.cluster.members)
        await life.until("it takes writes", async () => (await through(life, member, WRITE)).exitCode === 0);
    });

    part(
      "without its member it serves until the rules change, and running transactions finish",
      async (life) => {
        const m3 = life.cluster.member("m3");
        await life.cluster.killMemberProcess(m3);
        const session = new OpenSession(m3);
        const pid = await session.begin();
        await life.command("hba", "add", ..."host all nobody all reject --no-wait".split(" "));
        await untilClosed(life, m3);
        expect([await session.ask("SELECT pg_backend_pid()"), await session.ask("COMMIT")]).toEqual([
          `${pid}`,
          "",
        ]);
        await life.until("its client is ended", async () => session.hasEnded);
        await session.end();
        expect(life.countEvents(m3, WHY_CLOSED["stale-rules"])).toBe(1);
        await life.cluster.start(m3);
        await untilPooled(life);
      },
    );

    part("the end of a container lets transactions on its own PostgreSQL finish", async (life) => {
      const m2 = life.cluster.member("m2");
      const supervisor = await asContainer(life, m2);
      await untilReadsFrom(life, m2, m2.host.address);
      const reader = new OpenSession(m2, "orders_ro");
      const pid = await reader.begin();
      supervisor.kill("SIGTERM");
      await untilClosed(life, m2);
      expect([await reader.ask("SELECT pg_backend_pid()"), await reader.ask("COMMIT")]).toEqual([
        `${pid}`,
        "",
      ]);
      expect(await supervisor.exited).toBe(0);
      await reader.end();
    });

    part(
      "a host that is removed while its member is down closes its port, though it is the last",
      async (life) => {
        const m3 = life.cluster.member("m3");
        await life.untilWhole();
        await life.cluster.killMemberProcess(m3);
        await life.command("member", "remove", "m3", "--yes");
        await untilClosed(life, m3);
        expect(life.countEvents(m3, WHY_CLOSED["login-refused"])).toBe(1);
      },
    );
  },
  refusal,
);
