/** A server that release 0.3.0 took over, after the upgrade: one command puts its settings into the spec, and closes its former service. */
import { afterAll, expect } from "bun:test";
import { runAs, startOldPrimary } from "../../support/adopt/old-servers.ts";
import { describeLife, makeCluster, newestPostgres, socketOf } from "../../support/cluster-life.ts";
import { InstalledBinary, testedRelease } from "../../support/releases/installed-binary.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { RELEASE_0_3_0, whyNoHistory } from "../../support/releases/releases.ts";
import { commandOf, postmastersOf, stopMember } from "../../support/releases/upgrade-steps.ts";
import { runBinary, testedBinary } from "../../support/tested-binary.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

describeLife(
  `a takeover by release ${RELEASE_0_3_0.version}`,
  () => {
    installed.replace(releasedBinary(RELEASE_0_3_0));
    return makeCluster(3, newestPostgres(), undefined, installed.path);
  },
  (part) => {
    part("leaves the settings out of the spec, also after the upgrade", async (life) => {
      const primary = life.cluster.member("m1");
      startOldPrimary(life, primary, "local all all trust\n", {
        settings: [
          "max_connections = 150",
          "tcp_keepalives_idle = 60",
          "app.motto = 'ours'",
          "restore_command = 'test -f /nowhere/%f'",
          "work_mem = 5MB",
          "geqo_effort = 7",
        ],
      });
      await life.form("orders");
      const adopt = (option: string) =>
        runBinary(installed.path, "adopt", "m1", option, "--socket", socketOf(primary));
      await life.until("the member has found it", async () => (await adopt("--dry-run")).exitCode === 0);
      expect(await adopt("--yes")).toMatchObject({ exitCode: 0 });
      await life.untilWhole();
      await commandOf(RELEASE_0_3_0, life, "config", "set", "work_mem=6MB");
      await commandOf(RELEASE_0_3_0, life, "config", "set", "geqo_effort=9", "--member", "m3");

      installed.replace(testedBinary());
      for (const member of life.cluster.members) {
        await stopMember(member);
        await life.cluster.start(member);
        await life.untilOfRelease(member, await testedRelease());
        await life.untilWhole();
      }
      await life.sql(await life.primary(), "ALTER SYSTEM SET random_page_cost = 1.5");
      await life.sql(await life.primary(), "SELECT pg_reload_conf()");
      await life.sql(await life.primary(), "ALTER SYSTEM SET shared_buffers = '200MB'");
      await life.sql(await life.primary(), "SELECT pg_create_physical_replication_slot('barman')");
      expect(await life.command("spec", "export")).not.toContain("max_connections");
    });

    part("is completed by one command, which restarts nothing and can be repeated", async (life) => {
      const postmasters = postmastersOf(life);
      const socketsWithoutUs = () =>
        life.cluster.members.map(({ dataDirectory }) =>
          runAs(life, "postgres", "-D", dataDirectory, "-C", "unix_socket_directories"),
        );
      const plan = await life.command("adopt", "--complete", "--dry-run");
      expect(plan).toContain(
        `max_connections: ${wording("in-data-directory")} -> ${wording("in-spec", "150")}`,
      );
      expect(plan).toContain("random_page_cost: 4 -> 1.5");
      expect(plan).toContain(wording("files-on-have-values", "shared_buffers = 200MB"));
      expect(plan).toContain("max_slot_wal_keep_size=-1");
      expect(plan).toContain(wording("starts-none-without-guacamole"));
      expect(plan).toMatch(regex`${wording("may-have-lost-values-of")}.*tcp_keepalives_idle`);
      // This release's supervisor guards every member's data, also before the completion.
      expect(socketsWithoutUs()).toEqual(Array(3).fill(wording("unix-socket-directories-only-guacamole")));

      expect(await life.command("adopt", "--complete")).toEndWith(wording("takeover-is-complete"));
      const { postgres } = Bun.YAML.parse(await life.command("spec", "export")) as {
        postgres: { parameters: { cluster: Record<string, string>; members: object } };
      };
      expect(postgres.parameters.cluster).toMatchObject({
        "app.motto": "ours",
        geqo_effort: "7",
        max_connections: "150",
        random_page_cost: "1.5",
        restore_command: "test -f /nowhere/%f",
        work_mem: "6MB",
      });
      expect(Object.keys(postgres.parameters.cluster)).not.toContain("tcp_keepalives_idle");
      expect(postgres.parameters.members).toEqual({ m3: { geqo_effort: "9" } });
      expect(socketsWithoutUs()).toEqual(Array(3).fill(wording("unix-socket-directories-only-guacamole")));
      const [standby = await life.primary()] = await life.standbys();
      await life.until(
        "a standby has it",
        async () => (await life.sql(standby, "SHOW random_page_cost")) === "1.5",
      );
      const left = await life.command("adopt", "--complete", "--dry-run");
      expect(left).not.toContain(wording("this-changes"));
      expect(left).not.toContain(wording("this-changes-on"));
      expect((await life.untilWhole()).members.flatMap(({ pendingRestart }) => pendingRestart)).toEqual([]);
      expect(postmastersOf(life)).toEqual(postmasters);
    });
  },
  whyNoHistory(RELEASE_0_3_0),
);
