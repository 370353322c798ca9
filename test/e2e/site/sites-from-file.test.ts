/** Two sites come from one spec file, with no typed command (roadmap/0015-automatic-initialization.md). */
import { expect } from "bun:test";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { ClusterStory, describeStory } from "../../support/cluster-story.ts";
import { Site } from "../../support/site/two-sites.ts";
import { guacamole } from "../../support/tested-binary.ts";
import { regex, wording } from "../../support/wording/wording.ts";

/** Each host has its own copy of the file and of the secrets. */
class FiledSites extends ClusterStory {
  readonly east = new Site("east", makeCluster(2));
  readonly west = new Site("west", makeCluster(1));
  readonly hosts = [...this.east.cluster.members, ...this.west.cluster.members];

  constructor() {
    super();
    for (const { name, cluster } of [this.east, this.west])
      for (const { configPath, directory } of cluster.members) {
        const section = `[cluster]
name = "${name}"
members = ${JSON.stringify(apisOf(cluster.members))}
size = ${cluster.members.length}
secret = "only-for-the-members-of-${name}"
spec-file = "${join(directory, "spec.yaml")}"`;
        writeFileSync(configPath, `init = "auto"\n${readFileSync(configPath, "utf8")}\n${section}\n`, {
          mode: 0o600,
        });
      }
  }

  put(name: string, text: string, hosts: readonly LocalMember[] = this.hosts): void {
    for (const { directory } of hosts) writeFileSync(join(directory, name), text);
  }

  specWith({ workMem = "5MB", locale = "C", writer = this.east } = {}): string {
    const follower = writer === this.east ? this.west : this.east;
    return `initialize: { locale: ${locale}, encoding: LATIN1 }
postgres:
  parameters:
    cluster:
      wal_level: logical
      work_mem: ${workMem}
declared:
  roles:
    app: { login: true, password: { file: app } }
sites:
  ${writer.name}: {}
  ${follower.name}:
    follow: { site: ${writer.name}, hosts: ${JSON.stringify(apisOf(writer.cluster.members))}, secret: { file: link } }
`;
  }

  async start({ cluster }: Site): Promise<void> {
    await Promise.all(cluster.members.map((member) => cluster.start(member)));
  }

  /** All its hosts come back with empty disks. */
  async lose(site: Site): Promise<void> {
    for (const member of site.cluster.members) await site.cluster.killEverything(member);
    for (const member of site.cluster.members)
      for (const each of [join(member.directory, "member"), member.dataDirectory, stateDirectoryOf(member)])
        rmSync(each, { recursive: true, force: true });
    await this.start(site);
  }

  /** On every host of the site, which has no data. */
  async untilStatusSays(site: Site, words: string): Promise<void> {
    for (const member of site.cluster.members)
      await this.until(`status on ${site.name}/${member.name} says '${words}'`, async () => {
        const { stdout, stderr } = await site.ask(member, "status");
        return `${stdout}${stderr}`.replaceAll(/\s+/g, " ").includes(words);
      });
    expect(await site.now()).toMatchObject({ systemIdentifier: null });
  }

  async untilReads(site: Site, query: string, wanted: string): Promise<void> {
    for (const member of site.cluster.members)
      await this.until(
        `${site.name}/${member.name}: ${query}`,
        async () => (await site.sql(member, query)) === wanted,
      );
  }

  seenByAny() {
    return this.east.seenByAny();
  }

  override until(what: string, condition: () => Promise<boolean>): Promise<void> {
    return this.east.until(what, condition);
  }

  protected async printLogs(part: string): Promise<void> {
    for (const site of [this.east, this.west]) await site.printLogs(part);
  }

  protected async removeCluster(): Promise<void> {
    await Promise.all([this.east.remove(), this.west.remove()]);
  }
}

function apisOf(members: readonly LocalMember[]): readonly string[] {
  return members.map(({ apiPort }) => `127.0.0.1:${apiPort}`);
}

const SETTINGS = "select current_setting('wal_level'), current_setting('work_mem'), getdatabaseencoding()";

