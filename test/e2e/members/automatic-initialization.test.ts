/**
 * Members with `init = "auto"` and the same list find each other: in any order, killed at each step, with lost disks. Nobody runs a
 * command (roadmap/0015-automatic-initialization.md).
 */
import { expect } from "bun:test";
import { existsSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { LocalCluster, LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { MountNamespace } from "../../support/hosts/mount-namespace.ts";
import { wording } from "../../support/wording/wording.ts";

/** The first `listed` members stand in the file of each. */
function automatic(cluster: LocalCluster, listed: number): LocalCluster {
  const members = cluster.members.slice(0, listed).map(({ apiPort }) => `"127.0.0.1:${apiPort}"`);
  for (const { configPath } of cluster.members)
    writeFileSync(
      configPath,
      `init = "auto"
${readFileSync(configPath, "utf8")}
[cluster]
name = "orders"
members = [${members.join(", ")}]
secret = "only-for-these-members"
`,
      { mode: 0o600 },
    );
  return cluster;
}

/** As a host that comes back with new disks. */
function loseDisks(member: LocalMember): void {
  for (const each of [join(member.directory, "member"), member.dataDirectory, stateDirectoryOf(member)])
    rmSync(each, { recursive: true, force: true });
}

function countLogged(life: ClusterLife, event: string): number {
  const logs = life.cluster.members.filter(({ logPath }) => existsSync(logPath));
  return logs.flatMap(({ logPath }) => readFileSync(logPath, "utf8").split(`"${event}"`).slice(1)).length;
}

async function untilLogged(life: ClusterLife, member: LocalMember, text: string): Promise<void> {
  await life.until(`${member.name} logs '${text}'`, async () =>
    readFileSync(member.logPath, "utf8").includes(text),
  );
}

describeLife(
  "members that find each other",
  () => automatic(makeCluster(4), 3),
  (part) => {
    part("wait until all that are listed are there, then form one cluster with data", async (life) => {
      const [first, second, third] = life.cluster.members as [LocalMember, LocalMember, LocalMember];
      await life.cluster.start(third);
      await life.cluster.start(second);
      await untilLogged(life, second, wording("no-answer-from", `127.0.0.1:${first.apiPort}`));
      expect(countLogged(life, "member.formed")).toBe(0);
      const { stderr } = await life.ask(second, "status");
      expect(stderr).toContain(wording("no-answer-from", `127.0.0.1:${first.apiPort}`));
      expect(stderr).not.toContain("guacamole form");

      await life.cluster.start(first);
      const seen = await life.seen("three members, one of them primary", ({ members, reign }) => {
        return members.length === 3 && reign !== null;
      });
      expect(seen.name).toBe("orders");
      await life.untilWhole();
      expect(countLogged(life, "member.formed")).toBe(1);
      expect((await life.ask(first, "token", "list", "--output", "json")).stdout.trim()).toBe("[]");
      await life.startWriting();
    });

    part("let in a member that is not listed", async (life) => {
      const [, , , fourth] = life.cluster.members as [LocalMember, LocalMember, LocalMember, LocalMember];
      await life.cluster.start(fourth);
      await life.seen("four members", ({ members }) => members.length === 4);
      await life.untilWhole();
    });

    part("let in a host that lost its disks, in place of the member that it was", async (life) => {
      for (const lost of [(await life.standbys())[0], await life.primary()] as const) {
        if (lost === undefined) throw new Error("there is no standby");
        const before = (await life.now()).members.find(({ name }) => name === lost.name);
        await life.cluster.killEverything(lost);
        loseDisks(lost);
        await life.cluster.start(lost);
        await life.seen(`${lost.name} is a new member, and the old one is gone`, ({ members }) => {
          const present = members.find(({ name }) => name === lost.name);
          return members.length === 4 && present !== undefined && present.id !== before?.id;
        });
        await life.untilWhole();
        await life.untilWritesGoOn();
      }
      expect(countLogged(life, "member.formed")).toBe(1);
      await life.expectNothingLost();
    });
  },
);

/** Whoever logs it is killed at that moment: with a group of its own, let into one, and while initdb runs. */
const STEPS = ["member.formed", "member.joined", "POST /v1/cluster/initialize"] as const;

describeLife(
  "members that are killed while they find each other",
  () => automatic(makeCluster(3), 3),
  (part) => {
    part("end up in one cluster all the same", async (life) => {
      for (const member of life.cluster.members) await life.cluster.start(member);
      for (const step of STEPS) {
        const loggedIt = ({ logPath }: LocalMember) => readFileSync(logPath, "utf8").includes(`"${step}"`);
        await life.until(`somebody logs ${step}`, async () => life.cluster.members.some(loggedIt));
        const killed = life.cluster.members.find(loggedIt);
        if (killed === undefined) throw new Error(`nobody logged ${step}`);
        await life.cluster.killEverything(killed);
        await life.cluster.start(killed);
      }
      await life.seen("three members, one of them primary", ({ members, reign }) => {
        return members.length === 3 && reign !== null;
      });
      await life.untilWhole();
      expect(countLogged(life, "member.formed")).toBe(1);
    });
  },
);

const FSTAB = join(tmpdir(), `guacamole-fstab-${process.pid}`);
const OWN_FSTAB = ["unshare", "--mount", "sh", "-c", 'mount -n --bind "$0" /etc/fstab && exec "$@"', FSTAB];

describeLife(
  "empty hosts, one of which lacks the disk of its data,",
  () => {
    const hosts = [[], [], OWN_FSTAB].map((enter) => ({ address: "127.0.0.1", enter }));
    return automatic(makeCluster(3, undefined, hosts), 3);
  },
  (part) => {
    part("form no new cluster until that disk is given up", async (life) => {
      // The file names a link, as it often does for a disk that was added later.
      const link = dirname(life.cluster.member("m3").dataDirectory);
      const disk = `${link}-disk`;
      renameSync(link, disk);
      symlinkSync(disk, link);
      writeFileSync(FSTAB, `/dev/absent ${disk} ext4 nofail\n`);
      for (const member of life.cluster.members) await life.cluster.start(member);
      for (const member of life.cluster.members) await untilLogged(life, member, `${disk} is in /etc/fstab`);
      expect(countLogged(life, "member.formed")).toBe(0);

      writeFileSync(FSTAB, "");
      await life.untilWhole();
      rmSync(FSTAB);
    });
  },
  existsSync("/etc/fstab") ? MountNamespace.refusal() : "this machine has no /etc/fstab",
);
