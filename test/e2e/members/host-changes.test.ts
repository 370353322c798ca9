/** Hosts change under a running cluster: their names, what names resolve to, the modes of files. It goes on, or `status` says why not. */
import { afterAll, expect } from "bun:test";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import type { LocalCluster, LocalMember } from "../../../src/demo/local-cluster.ts";
import {
  type ClusterLife,
  describeLife,
  makeCluster,
  newestPostgres,
  stateDirectoryOf,
} from "../../support/cluster-life.ts";
import { MountNamespace } from "../../support/hosts/mount-namespace.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const NAMES = ["m1", "m2", "m3"];
const HOSTS = `127.0.0.1 localhost ${NAMES.map((name) => `${name}.test`).join(" ")}\n`;
const etc = mkdtempSync(join(tmpdir(), "guacamole-etc-"));
afterAll(() => rmSync(etc, { recursive: true }));

/** In place: the hosts have mounted the file. */
function write(file: string, text: string): void {
  writeFileSync(join(etc, file), text);
  chmodSync(join(etc, file), 0o644);
}

/** Members that are called as their hosts, and that know each other by name. No name server is asked. */
function makeNamedCluster(): LocalCluster {
  write("hosts", HOSTS);
  write("nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n");
  const hosts = NAMES.map((name) => {
    write(name, name);
    const mounts = ["hosts", "nsswitch.conf"].map((file) => `mount --bind ${etc}/${file} /etc/${file}`);
    const boot = [...mounts, `hostname -F ${etc}/${name}`, 'exec "$@"'].join(" && ");
    return { address: "127.0.0.1", enter: ["unshare", "--mount", "--uts", "sh", "-c", boot, "sh"] };
  });
  const cluster = makeCluster(NAMES.length, newestPostgres(), hosts);
  for (const { name, configPath } of cluster.members) {
    const config = readFileSync(configPath, "utf8")
      .replace(/^name = .*\n/, "")
      .replace(/^listen = ".*:(\d+)"$/gm, `$&\nadvertise = "${name}.test:$1"`);
    writeFileSync(configPath, config);
  }
  return cluster;
}

function warningOf({ warnings }: ClusterDocument, code: string): string {
  return warnings.find((warning) => warning.code === code)?.text ?? "";
}

/** As `fsGroup` in Kubernetes does. Only what stays: other files come and go beside a running server. */
function openToGroup(member: LocalMember): void {
  const keys = [join(stateDirectoryOf(member), "server.key"), join(member.directory, "member", "store.key")];
  for (const key of keys) chmodSync(key, 0o660);
  chmodSync(member.dataDirectory, 0o2770);
}

async function endStreams(life: ClusterLife, which = "true"): Promise<void> {
  const ending = `SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE ${which}`;
  expect(await life.sql(await life.primary(), ending)).toContain("t");
}

async function bootAll(life: ClusterLife): Promise<void> {
  const { members } = life.cluster;
  await Promise.all(members.map((member) => life.cluster.killEverything(member)));
  await Promise.all(members.map((member) => life.cluster.start(member)));
  await life.untilWhole();
  await life.untilWritesGoOn();
}

describeLife(
  "a cluster whose hosts change",
  makeNamedCluster,
  (part) => {
    part("is formed, and writes", async (life) => {
      await life.bringUp();
      await life.startWriting();
    });

    part("warns of names that do not resolve, while open connections still work", async (life) => {
      write("hosts", "127.0.0.1 localhost m1.test m2.test\n");
      const seen = await life.seen("both others miss the name", (cluster) =>
        regex`${wording("cannot-resolve", "m1", "m3.test")}.*${wording("cannot-resolve", "m2", "m3.test")}`.test(
          warningOf(cluster, "name-unresolved"),
        ),
      );
      expect(seen.isWritable).toBe(true);
      write("hosts", HOSTS);
      await life.seen("the warning has ended", (cluster) => warningOf(cluster, "name-unresolved") === "");
    });

    part("says why a standby cannot connect to the primary", async (life) => {
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("a standby");
      const key = join(stateDirectoryOf(standby), "server.key");
      chmodSync(key, 0);
      await endStreams(life, `application_name = 'guacamole:${standby.name}'`);
      const seen = await life.seen(
        "it is said",
        (cluster) => warningOf(cluster, "primary-unreachable") !== "",
      );
      expect(warningOf(seen, "primary-unreachable")).toMatch(new RegExp(`^${standby.name} .*server\\.key`));
      chmodSync(key, 0o600);
      await life.untilWhole();
      await life.seen("the warning has ended", (cluster) => warningOf(cluster, "primary-unreachable") === "");
    });

    part("goes on when its volumes are opened to their group, and starts on them", async (life) => {
      for (const member of life.cluster.members) openToGroup(member);
      await endStreams(life);
      await life.untilWritesGoOn();
      await life.untilWhole();
      for (const member of life.cluster.members) openToGroup(member);
      await bootAll(life);
    });

    part("keeps its members' names when the hosts get others", async (life) => {
      write("m1", "m2");
      write("m2", "m1");
      write("m3", "3f9a");
      await bootAll(life);
      for (const member of life.cluster.members)
        expect((await life.cluster.cluster(member))?.freshness.answeredBy).toBe(member.name);
      await life.expectNothingLost();
    });

    part("tells of a declared slot that PostgreSQL has invalidated", async (life) => {
      await life.command("topology", "set", "--member-slots", "no");
      await life.command("config", "set", "max_slot_wal_keep_size=4MB", "wal_keep_size=32MB");
      await life.command("slot", "add", "backups");
      const primary = await life.primary();
      await life.until("the slot is lost, and that is said", async () => {
        await life.sql(primary, "SELECT pg_switch_wal(); CHECKPOINT");
        return warningOf(await life.now(), "slot-lost").includes("backups");
      });
      await life.command("slot", "remove", "backups");
      await life.seen("the warning has ended", (cluster) => warningOf(cluster, "slot-lost") === "");
    });
  },
  MountNamespace.refusal(),
);