describeStory(
  "two sites with one spec file",
  () => new FiledSites(),
  (part) => {
    part("make no data while the file is wrong, or differs between hosts", async (story) => {
      const { east } = story;
      const [first, second] = east.cluster.members as [LocalMember, LocalMember];
      story.put("spec.yaml", story.specWith({ workMem: "much" }));
      story.put("link", "the-first-secret-of-the-link\n");
      const doctor = await guacamole("doctor", "--config", first.configPath);
      expect(doctor.exitCode).not.toBe(0);
      expect(doctor.stdout.replaceAll(/\s+/g, " ")).toContain("spec.yaml: line 9");
      story.put("app", "a password of app\n");
      await story.start(east);
      await story.untilStatusSays(east, "spec.yaml: line 6");
      story.put("spec.yaml", story.specWith({ locale: "xx_XX" }), [second]);
      await story.untilStatusSays(east, wording("spec-files-of-differ", "m1 and m2"));
    });

    part("wait for each other, and try a failed initdb again once the file is mended", async (story) => {
      const { east, west } = story;
      story.put("spec.yaml", story.specWith({ locale: "xx_XX" }));
      await story.untilStatusSays(east, wording("waits-until-site", "west"));
      story.put("link", "another-secret-than-that-of-east", west.cluster.members);
      await story.start(west);
      await story.untilStatusSays(west, wording("does-not-know-link-secret"));
      story.put("link", "the-first-secret-of-the-link");
      await story.untilStatusSays(west, wording("it-has-no-primary-yet"));
      await story.until("east tells why initdb has failed", async () =>
        regex`line 1: ${wording("initdb-has-failed")}.*invalid locale name "xx_XX"`.test(
          (await east.run("status")).stdout.replaceAll(/\s+/g, " "),
        ),
      );
      story.put("spec.yaml", story.specWith());
    });

    part("start with the file's settings, and link", async (story) => {
      const { east, west } = story;
      for (const site of [east, west]) await story.untilReads(site, SETTINGS, "logical|5MB|LATIN1");
      await east.untilWhole();
      await east.sql(await east.primary(), "create table kept as select 42");
      await story.untilReads(west, "table kept", "42");
      await story.untilReads(west, "select count(rolpassword) from pg_authid where rolname = 'app'", "1");
      for (const { logPath } of story.hosts)
        expect(readFileSync(logPath, "utf8")).not.toMatch(/secret-of-the-link|a password of/);
    });

    part("are not set back by the file when their hosts restart", async (story) => {
      const { east } = story;
      await east.command("config", "set", "work_mem=7MB");
      const { generation } = await east.now();
      for (const member of east.cluster.members) await east.cluster.killEverything(member);
      await story.start(east);
      await east.untilWhole();
      await story.untilReads(east, SETTINGS, "logical|7MB|LATIN1");
      expect(await east.now()).toMatchObject({ generation });
    });

    part("begin no empty cluster when the first is lost", async (story) => {
      const { east, west } = story;
      await story.lose(east);
      await story.untilStatusSays(east, wording("this-site-was-lost"));
      await story.untilReads(west, "table kept", "42");
    });

    part("rebuild that as a follower: after an unlink, and only with a new secret", async (story) => {
      const { east, west } = story;
      story.put("spec.yaml", story.specWith({ writer: west }));
      await story.untilStatusSays(east, wording("still-follows-earlier-cluster", "west", "east"));
      const { token } = await west.client.get("/v1/site/promotion", { deadlineMs: 60_000 });
      await west.command("site", "promote", "--accept-loss", token ?? "");
      await story.untilStatusSays(east, wording("is-linked-to-another-cluster", "west"));
      await west.command("site", "unlink", "--yes");
      await story.untilStatusSays(east, wording("secret-has-made-link-before"));
      story.put("link", "the-second-secret-of-the-link");
      await story.untilReads(east, "table kept", "42");
      await west.seen("east streams", ({ site }) => site?.other === "east" && site.isStreaming === true);
    });
  },
);
