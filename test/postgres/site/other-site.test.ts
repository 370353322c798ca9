/** The link's role and rules, the look at a source, and the end of its WAL, on real PostgreSQL. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import type { Upstream } from "../../../src/cluster/managed-settings.ts";
import { LINK_ROLE } from "../../../src/cluster/site/link.ts";
import type { SourceLogin } from "../../../src/cluster/site/standby-cluster.ts";
import { readSlotsAndAccess } from "../../../src/postgres/adopt/slots-and-access.ts";
import { memberVerifierOf } from "../../../src/postgres/member-password.ts";
import { LinkRole } from "../../../src/postgres/site/link-role.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { CLUSTER_ID, epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { untilTrue } from "../../support/until.ts";

const SECRET = "of:the\\link";
const VERIFIER = await memberVerifierOf(SECRET);

/** One story: each test goes on where the one before it ended. */
describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d is followed by another site",
  (major, installation) => {
    let farm: PostgresFarm;
    let source: TestServer;
    let head: TestServer;
    let role: LinkRole;

    const upstream = (changes: Partial<SourceLogin> = {}): Upstream => ({
      ...source.upstream,
      outside: { name: "guacamole-site:b", user: LINK_ROLE, password: SECRET, tls: "bound", ...changes },
    });
    const look = async (changes: Partial<SourceLogin> = {}) =>
      (await head.answer({ kind: "look-at-source", hosts: [upstream(changes)] })).sourceLook;
    const secretFiles = () => readdirSync(head.paths.stateDirectory).filter((name) => name.endsWith(".pass"));
    const follow = async (newEpoch: number) => {
      const settings = head.settings({ upstream: upstream() });
      return head.ask({ kind: "configure", epoch: epoch(newEpoch), timelines: [], settings });
    };
    const endsWithShutdown = async () => {
      const { timeline, receivedLsn: lsn } = await head.probed("standby");
      return (await head.answer({ kind: "read-last-record", timeline, lsn })).isShutdown === true;
    };

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      source = await farm.addPrimary("a1", { admitsLink: true });
      head = await farm.add("b1");
      await farm.installCertificates(head);
      const { socketDirectory, port } = source;
      role = new LinkRole({
        socketDirectory,
        port,
        clock: realClock,
        home: () => ({ database: "postgres", major }),
      });
    });

    afterAll(() => farm.remove());

    test("the role is made once, and put back", async () => {
      expect([await role.ensure(VERIFIER), await role.ensure(VERIFIER)]).toEqual([true, false]);
      source.sql(`ALTER ROLE ${LINK_ROLE} SUPERUSER`);
      expect([await role.ensure(VERIFIER), await role.ensure(VERIFIER)]).toEqual([true, false]);
    });

    test("a takeover tells the role from somebody else's, and from one that cannot be dropped", async () => {
      const isAsOurs = async () => {
        const read = await readSlotsAndAccess(source.binDirectory, {
          directory: source.socketDirectory,
          port: source.port,
        });
        return read.ok
          ? read.value.access.roles.find(({ name }) => name === LINK_ROLE)?.isAsOurs
          : read.error;
      };
      expect(await isAsOurs()).toBe(true);
      source.sql(`CREATE SCHEMA of_link AUTHORIZATION ${LINK_ROLE}`);
      expect(await isAsOurs()).toBe(false);
      source.sql("DROP SCHEMA of_link");
      await role.drop();
      source.sql(`CREATE ROLE ${LINK_ROLE} LOGIN REPLICATION PASSWORD 'theirs'`);
      expect(await isAsOurs()).toBe(false);
      await role.ensure(VERIFIER);
    });

    test("the source's facts have the size of its WAL segments", async () => {
      const { sourceFacts } = await head.answer({
        kind: "look-at-source",
        hosts: [upstream()],
        wantsFacts: true,
      });
      const [bytes, connections] = source
        .sql("SELECT pg_size_bytes(current_setting('wal_segment_size')), current_setting('max_connections')")
        .split("|")
        .map(Number);
      expect(sourceFacts).toMatchObject({
        segmentMb: Number(bytes) / 2 ** 20,
        limits: { max_connections: connections },
      });
    });

    test("a look has the mark and the history that the server's own supervisor reads", async () => {
      const { timelineMark, ancestors, walFromLsn } = await source.look();
      expect(timelineMark).toBeString();
      expect((await look())?.primary).toMatchObject({
        timeline: 2,
        mark: timelineMark,
        ancestors,
        walFromLsn,
      });
      expect(secretFiles()).toEqual([]);
    });

    test.each([
      [{ password: "wrong" }, "password authentication failed"],
      [{ tls: "disable" }, "pg_hba.conf rejects"],
    ] as const)("%j is kept out", async (changes, why) => {
      expect(await look(changes)).toMatchObject({
        primary: null,
        hosts: [{ state: "failed", problem: expect.stringContaining(why) }],
      });
    });

    test("the password outlasts the supervisor, and not a pledge", async () => {
      await head.ask({
        kind: "clone",
        clusterId: CLUSTER_ID,
        epoch: epoch(1),
        timelines: [],
        source: upstream(),
        replace: null,
      });
      const { settingsHash } = await follow(1);
      await head.ask({ kind: "start", epoch: epoch(1) });
      await head.isStreaming();
      expect((await head.look()).walFromLsn).toBeNumber();
      await head.endSupervisor("SIGKILL");
      await head.supervise();
      expect((await head.look()).settingsHash).toBe(settingsHash);
      expect(secretFiles()).toEqual(["upstream-1.pass"]);
      await head.ask({ kind: "pledge", epoch: epoch(1) });
      expect(secretFiles()).toEqual([]);
      await follow(2);
      await head.ask({ kind: "reload" });
      await head.isStreaming();
    });

    test("a role that owns a table is closed, and the table stays", async () => {
      source.sql("CREATE TABLE of_link AS SELECT 1; ALTER TABLE of_link OWNER TO guacamole_link");
      await expect(role.drop()).rejects.toThrow("some objects depend on it");
      expect(source.sql("SELECT count(*) FROM of_link")).toBe("1");
      expect(source.sql("SELECT rolcanlogin FROM pg_roles WHERE rolname = 'guacamole_link'")).toBe("f");
      source.sql("DROP TABLE of_link");
      await role.ensure(VERIFIER);
      await head.isStreaming();
    });

    test("the role goes with its sessions", async () => {
      expect([await role.drop(), await role.drop()]).toEqual([true, false]);
      await untilTrue(
        "the stream has ended",
        () => source.sql("SELECT count(*) FROM pg_stat_replication") === "0",
      );
      await role.ensure(VERIFIER);
      await head.isStreaming();
    });

    test("only the checkpoint of a shutdown counts as the end", async () => {
      const written = source.sql("CHECKPOINT; SELECT pg_current_wal_flush_lsn()");
      await untilTrue(
        "the checkpoint is here",
        () => head.sql(`SELECT pg_last_wal_receive_lsn() >= '${written}'`) === "t",
      );
      expect(await endsWithShutdown()).toBe(false);
      await source.ask({ kind: "stop", mode: "fast", deadlineMs: 300_000 });
      expect(await endsWithShutdown()).toBe(true);
      expect((await look())?.hosts).toMatchObject([{ state: "refused" }]);
    });
  },
);
