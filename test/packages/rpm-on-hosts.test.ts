/**
 * The RPM's scripts, run by `rpm` on three hosts with systemd while an application writes. The hosts are Debian, whose packages rpm does not
 * know: hence `--nodeps`. `rpm-file.test.ts` has the requirements.
 */
import { expect } from "bun:test";
import { cpSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { buildRpmPackage } from "../../src/packaging/make-rpm.ts";
import { describeStory } from "../support/cluster-story.ts";
import { CONFIGURATION, DebianCluster } from "../support/hosts/debian-cluster.ts";
import { type DebianHost, DebianHosts } from "../support/hosts/debian-hosts.ts";
import { type DebianPackage, makePackages } from "../support/hosts/debian-packages.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../support/pooler/pgbouncer.ts";
import { verbatim } from "../support/wording/wording.ts";

const DATA_DIRECTORY = "/var/lib/pgsql/15/orders";
const UNITS = ["guacamole", "guacamole-handover"];
const FILE = `init = "auto"
[cluster]
members = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
secret = "known to these three hosts only"
[postgres]
data-dir = "${DATA_DIRECTORY}"
[pooler]
`;
const SECOND_FILE = `api.listen = "0.0.0.0:8018"\npeer.listen = "0.0.0.0:8019"\ntags.witness = true\n`;

let packages: { readonly before: DebianPackage; readonly present: DebianPackage };

/** @returns what the scripts print. rpm only warns if one fails. */
async function rpm(host: DebianHost, ...args: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await host.run("rpm", "--nodeps", ...args);
  // Debian's rpm advises against itself, in lines that begin with its name.
  const complaints = stderr.split("\n").filter((line) => line !== "" && !line.startsWith("rpm: "));
  expect({ exitCode, complaints }).toEqual({ exitCode: 0, complaints: [] });
  return stdout;
}

const install = (host: DebianHost, { file }: DebianPackage) => rpm(host, "--upgrade", host.receive(file));
const ask = async (host: DebianHost, ...args: readonly string[]) =>
  (await host.run("systemctl", ...args)).stdout.trim().split("\n");
const pooler = async (host: DebianHost) => (await host.run("pgrep", "-f", "pgbouncer.ini")).stdout.trim();

describeStory(
  "hosts with the RPM",
  () => new DebianCluster(DATA_DIRECTORY, 3, "postgres"),
  (part) => {
    part(
      "form a cluster: it starts guacamole where the file is, and asks for it elsewhere",
      async (story) => {
        packages = await makePackages(story.directory, buildRpmPackage);
        const setUp = async (host: DebianHost) => {
          await host.boot();
          await host.install("rpm");
          await host.succeed("install", "-d", "-m", "700", "-o", "postgres", "/var/lib/pgsql");
          cpSync(dirname(pgBouncerProgram()), join(host.root, "opt/pgbouncer"), { recursive: true });
          symlinkSync("/opt/pgbouncer/pgbouncer", join(host.root, "usr/sbin/pgbouncer"));
          if (host.name === "m3") {
            expect(await install(host, packages.before)).toContain(`write ${CONFIGURATION}, then run`);
            expect(await ask(host, "is-active", "guacamole")).toEqual(["inactive"]);
            host.write(CONFIGURATION, FILE);
            await host.succeed("systemctl", "start", "guacamole");
          } else {
            host.write(CONFIGURATION, FILE);
            expect(await install(host, packages.before)).toBe("");
            expect(await host.succeed("stat", "--format=%a %G", CONFIGURATION)).toBe("640 postgres\n");
          }
          expect(await ask(host, "is-enabled", ...UNITS)).toEqual(["enabled", "enabled"]);
          expect(await rpm(host, "--verify", "guacamole")).toBe("");
        };
        await Promise.all(story.hosts.map(setUp));
        await story.seen("three members", ({ members }) => members.length === 3);
        await story.untilWhole();
        await story.startWriting();
      },
    );

    part("keep PostgreSQL, the pooler and the primary while it is upgraded on each", async (story) => {
      const before = await story.now();
      for (const host of story.hosts) {
        await story.until(`${host.name} has a pooler`, async () => (await pooler(host)) !== "");
        const lasting = async () => [
          await story.postmaster(host),
          await pooler(host),
          await ask(host, "show", "--property=ActiveState,InvocationID", "guacamole-handover"),
        ];
        const former = await lasting();
        expect(former[2]).toContain("ActiveState=active");
        await install(host, packages.present);
        await story.untilOfRelease(host, packages.present);
        await story.untilWhole();
        expect(await lasting()).toEqual(former);
        expect(await ask(host, "is-enabled", ...UNITS)).toEqual(["enabled", "enabled"]);
      }
      expect((await story.now()).reign?.epoch).toBe(before.reign?.epoch ?? 0);
      await story.expectNothingLost();
    });

    part("keep PostgreSQL and all data, but no pooler, when it is erased", async (story) => {
      const [host] = await story.standbys();
      if (host === undefined) throw new Error("there are standbys");
      const postmaster = await story.postmaster(host);
      host.write("/etc/guacamole/clusters/second.toml", SECOND_FILE);
      await host.succeed("systemctl", "enable", "--now", "guacamole@second");
      const second = () => ask(host, "show", "--property=InvocationID", "guacamole@second");
      const former = await second();
      await rpm(host, "--upgrade", "--replacepkgs", host.receive(packages.present.file));
      expect(await second()).not.toEqual(former);
      await story.untilWhole();

      expect(await rpm(host, "--erase", "guacamole")).toContain(verbatim("keep running on this host"));
      expect(await ask(host, "is-active", "guacamole", "guacamole@second")).toEqual(["inactive", "inactive"]);
      expect(await pooler(host)).toBe("");
      expect(await host.succeed("find", "/etc/systemd", "/usr/bin", "-name", "guacamole*.service")).toBe("");
      await host.succeed("ls", CONFIGURATION, "/var/lib/guacamole/guacamole.db");
      await story.untilWritesGoOn();
      expect(await story.postmaster(host)).toBe(postmaster);

      await install(host, packages.present);
      await story.until("the pooler is back", async () => (await pooler(host)) !== "");
      await story.untilWhole();
      expect(await story.postmaster(host)).toBe(postmaster);
      await story.expectNothingLost();
    });

    part("hand over before the primary's host reboots", async (story) => {
      const { switchoverCount, failoverCount } = await story.untilWhole();
      await (await story.primary()).reboot();
      expect(await story.untilWhole()).toMatchObject({ switchoverCount: switchoverCount + 1, failoverCount });
      await story.untilWritesGoOn();
      await story.expectNothingLost();
    });
  },
  DebianHosts.refusal() ??
    whyNoPgBouncer() ??
    (Bun.which("rpmbuild") === null ? "the package rpm is not installed" : null),
);
