/** A host with Docker and without a registry downloads the images and the Compose file of a release, and its cluster fails over. */
import { afterAll, expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { run } from "../../src/packaging/package-tree.ts";
import { flawsOf, Page, succeed } from "../manual/runner/page.ts";
import { describeStory } from "../support/cluster-story.ts";
import { ComposeCluster, PROJECT } from "../support/hosts/compose-cluster.ts";
import { DebianHosts, MACHINE_ADDRESS } from "../support/hosts/debian-hosts.ts";
import { PodImages } from "../support/hosts/pod-images.ts";
import { ReleaseClone, whyNoRelease } from "../support/hosts/release-clone.ts";
import { programPath, whyNoKubernetes } from "../support/kubernetes/programs.ts";

const PORT = 8080;
const RELEASE_URL = `http://${MACHINE_ADDRESS}:${PORT}`;
const REGISTRY = "registry.invalid:5000/team/guacamole";
const KINDS = ["postgres", "sidecar"];
const page = new Page("docs/reference/systemd-and-containers.md", "docs/releasing.md");

let directory = "";
let tag = "";
let server: Bun.Server<undefined> | null = null;
afterAll(() => server?.stop(true));

const archives = () => KINDS.map((kind) => `guacamole-${tag}-${kind}-amd64.oci.tar`);
const names = () => KINDS.map((kind) => `${REGISTRY}:${tag}-${kind}`);
const distinct = (texts: readonly string[] | null) => [...new Set(texts)].toSorted();
/** conda-forge's 18 looks for the socket in /tmp. */
const sql = (story: ComposeCluster, member: string, text: string) =>
  story.compose("exec", "-T", member, "psql", "-XAtq", "-h", "/run/postgresql", "-c", text);

describeStory(
  "the images of a release",
  () => new ComposeCluster(),
  (part) => {
    part("are under its signed checksums", async (story) => {
      // The images' user has to run an executable that only its builder could read.
      const maker = await ReleaseClone.ofSources(join(story.directory, "maker"), "umask 077");
      const inputs = { RELEASE_URL, REGISTRY, KEY_DIRECTORY: join(story.directory, "key") };
      story.images.makeBases();
      await maker.succeed(page.text("key"), inputs);
      const more = `${story.images.releaseArguments(18)} PREVIOUS=none UNTESTED=1`;
      await maker.succeed(`${page.text("release").trim()} ${more}`, inputs);
      directory = join(maker.directory, "dist/release");
      const notes = readFileSync(join(directory, "RELEASE-NOTES.md"), "utf8");
      tag = /^# guacamole (\S+)/.exec(notes)?.[1]?.replace("~", "-") ?? "";
      for (const name of names()) expect(notes).toContain(name);
      run(["minisign", "-Vm", "SHA256SUMS", "-p", join(inputs.KEY_DIRECTORY, "minisign.pub")], directory);
      const checked = run(["sha256sum", "--check", "SHA256SUMS"], directory);
      for (const file of [...archives(), "compose.yaml"]) expect(checked).toContain(`${file}: OK`);
    });

    part("are those that its chart names", async () => {
      const helm = [programPath("helm"), "template", "--set=existingSecret=orders", "orders"];
      const rendered = run([...helm, `helm-guacamole-${tag}.tgz`], directory);
      expect(distinct(rendered.match(/(?<=image: ")[^"]+/g))).toEqual(names());
    });

    part("are OCI archives for x86-64, which podman loads under their names", async ({ images }) => {
      images.podman("rmi", ...names());
      for (const archive of archives()) images.podman("load", `--input=${join(directory, archive)}`);
      for (const name of names())
        expect(images.podman("inspect", "--format={{.Architecture}} {{.ManifestType}}", name)).toBe(
          "amd64 application/vnd.oci.image.manifest.v1+json",
        );
    });

    part("are loaded by Docker, and form a cluster with its Compose file", async (story) => {
      server = Bun.serve({
        hostname: MACHINE_ADDRESS,
        port: PORT,
        fetch: ({ url }) => new Response(Bun.file(join(directory, new URL(url).pathname))),
      });
      const { host } = story;
      await story.bootWithDocker();
      await succeed(host, `mkdir ${PROJECT} && cd ${PROJECT}`);
      for (const archive of archives()) await succeed(host, `curl -fsSLO ${RELEASE_URL}/${archive}`);
      await page.run("load", host, { fill: { VERSION: tag } });
      await page.inline("curl -fsSLO", host, { environment: { RELEASE_URL } });
      await page.run("compose-up", host);
      expect(distinct((await story.compose("ps", "--format={{.Image}}")).trim().split("\n"))).toEqual(
        names(),
      );
      await story.seen("three members", (seen) => seen.members.length === 3);
      expect(await story.compose("exec", "-T", "db1-member", "guacamole", "version")).toContain(
        tag.slice(-12),
      );
      await story.compose("exec", "-T", "db1", "sh", "-ec", "pgbouncer --version; pgbackrest version");
      expect(flawsOf("packages/release-images")).toEqual([]);
    });

    part("fail over without losing a commit, and the former primary comes back", async (story) => {
      await story.untilWhole();
      const before = await story.seen("commits wait for a standby", ({ reign }) => reign?.cohort.k === 1);
      const lost = before.reign?.primary ?? "";
      await sql(story, lost, "CREATE TABLE notes AS SELECT 1 AS id");
      await story.compose("kill", `${lost}-network`, `${lost}-member`, lost);
      const after = await story.seen(
        "another one takes writes",
        (seen) => seen.reign?.primary !== lost && seen.isWritable,
      );
      const primary = after.reign?.primary ?? "";
      await sql(story, primary, "INSERT INTO notes VALUES (2)");
      await story.compose("up", "--detach", lost);
      await story.untilWhole();
      expect(await sql(story, primary, "SELECT id FROM notes ORDER BY 1")).toBe("1\n2\n");
    });
  },
  PodImages.refusal() ?? DebianHosts.refusal(13) ?? whyNoRelease() ?? whyNoKubernetes(),
);
