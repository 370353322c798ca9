/**
 * Members with `init = "auto"` and the same list find each other: in any order, killed at each step, with lost disks. Nobody runs a
 * command (roadmap/0015-automatic-initialization.md).
 */
import { expect } from "bun:test";
import { existsSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { parseJoinToken } from "../../../src/api/http/credential.ts";
import { fetchSelfReport } from "../../../src/bootstrap/ask-hosts.ts";
import type { Answer } from "../../../src/bootstrap/presence.ts";
import { SharedSecretCipher } from "../../../src/bootstrap/sealed.ts";
import { sendBootstrapRequest } from "../../../src/bootstrap/sealed-questions.ts";
import type { LocalCluster, LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { MountNamespace } from "../../support/hosts/mount-namespace.ts";
import { wording } from "../../support/wording/wording.ts";

const SECRET = "only-for-these-members";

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
secret = "${SECRET}"
`,
      { mode: 0o600 },
    );
  return cluster;
}

function editFile({ configPath }: LocalMember, edit: (text: string) => string): void {
  writeFileSync(configPath, edit(readFileSync(configPath, "utf8")));
}

/** Asks a member for a join token with all that the secret reveals about another host. */
async function askAs(claimed: LocalMember, asked: LocalMember): Promise<Answer> {
  const cipher = new SharedSecretCipher(SECRET);
  const address = `127.0.0.1:${claimed.apiPort}`;
  const report = await fetchSelfReport(cipher, address);
  if (!report.ok) throw new Error(report.error);
  const { instance, name } = report.value;
  const request = { kind: "join-token", instance, name, address } as const;
  const answer = await sendBootstrapRequest(cipher, `127.0.0.1:${asked.apiPort}`, request);
  if (!answer.ok) throw new Error(answer.error);
  return answer.value;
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

    part("refuse a host that is not listed, which says why", async (life) => {
      const fourth = life.cluster.member("m4");
      await life.cluster.start(fourth);
      const reason = `add 127.0.0.1:${fourth.apiPort} to that list`;
      await untilLogged(life, fourth, reason);
      expect((await life.ask(fourth, "status")).stderr).toContain(reason);
      expect((await life.now()).members).toHaveLength(3);
    });

    part("give no token to a caller that claims a running member's name and address", async (life) => {
      const [first, second] = life.cluster.members as [LocalMember, LocalMember];
      const answer = await askAs(second, first);
      expect(answer).toMatchObject({ kind: "refused", why: expect.stringContaining("no empty host") });
    });

    part("give no readable token to a caller that claims to be a listed host", async (life) => {
      const [first, , , fourth] = life.cluster.members as [
        LocalMember,
        LocalMember,
        LocalMember,
        LocalMember,
      ];
      // With another name for the cluster in its file, the host stays empty although it is listed.
      await life.cluster.killEverything(fourth);
      editFile(fourth, (text) => text.replace('"orders"', '"other"'));
      await life.cluster.start(fourth);
      editFile(first, (text) => text.replace("members = [", `$&"localhost:${fourth.apiPort}", `));
      const answer = await askAs(fourth, first);
      expect(answer.kind).toBe("encrypted-join-token");
      expect("token" in answer && parseJoinToken(answer.token).ok).toBe(false);
    });

    part("let in a host that one member lists, under any name and without a restart", async (life) => {
      const [first, , , fourth] = life.cluster.members as [
        LocalMember,
        LocalMember,
        LocalMember,
        LocalMember,
      ];
      editFile(first, (text) => `unknown-key = 1\n${text}`);
      await life.cluster.killEverything(fourth);
      editFile(fourth, (text) => text.replace('"other"', '"orders"'));
      await life.cluster.start(fourth);
      await untilLogged(life, fourth, "cannot read [cluster] members");

      editFile(first, (text) => text.replace("unknown-key = 1\n", ""));
      await life.seen("four members", ({ members }) => members.length === 4);
      await life.untilWhole();
      editFile(first, (text) => text.replace(`"localhost:${fourth.apiPort}", `, ""));
    });

    part(
      "let in a host that lost its disks, in place of the member that it was, listed or not",
      async (life) => {
        for (const lost of [life.cluster.member("m4"), await life.primary()]) {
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
      },
    );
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
