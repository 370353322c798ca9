/** The images of `make image` do what the manual offers: the pooler, backups in S3 over TLS, and a major upgrade. */
import { afterAll, expect } from "bun:test";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { BackupsDocument } from "../../src/api/backup/backup-documents.ts";
import { blocksOf } from "../manual/runner/blocks.ts";
import { S3, S3Store, whyNoSeaweedFs } from "../support/backup/s3-store.ts";
import { describeStory, LOGIN } from "../support/cluster-story.ts";
import { documentAt } from "../support/documents.ts";
import { NamespaceNetwork } from "../support/hosts/network-namespaces.ts";
import { PodCluster } from "../support/hosts/pod-cluster.ts";
import { type ImageChoices, PodImages } from "../support/hosts/pod-images.ts";
import { CompanyCa } from "../support/identity/company-ca.ts";
import { testedBinary } from "../support/tested-binary.ts";
import { regex, verbatim, wording } from "../support/wording/wording.ts";

const PAGES = [
  "docs/reference/systemd-and-containers.md",
  "docs/reference/major-upgrade.md",
  "docs/reference/archive-and-restore.md",
];
const BLOCKS = PAGES.flatMap((page) => blocksOf(documentAt(page)));
const POOLER_PORT = 6432;
/** conda-forge's 18 looks for the socket in /tmp. */
const PSQL = ["psql", "-XAtq", "-h", "/run/postgresql"];
/** With the company's CA. */
const [OLD, BOTH, NEW] = ["localhost/own:17", "localhost/own:17-and-18", "localhost/own:18"];
const AS_SHIPPED = `${OLD}-shipped`;

let ca: CompanyCa;
let store: S3Store;
let receiver: Bun.Server<undefined>;
afterAll(() => Promise.all([store?.stop(), receiver?.stop(true)]));

function block(name: string): string {
  const found = BLOCKS.find(({ mark }) => mark.kind === "run" && mark.name === name);
  if (found === undefined) throw new Error(`the manual has no block '${name}'`);
  return found.text;
}

/** `make image`, and the manual's way to a CA of one's own. */
function build({ images, directory }: PodCluster, name: string, choices: ImageChoices): void {
  images.build(`${name}-shipped`, testedBinary(), choices);
  const context = join(directory, "own");
  mkdirSync(context, { recursive: true });
  copyFileSync(ca.rootFile, join(context, "company.crt"));
  for (const kind of ["sidecar", "postgres"]) {
    const text = block("own-ca").replace("REGISTRY:VERSION-postgres", `${name}-shipped-${kind}`);
    writeFileSync(join(context, "Containerfile"), text);
    images.buildOwn(`${name}-${kind}`, context);
  }
}

/** The manual's example with this store's address and keys, and no CA. @throws {Error} if it has no place for one: no request may go elsewhere. */
function configurePgBackRest({ directory, ownAddress }: PodCluster, more = ""): void {
  let text = block("s3-conf");
  for (const [key, value] of Object.entries({ endpoint: ownAddress, key: S3.key, "key-secret": S3.secret })) {
    const line = new RegExp(`^repo1-s3-${key}=.*`, "m");
    if (!line.test(text)) throw new Error(`the example has no repo1-s3-${key}`);
    text = text.replace(line, `repo1-s3-${key}=${value}`);
  }
  const own = `repo1-s3-uri-style=path\nrepo1-storage-port=${store.port}`;
  mkdirSync(join(directory, "pgbackrest"), { recursive: true });
  writeFileSync(join(directory, "pgbackrest/pgbackrest.conf"), `${text}\n${own}\n${more}\n`);
}

const primaryOf = async (story: PodCluster) => (await story.untilWhole()).reign?.primary ?? "";
const command = (story: PodCluster, ...args: readonly string[]) =>
  story.succeed("db1-member", "guacamole", ...args);
const sql = async (story: PodCluster, text: string, database = "postgres") =>
  story.succeed(await primaryOf(story), ...PSQL, "-d", database, "-c", text);
const backupsOf = async (story: PodCluster) =>
  (JSON.parse(await command(story, "backup", "list", "-o", "json")) as BackupsDocument).backups;

const isStopped = ({ state }: { readonly state: string }) => state === "stopped";

async function untilStatusSays(story: PodCluster, text: string): Promise<void> {
  await story.until(`status says '${text}'`, async () =>
    (await story.exec("db1-member", "guacamole", "status")).stdout.includes(text),
  );
}

async function aStandby(story: PodCluster): Promise<string> {
  const primary = await primaryOf(story);
  return story.names.findLast((name) => name !== primary) ?? "";
}

/** Until this member's new containers stream, and not only its former ones. */
async function untilBack(story: PodCluster, name: string): Promise<void> {
  const asking = [...PSQL, "-c", "select status from pg_stat_wal_receiver"];
  await story.until(
    `${name} streams`,
    async () => (await story.exec(name, ...asking)).stdout === "streaming\n",
  );
  await story.untilWhole();
}

