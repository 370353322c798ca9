/** The package's units on hosts with systemd: what stops PostgreSQL, and what does not. */
import { expect } from "bun:test";
import { appendFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { describeStory } from "../support/cluster-story.ts";
import { CONFIGURATION, DebianCluster } from "../support/hosts/debian-cluster.ts";
import { type DebianHost, DebianHosts } from "../support/hosts/debian-hosts.ts";
import { makeTestedPackage } from "../support/hosts/debian-packages.ts";
import { regex, verbatim, wording } from "../support/wording/wording.ts";

const MOUNT = "/srv/disk";
const DATA_DIRECTORY = `${MOUNT}/orders`;
const FILE = `init = "auto"
[cluster]
members = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
secret = "known to these three hosts only"
[postgres]
data-dir = "${DATA_DIRECTORY}"
`;

/** Reboots it with guacamole disabled, so that the data stays as the shutdown has left it. @returns what `pg_controldata` says. */
async function stateAfterReboot(host: DebianHost): Promise<string | undefined> {
  await host.succeed("systemctl", "disable", "--no-reload", "guacamole");
  await host.reboot();
  const journal = await host.succeed("journalctl", "--boot=-1", "--output=cat", "--no-pager");
  const shutdown = journal.slice(journal.lastIndexOf("Stopping guacamole-handover.service"));
  const stopped = regex`${wording("postgresql-is-stopped")}|${wording("postgresql-is-stopped-next-supervisor")}`;
  expect(shutdown).toMatch(
    new RegExp(regex`${stopped}.*Stopped guacamole-handover.*Unmounted srv-disk\.mount`, "s"),
  );
  expect(shutdown).not.toMatch(/SIGKILL|timed out|Failed unmounting srv-disk|guacamole.*Failed with result/);
  // What is left after the units gets systemd's last signals.
  expect(host.consoleText).not.toMatch(/Waiting for process|SIGKILL to PID/);
  const control = await host.succeed("/usr/lib/postgresql/15/bin/pg_controldata", DATA_DIRECTORY);
  await host.succeed("systemctl", "enable", "--now", "guacamole");
  return /cluster state: +(.*)/.exec(control)?.[1];
}

describeStory(
  "hosts whose data is on a mount that the boot does not wait for",
  () => new DebianCluster(DATA_DIRECTORY, 3, "postgres"),
  (part) => {
    part("form a cluster", async (story) => {
      const tested = await makeTestedPackage(story.directory);
      const setUp = async (host: DebianHost) => {
        for (const each of ["var/disk", "var/log/journal"])
          mkdirSync(join(host.root, each), { recursive: true });
        appendFileSync(join(host.root, "etc/fstab"), `/var/disk ${MOUNT} none bind,nofail 0 0\n`);
        await host.boot();
        await host.succeed("chown", "postgres", "/var/disk");
        host.write(CONFIGURATION, FILE);
        await story.install(host, tested);
      };
      await Promise.all(story.hosts.map(setUp));
      await story.seen("three members", ({ members }) => members.length === 3);
      await story.untilWhole();
    });

    part("keep PostgreSQL and the primary when the units are stopped or restarted", async (story) => {
      const host = await story.primary();
      const postmaster = await story.postmaster(host);
      await host.succeed("systemctl", "restart", "guacamole-handover");
      await host.succeed("systemctl", "stop", "guacamole-handover", "guacamole");
      await host.succeed("systemctl", "start", "guacamole");
      await story.untilWhole();
      expect([await story.primary(), await story.postmaster(host)]).toEqual([host, postmaster]);
      expect(await host.succeed("systemctl", "is-active", "guacamole-handover")).toBe("active\n");
    });

    part("a primary hands over at a reboot, and ends cleanly", async (story) => {
      const { switchoverCount, failoverCount } = await story.untilWhole();
      expect(await stateAfterReboot(await story.primary())).toBe("shut down");
      expect(await story.untilWhole()).toMatchObject({ switchoverCount: switchoverCount + 1, failoverCount });
    });

    part("a standby ends cleanly, also while guacamole is stopped", async (story) => {
      const [host] = await story.standbys();
      if (host === undefined) throw new Error("there are standbys");
      await host.succeed("systemctl", "stop", "guacamole");
      expect(await stateAfterReboot(host)).toBe(verbatim("shut down in recovery"));
      await story.untilWhole();
    });
  },
  DebianHosts.refusal(),
);