/** One member after another, the primary last. */
async function roll(story: PodCluster, image: string): Promise<void> {
  const primary = await primaryOf(story);
  for (const name of [...story.names.filter((each) => each !== primary), primary]) {
    if (name === primary) await command(story, "switchover", "--yes");
    await story.replace(name, image);
    await untilBack(story, name);
  }
}

async function expectMajor(story: PodCluster, major: number): Promise<void> {
  for (const name of story.names)
    expect(await story.succeed(name, ...PSQL, "-c", "show server_version")).toStartWith(`${major}.`);
}

describeStory(
  "the images",
  () => new PodCluster(),
  (part) => {
    part("are built with what was asked for, or not at all", async (story) => {
      const { images } = story;
      const has = (image: string, line: string) =>
        images.ask(
          "run",
          "--rm",
          "--network=none",
          `--cgroup-parent=${images.cgroup}`,
          "--entrypoint=sh",
          image,
          "-c",
          line,
        );
      ca = new CompanyCa(join(story.directory, "ca"));
      images.makeBases();
      const trying = (choices: ImageChoices) => () =>
        images.build("localhost/tried", testedBinary(), choices);
      expect(trying({ SECOND_MAJOR: "17" })).toThrow("POSTGRES_IMAGE has 17 already");
      expect(trying({ SECOND_MAJOR: "18.1" })).toThrow("'18.1' is no major version");
      expect(trying({ MINIMAL: "true" })).toThrow(verbatim("'true' is neither yes nor no"));
      expect(trying({ PACKAGES: "no-such-package" })).toThrow("no-such-package. MINIMAL=yes");

      // A base of the user's own keeps its programs, and its files where a package has one too.
      const own = "ln -s /bin/true /usr/local/bin/pgbouncer && echo '# own' > /etc/pgbackrest.conf";
      mkdirSync(join(story.directory, "base"));
      writeFileSync(join(story.directory, "base/Containerfile"), `FROM localhost/postgres:17\nRUN ${own}\n`);
      images.buildOwn("localhost/base", join(story.directory, "base"));
      trying({ POSTGRES_IMAGE: "localhost/base" })();
      const found = "cat /etc/pgbackrest.conf; ls /usr/sbin/pgbouncer /usr/bin/pgbackrest";
      expect((await has("localhost/tried-postgres", found)).stdout).toBe("# own\n/usr/bin/pgbackrest\n");

      trying({ MINIMAL: "yes", SECOND_MAJOR: "18" })();
      const added = "ls /etc/ssl/certs/ca-certificates.crt /usr/sbin/pgbouncer /usr/bin/pgbackrest";
      expect(await has("localhost/tried-postgres", `${added}; echo none`)).toMatchObject({
        stdout: "none\n",
      });

      // A new cluster gets the major of POSTGRES_IMAGE, although a newer one is there.
      story.run("db1", "localhost/tried");
      let said = "";
      await story.until("the supervisor listens", async () => {
        const { stdout, stderr } = await images.ask("logs", "db1");
        said = stdout + stderr;
        return said.includes("supervisor.listening");
      });
      expect(said).toMatch(/postgresVersion\W+17\./);
      expect(await story.succeed("db1", "ls", "/usr/lib/postgresql")).toBe("17\n18");
      story.kill("db1");
      images.podman("volume", "prune", "--force");

      const second = /POSTGRES_IMAGE=\S*postgres:18\S* SECOND_MAJOR=(\d+)/.exec(block("both"))?.[1] ?? "none";
      build(story, OLD, {});
      build(story, BOTH, { major: 18, SECOND_MAJOR: second, PACKAGES: "postgresql-17-pgvector" });
      build(story, NEW, { major: 18 });
      const vector = "/usr/share/postgresql/17/extension/vector.control";
      expect(await has(`${BOTH}-postgres`, `${added} ${vector}`)).toMatchObject({ exitCode: 0 });
    });

    part("trust a store and a webhook only with a CA that they have", async (story) => {
      // Not in the story's directory, whose removal waits for every process that works there.
      store = new S3Store(mkdtempSync(join(tmpdir(), "guacamole-s3-")), ca, story.ownAddress);
      const issued = ca.issue("alerts", { names: `IP:${story.ownAddress}` });
      const tls = { cert: readFileSync(issued.certificateFile), key: readFileSync(issued.keyFile) };
      const fetch = () => new Response(null, { status: 204 });
      receiver = Bun.serve({ hostname: story.ownAddress, port: 0, tls, fetch });
      configurePgBackRest(story);
      story.added.volumes.push(`${story.directory}/pgbackrest:/etc/pgbackrest:ro`);
      Object.assign(story.added.environment, {
        GUACAMOLE_POOLER_ENABLED: "true",
        GUACAMOLE_NOTIFY_WEBHOOK_URL: receiver.url.href,
      });
      for (const name of story.names)
        for (const container of [name, `${name}-member`])
          story.run(container, name === "db3" ? AS_SHIPPED : OLD);
      await story.seen("three members", ({ members }) => members.length === 3);
      await Promise.all([story.untilWhole(), store.untilReady()]);

      const listing = ["pgbackrest", "repo-ls", "--io-timeout=4"];
      const refused = await story.exec("db3", ...listing);
      expect(refused.stdout + refused.stderr).toContain("unable to verify certificate");
      await story.succeed("db1", ...listing);
      const { stdout } = await story.exec("db1-member", "guacamole", "notify", "test");
      expect(stdout).toMatch(/db1 +webhook +accepted/);
      expect(stdout).toMatch(/db3 +webhook +FAILED .*UNABLE_TO_GET_ISSUER/);

      if ((await primaryOf(story)) === "db3") await command(story, "switchover", "--yes");
      await story.replace("db3", OLD);
      await untilBack(story, "db3");
    });

    part("back up to S3, and restore the backup and the WAL after it", async (story) => {
      await command(story, "backup", "set", "--archive-stanza", "orders", "--restart");
      await sql(story, "create table kept as select 'in the backup' as place");
      await command(story, "backup", "create");
      expect(await store.list("pgbackrest/backup/orders")).toContain((await backupsOf(story))[0]?.name ?? "");
      configurePgBackRest(story, "archive-async=y");
      await sql(story, "insert into kept values ('in the archive')");
      await sql(story, "select pg_create_restore_point('whole')");
      await sql(story, "drop table kept");
      await command(story, "restore", "begin", "--to-name", "whole", "--yes");
      expect(await sql(story, "select place from kept order by 1")).toBe("in the archive\nin the backup");
      for (const { member } of JSON.parse(await command(story, "restore", "status", "-o", "json")))
        await command(story, "restore", "forget", member, "--yes");
    });

    part("pool, also through a switchover", async (story) => {
      await command(story, "pooler", "set", "--mode", "transaction", "--yes");
      await story.until("all poolers serve", async () => {
        const shown = await command(story, "pooler", "show");
        return story.names.every((name) => new RegExp(`^${name} +serving`, "m").test(shown));
      });
      await story.startWriting(POOLER_PORT);
      await command(story, "switchover", "--yes");
      await story.untilWritesGoOn();
      await story.expectNothingLost();
    });

    part("say what they lack for another major, and leave the data alone", async (story) => {
      const upgrade = ["guacamole", "postgres", "upgrade", "--to", "18", "--dry-run"];
      expect((await story.exec("db1-member", ...upgrade)).stderr).toContain("SECOND_MAJOR=18");
      const name = await aStandby(story);
      const witness = "/var/lib/postgresql/guacamole/data/left-alone";
      await story.succeed(name, "touch", witness);
      await story.replace(name, NEW);
      await untilStatusSays(story, "SECOND_MAJOR=17");
      await story.replace(name, BOTH);
      await untilBack(story, name);
      await story.succeed(name, "rm", witness);
    });

    part("go on with the old major when they have both, also on an empty volume", async (story) => {
      await roll(story, BOTH);
      const name = await aStandby(story);
      await story.replace(name, BOTH, "emptied");
      await untilBack(story, name);
      await expectMajor(story, 17);
      await story.untilWritesGoOn();
    });

    part("upgrade from 17 to 18, and then need only 18", async (story) => {
      // The manual wants the newest 18, and conda-forge's may be older than Debian's 17: 18.6 does not know an option that 17.12 gives each
      // column. A user is refused by the checks, and told to get the newest 18.
      const options = "update pg_attribute set attoptions = null where attoptions::text like '%pg_attver%'";
      for (const database of ["postgres", LOGIN.database])
        await sql(story, `${options} and attrelid >= 16384`, database);
      await command(story, "postgres", "upgrade", "--to", "18", "--yes");
      await story.untilWritesGoOn();

      // The way back loses its programs too early: it is closed, and its member still gets the new data.
      const { members } = await story.seen("one is kept", (seen) => seen.members.some(isStopped));
      const kept = members.find(isStopped)?.name ?? "";
      await story.replace(kept, NEW);
      await untilStatusSays(story, "foreign-data");
      const rollback = await story.exec(
        "db1-member",
        "guacamole",
        "postgres",
        "rollback",
        "--accept-loss",
        "--yes",
      );
      const [noData, noTrial] = [wording("is-not-seen"), wording("major-routes-nothing-was-changed")];
      expect(rollback.stderr).toMatch(regex`${noData}|${noTrial}`);
      await command(story, "postgres", "finish", "--yes");
      await untilBack(story, kept);

      await story.until("18 has a backup", async () =>
        (await backupsOf(story)).some(({ isOfOtherMajor }) => isOfOtherMajor !== true),
      );
      await roll(story, NEW);
      await expectMajor(story, 18);
      await command(story, "backup", "rehearse");
      await story.untilWritesGoOn();
      await story.expectNothingLost();
    });
  },
  PodImages.refusal() ?? NamespaceNetwork.refusal() ?? whyNoSeaweedFs(),
);
