/**
 * A release as a stranger meets it. `make release` runs in a clone with a throwaway key, and its directory is served to Debian hosts without node,
 * which follow docs/guide/install.md. Another clone rebuilds it as docs/releasing.md says.
 */
import { afterAll, expect, test } from "bun:test";
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { filesIn, run } from "../../src/packaging/package-tree.ts";
import { ManualHosts } from "../manual/runner/manual-hosts.ts";
import { flawsOf, Page, succeed } from "../manual/runner/page.ts";
import { describeStory } from "../support/cluster-story.ts";
import { CONFIGURATION } from "../support/hosts/debian-cluster.ts";
import { type DebianHost, DebianHosts, MACHINE_ADDRESS } from "../support/hosts/debian-hosts.ts";
import { PodImages } from "../support/hosts/pod-images.ts";
import { COMMIT_SECONDS, GIT_IDENTITY, ReleaseClone, whyNoRelease } from "../support/hosts/release-clone.ts";
import { REQUIRED_MAJORS } from "../support/postgres/find-postgres.ts";
import { NEXT_PATCH } from "../support/releases/release-line.ts";
import { ALL_PARTS, PATCH_PARTS } from "../support/runner/release-gate.ts";
import { MAKE_TEST, readKeys } from "../support/runner/result-keys.ts";
import { Results } from "../support/runner/results.ts";
import { TestedContent } from "../support/runner/tested-content.ts";
import { listFiles } from "../support/source-tree.ts";
import { verbatim } from "../support/wording/wording.ts";

const PORT = 8080;
const RELEASE_URL = `http://${MACHINE_ADDRESS}:${PORT}/guacamole`;
const REGISTRY = "registry.invalid/guacamole";
const environment = { RELEASE_URL, REGISTRY };
const DEMO_RESULT = /^demo: failovers=2 .* lost=0 rejoined=2$/m;
const EXECUTABLE = "guacamole-linux-amd64";
const page = new Page("docs/guide/install.md", "docs/releasing.md");

let maker: ReleaseClone;
let rebuilder: ReleaseClone;
let images: PodImages | null = null;
let key = "";
let version = "";
let server: Bun.Server<undefined> | null = null;
/** The server changes one byte of the file whose path ends so. */
let damaged: string | null = null;
afterAll(() => Promise.all([server?.stop(true), images?.remove()]));

const published = (path = "") => join(maker.directory, "dist/release", path);
const textOf = (path: string) => readFileSync(published(path), "utf8");
/** `release-images.test.ts` runs the images, so the smallest ones do here. */
const makeRelease = () => `${page.text("release").trim()} ${images?.releaseArguments(17)} MINIMAL=yes`;
const versionInNotes = () => /^# guacamole (\S+)/.exec(textOf("RELEASE-NOTES.md"))?.[1] ?? "";
const sh = (host: DebianHost, script: string) => host.run("sh", "-ec", script);
const has = (host: DebianHost, path: string) => existsSync(join(host.root, path));

function serve(): void {
  server = Bun.serve({
    hostname: MACHINE_ADDRESS,
    port: PORT,
    async fetch({ url }) {
      const path = decodeURIComponent(new URL(url).pathname);
      const file = Bun.file(published(path.replace("/guacamole/", "")));
      if (!(await file.exists())) return new Response(null, { status: 404 });
      if (damaged === null || !path.endsWith(damaged)) return new Response(file);
      const bytes = await file.bytes();
      const at = Math.floor(bytes.length / 2);
      // A letter keeps a text well formed, so that only its signature or checksum is wrong.
      bytes[at] = bytes[at] === 0x61 ? 0x62 : 0x61;
      return new Response(bytes);
    },
  });
}

async function withDamaged<T>(ending: string, body: () => Promise<T>): Promise<T> {
  damaged = ending;
  try {
    return await body();
  } finally {
    damaged = null;
  }
}

/** Debian's own mirror is out of reach, so its lists stay as they are. */
async function updateApt(host: DebianHost, exitCode = 0): Promise<string> {
  const file = "/etc/apt/apt.conf.d/90offline";
  host.write(file, 'Dir::Etc::sourcelist "/dev/null";\nAPT::Get::List-Cleanup "false";\n');
  const output = await page.run("apt", host, { only: "apt update", exitCode });
  rmSync(join(host.root, file));
  return output;
}

const addSource = (host: DebianHost) => page.run("apt", host, { only: "curl", environment });
const installByApt = (host: DebianHost, exitCode = 0) =>
  page.run("apt", host, {
    only: "apt install",
    fill: { "postgresql-17": "postgresql-15" },
    answers: { "[Y/n]": "" },
    exitCode,
  });

/** The hosts have no package of it, so they get this machine's, with its library. */
function giveMinisign(host: DebianHost): void {
  const program = Bun.which("minisign") ?? "";
  const [, name = "", library = ""] = /(libsodium\S+) => (\S+)/.exec(run(["ldd", program])) ?? [];
  cpSync(program, join(host.root, "usr/local/bin/minisign"));
  cpSync(library, join(host.root, "usr/lib", name), { dereference: true });
}

async function expectScriptRefusesDamage(host: DebianHost): Promise<void> {
  const causes = { SHA256SUMS: "The signature of", [EXECUTABLE]: "does not have the signed checksum" };
  for (const [file, cause] of Object.entries(causes)) {
    const script = `curl -fsSL ${RELEASE_URL}/install.sh | sh -s -- --prefix /opt/refused`;
    const { exitCode, stderr } = await withDamaged(file, () => sh(host, script));
    expect({ exitCode, stderr }).toEqual({ exitCode: 1, stderr: expect.stringContaining(cause) });
  }
  expect(has(host, "/opt/refused")).toBe(false);
}

/** The executable brings the compiled module for PostgreSQL, so a host must get by without a compiler. */
async function expectDemoWithoutCompiler(host: DebianHost, program: string, user?: string): Promise<void> {
  const names = "( -name cc -o -name cc1 -o -name *gcc -o -name gcc-* -o -name clang* -o -name tcc )";
  expect(await host.succeed("find", "/usr", ...names.split(" "), "-xtype", "f", "-executable")).toBe("");
  const how = user === undefined ? {} : { user };
  expect(await succeed(host, `${program} demo --seconds 1`, how)).toMatch(DEMO_RESULT);
}

/** Notes results for a clone's files as they are, as another machine would hand them in. */
function resultsFor({ directory }: ReleaseClone, handedIn: string) {
  const files = listFiles()
    .map(({ path }) => ({ path, absolutePath: join(directory, path) }))
    .filter(({ absolutePath }) => statSync(absolutePath, { throwIfNoEntry: false })?.isFile());
  const machine = {
    majors: REQUIRED_MAJORS,
    environment: { TZ: "UTC", TMPDIR: "/elsewhere" },
    otherBinary: null,
  };
  const keyOf = readKeys(machine, new TestedContent(files));
  return (shard: string, tested: typeof MAKE_TEST, { failed = 0, skipped = 0 } = {}) =>
    new Results(join(handedIn, shard)).add(keyOf(tested), {
      ...{ path: tested.path, counts: { passed: 1, failed, skipped }, isComplete: skipped === 0 },
      ...{ seconds: 1, cpuSeconds: 1, atMs: 0 },
    });
}

const runGate = (clone: ReleaseClone, handedIn: string) =>
  clone.run(".tools/node_modules/bun/bin/bun.exe test/support/runner/release-gate.ts", {
    RELEASE_RESULTS: handedIn,
  });

const APACHE_FILE = "/etc/guacamole/guacamole.properties";
const installApache = (host: DebianHost) =>
  host.succeed(
    "sh",
    "-ec",
    `useradd tomcat; mkdir -p /etc/guacamole; install -m 640 -g tomcat /etc/hostname ${APACHE_FILE}`,
  );
const apacheFiles = (host: DebianHost) =>
  host.succeed(
    "sh",
    "-ec",
    `stat -c '%n %a %U:%G' /etc/guacamole ${APACHE_FILE}; runuser -u tomcat -- cat ${APACHE_FILE}`,
  );

/** Runs each command, and expects that Apache Guacamole's directory and file are as before, and that it can read them. */
async function expectApacheUntouched(host: DebianHost, ...commands: readonly string[]): Promise<void> {
  const before = await apacheFiles(host);
  for (const command of commands) {
    await host.succeed("sh", "-ec", command);
    expect(await apacheFiles(host), command).toBe(before);
  }
}

describeStory(
  "a release",
  () => new ManualHosts({ members: 3, image: "bare" }),
  (part) => {
    part("has a key that only its owner reads, and that is never overwritten", async (story) => {
      maker = await ReleaseClone.ofSources(join(story.directory, "maker"), "umask 077; export TZ=Asia/Tokyo");
      rebuilder = await maker.cloneTo(
        join(story.directory, "another place/clone"),
        "umask 002; export TZ=America/Lima LC_ALL=C",
      );
      images = new PodImages(mkdtempSync("/tmp/guacamole-pods-"));
      images.makeBases();
      key = join(story.directory, "the key's $place");
      await maker.succeed(`umask 022; ${page.text("key")}`, { KEY_DIRECTORY: key });
      const secrets = () =>
        ["minisign.key", "openpgp.key"].map((name) => readFileSync(join(key, name), "utf8"));
      const before = secrets();
      for (const name of [".", "minisign.key", "openpgp.key"])
        expect(statSync(join(key, name)).mode & 0o077).toBe(0);
      expect((await maker.run(page.text("key"), { KEY_DIRECTORY: key })).exitCode).toBe(2);
      expect(secrets()).toEqual(before);
    });

    part(
      "is refused for a changed or untracked file, a wrong input, and tests that have not run",
      async () => {
        const refusal = async (script: string, variables = {}) => {
          const inputs = {
            RELEASE_URL: "https://example.invalid",
            REGISTRY,
            KEY_DIRECTORY: key,
            ...variables,
          };
          const { exitCode, stdout, stderr } = await maker.run(script, inputs);
          expect(exitCode).toBe(2);
          expect(readdirSync(maker.directory)).not.toContain("dist");
          return stdout + stderr;
        };
        const make = `${makeRelease()} PREVIOUS=none`;
        expect(await refusal(`echo >>LICENSE; ${make} UNTESTED=1`)).toContain("M LICENSE");
        expect(await refusal(`git checkout -q LICENSE; touch stray; ${make} UNTESTED=1`)).toContain(
          "?? stray",
        );
        rmSync(join(maker.directory, "stray"));
        expect(await refusal(make, { RELEASE_URL: "https://example.invalid/$(shell mkdir dist)" })).toContain(
          "$(shell",
        );
        expect(await refusal(make, { KEY_DIRECTORY: `${key}-not` })).toContain("minisign.key");
        expect(await refusal(make, { REGISTRY: "" })).toContain("REGISTRY=HOST/PATH");
        expect(await refusal(`${make} RESULTS=nowhere`)).toContain("'nowhere'");
        expect(await refusal(make)).toMatch(/^test +0 +0 +0 +1 /m);
      },
    );

    part(
      "takes the results of other clones, if all have passed and none has skipped a test",
      async (story) => {
        const handedIn = join(story.directory, "handed-in");
        const note = resultsFor(maker, handedIn);
        const gate = () => runGate(rebuilder, handedIn);
        for (const [name, runs] of ALL_PARTS)
          for (const each of runs) note(name, each, { skipped: each === MAKE_TEST ? 1 : 0 });
        expect(await gate()).toMatchObject({
          exitCode: 1,
          stdout: expect.stringMatching(/^all +\d+ +0 +0 +1 /m),
        });
        note("again", MAKE_TEST);
        expect(await gate()).toMatchObject({ exitCode: 0 });
        note("again", MAKE_TEST, { failed: 1 });
        expect(await gate()).toMatchObject({ exitCode: 1, stdout: expect.stringMatching(/^test +0 +1 /m) });
      },
    );

    part("is made as a trial, with a checksum for each file, and without a secret", async () => {
      serve();
      const [make, inputs] = [`${makeRelease()} UNTESTED=1`, { ...environment, KEY_DIRECTORY: key }];
      // An address without a release may be a misspelt one, so the first release has to say that it is the first.
      expect(await maker.run(make, inputs)).toMatchObject({
        exitCode: 2,
        stderr: expect.stringContaining("PREVIOUS=none"),
      });
      await maker.succeed(`${make} PREVIOUS=none`, inputs);
      version = versionInNotes();
      expect(version).toContain("untested");
      for (const later of ["", "~1.g0"])
        run(["dpkg", "--compare-versions", version, "lt", version.replace(/~.*/, later)]);
      expect(textOf("RELEASE-NOTES.md")).toContain(textOf("UNTESTED").trim());
      const checked = run(["sha256sum", "--check", "SHA256SUMS"], published())
        .replaceAll(": OK", "")
        .trim()
        .split("\n");
      expect(checked).toEqual(filesIn(published()).filter((path) => !path.startsWith("SHA256SUMS")));
      expect(textOf("manual/index.html")).toContain('"/guacamole/manual/');
      for (const [link] of textOf("RELEASE-NOTES.md").matchAll(/manual\/[^#)]+/g))
        expect(checked).toContain(link);
      expect(run(["find", published(), "!", "-perm", "-o=r"])).toBe("");
      const secrets = ["minisign.key", "openpgp.key"].map((name) =>
        readFileSync(join(key, name), "utf8").trim().split("\n"),
      );
      const patterns = [secrets[0]?.[1] ?? "", secrets[1]?.[3] ?? ""].flatMap((line) => ["-e", line]);
      expect(Bun.spawnSync(["grep", "-rlF", ...patterns, published()]).exitCode).toBe(1);
      expect(run(["ps", "-eo", "comm="])).not.toContain("gpg-agent");
      expect(
        await maker.succeed("git status --porcelain; find dist -maxdepth 1 -type d -name 'release*'"),
      ).toBe("dist/release\n");
    });

    part("has a manual with its address, and with the names that its files have", async () => {
      const install = textOf("manual/docs/guide/install.html").replaceAll(/<[^>]*>/g, " ");
      expect(install).toContain(`${RELEASE_URL}/install.sh`);
      const files = new Set(install.match(/[\w-]*guacamole[_-]\d[\w.~-]*\.(?:deb|rpm|tgz|gz|tar)/g));
      expect(files.size).toBeGreaterThan(5);
      expect([...files].filter((name) => !existsSync(published(name)))).toEqual([]);
      const withPlaceholder = filesIn(published("manual")).filter(
        (path) => path.endsWith(".html") && /RELEASE_URL|guacamole[_-]VERSION/.test(textOf(`manual/${path}`)),
      );
      expect(withPlaceholder).toEqual(["docs/releasing.html"]);
    });

    part("has an SBOM with Bun and every package that was bundled", async () => {
      const { components } = JSON.parse(textOf("sbom.cdx.json")) as {
        components: { name: string; version: string }[];
      };
      const listed = components.map((each) => `${each.name}@${each.version}`);
      const dist = join(maker.directory, "dist");
      const bundled = readdirSync(dist)
        .filter((name) => name.endsWith(".js.map"))
        .flatMap(
          (name) => (JSON.parse(readFileSync(join(dist, name), "utf8")) as { sources: string[] }).sources,
        )
        .flatMap((source) => /node_modules\/(?:.*node_modules\/)?(?:@[^/]+\/)?[^/]+/.exec(source)?.[0] ?? []);
      const manifests = [...new Set(bundled)].map((path) =>
        JSON.parse(readFileSync(join(maker.directory, path, "package.json"), "utf8")),
      );
      expect(manifests.length).toBeGreaterThan(30);
      const wanted = [`bun@${Bun.version}`, ...manifests.map((each) => `${each.name}@${each.version}`)];
      expect(wanted.filter((each) => !listed.includes(each))).toEqual([]);
    });

    part("has its licences and its SBOM inside each package and each image", async (story) => {
      const [debian, redHat] = ["usr/share/doc/guacamole/copyright", "usr/share/licenses/guacamole/LICENSE"];
      const sbom = "usr/share/guacamole/sbom.cdx.json";
      const layers = `for layer in $(tar -xOf "$0" manifest.json | grep -o 'blobs/[a-z0-9/]*' | tail -n +2)`;
      const kinds = [
        [".deb", 2, 'dpkg-deb --extract "$0" .', debian, sbom],
        [".rpm", 2, 'rpm2archive - <"$0" | tar -xz', redHat, sbom],
        [".oci.tar", 2, `${layers}; do tar -xOf "$0" $layer | gzip -dcf | tar -x; done`, debian, sbom],
        [".tgz", 1, 'tar -xzf "$0"', "package/LICENCES", "package/sbom.cdx.json"],
      ] as const;
      for (const [ending, count, unpack, licencesPath, sbomPath] of kinds) {
        const files = readdirSync(published()).filter(
          (name) => name.startsWith("guacamole") && name.endsWith(ending),
        );
        expect(files).toHaveLength(count);
        for (const file of files) {
          const tree = mkdtempSync(join(story.directory, "unpacked-"));
          run(["sh", "-ec", unpack, published(file)], tree);
          run(["cmp", join(tree, licencesPath), published("LICENCES.txt")]);
          run(["cmp", join(tree, sbomPath), published("sbom.cdx.json")]);
          rmSync(tree, { recursive: true });
        }
      }
    });

    part("is refused by apt if a byte of an index or of the package has changed", async (story) => {
      await story.boot();
      const host = story.host("m1");
      expect((await sh(host, "command -v node || command -v npm || command -v minisign")).stdout).toBe("");
      await addSource(host);
      expect(await withDamaged("InRelease", () => updateApt(host, 100))).toContain("BADSIG");
      expect(await withDamaged("Packages", () => updateApt(host, 100))).toContain(
        verbatim("Hash Sum mismatch"),
      );
      await updateApt(host);
      expect(await withDamaged(".deb", () => installByApt(host, 100))).toContain(
        verbatim("Hash Sum mismatch"),
      );
      expect(has(host, "/usr/bin/guacamole")).toBe(false);
    });

    part("is installed by apt, with PostgreSQL and the manual, and runs the demo", async (story) => {
      const host = story.host("m1");
      await installByApt(host);
      await expectDemoWithoutCompiler(host, "guacamole");
      const [manual = ""] =
        /\/usr\/share\/doc\/\S+docs/.exec(await host.succeed("guacamole", "--help")) ?? [];
      expect(has(host, `${manual}/guide/install.md`)).toBe(true);
    });

    part("has the OpenAPI document that a member serves", async (story) => {
      const host = story.host("m1");
      story.configureDataDirectory();
      await host.succeed("chgrp", "postgres", CONFIGURATION);
      await host.succeed("systemctl", "start", "guacamole");
      const socket = ["--unix-socket", "/var/lib/guacamole/api.sock"];
      const served = await host.succeed("curl", "-fsS", ...socket, "http://localhost/openapi.json");
      expect(JSON.parse(textOf("openapi.json"))).toEqual(JSON.parse(served));
    });

    part("brings a module that PostgreSQL loads on that host without a compiler", async (story) => {
      const { stdout } = await story.host("m1").run("guacamole", "doctor", "--output", "json");
      expect(JSON.parse(stdout)).toContainEqual(
        expect.objectContaining({ subject: "query timeouts", state: "good" }),
      );
    });

    part(
      "closes a directory that it creates, and leaves it open once it was opened for Apache Guacamole",
      async (story) => {
        const host = story.host("m1");
        expect(await host.succeed("stat", "-c", "%a %U:%G", "/etc/guacamole")).toBe("750 root:postgres\n");
        await installApache(host);
        await host.succeed("chmod", "o+rx", "/etc/guacamole");
        expect((await host.run("runuser", "-u", "tomcat", "--", "cat", CONFIGURATION)).exitCode).toBe(1);
        const steps = ["install --reinstall", "remove", "purge"];
        await expectApacheUntouched(host, ...steps.map((step) => `apt-get ${step} --yes guacamole`));
      },
    );

    part("leaves the directory of an Apache Guacamole alone, and says so if it is closed", async (story) => {
      const host = story.host("m2");
      await installApache(host);
      await host.succeed("sh", "-ec", "chown root:tomcat /etc/guacamole; chmod 750 /etc/guacamole");
      await addSource(host);
      await updateApt(host);
      await expectApacheUntouched(host, "apt-get install --yes guacamole 2>&1 | grep setfacl");
      const asPostgres = await host.run("runuser", "-u", "postgres", "--", "guacamole", "run");
      expect(asPostgres).toMatchObject({ exitCode: 2, stderr: expect.stringContaining("setfacl") });
      await expectApacheUntouched(host, "apt-get purge --yes guacamole");
    });

    part("is verified by hand, and its RPM treats that directory in the same way", async (story) => {
      const host = story.host("m2");
      giveMinisign(host);
      const how = { environment, fill: { VERSION: version } };
      const rpm = `guacamole-${version}-1.x86_64.rpm`;
      await withDamaged(".rpm", () => page.run("verify", host, { ...how, only: "curl" }));
      await page.run("verify", host, { only: "sha256sum", exitCode: 1 });
      await page.run("verify", host, how);
      await host.install("rpm");
      const install = `rpm --nodeps --upgrade --force /root/${rpm}`;
      await expectApacheUntouched(host, install, install, "rpm --nodeps --erase guacamole");
      await host.succeed("sh", "-ec", `rm -r /etc/guacamole; umask 077; ${install}`);
      expect(await host.succeed("stat", "-c", "%a %U:%G", "/etc/guacamole")).toBe("750 root:postgres\n");
    });

    part("is installed by the script with minisign, which refuses a changed byte", async (story) => {
      const host = story.host("m2");
      await host.succeed("mv", "/usr/bin/openssl", "/root");
      await expectScriptRefusesDamage(host);
      await page.run("script", host, { environment });
      expect(await host.succeed("/usr/local/bin/guacamole", "version")).toContain(version.slice(-12));
      await host.succeed("rm", "/usr/local/bin/guacamole", "/usr/local/bin/minisign");
      expect(await page.run("script", host, { exitCode: 1 })).toContain("Neither minisign nor OpenSSL");
      expect(has(host, "/usr/local/bin/guacamole")).toBe(false);
    });

    part("is installed by the script with OpenSSL, without root, and runs the demo", async (story) => {
      const host = story.host("m3");
      await expectScriptRefusesDamage(host);
      await host.succeed("useradd", "--create-home", "stranger");
      const user = "stranger";
      const closed = `curl -fsSL ${RELEASE_URL}/install.sh | sh -s -- --prefix /usr/local`;
      expect(await succeed(host, closed, { user, exitCode: 1 })).toContain("/usr/local/bin");
      const said = await page.run("script", host, { user, environment });
      expect(said).toContain("UNTESTED");
      expect(await host.succeed("find", "/home/stranger/.local", "/tmp", "-type", "f")).toBe(
        "/home/stranger/.local/bin/guacamole\n",
      );
      expect(said).toContain("apt-get install postgresql");
      await host.install("postgresql-15");
      await expectDemoWithoutCompiler(host, "~/.local/bin/guacamole", user);
    });

    part("has a script that does nothing if its download is cut off, wherever that is", async (story) => {
      const host = story.host("m3");
      const script = textOf("install.sh").trimEnd();
      const ends = [...script.matchAll(/$/gm)].map(({ index }) => index).slice(0, -1);
      writeFileSync(join(host.root, "root/install.sh"), script);
      const cut = `for end in ${ends.join(" ")}; do head -c $end /root/install.sh | sh 2>/dev/null || :; done`;
      expect(await sh(host, cut)).toMatchObject({ exitCode: 0, stdout: "" });
      expect(has(host, "/usr/local/bin/guacamole")).toBe(false);
    });

    part("has a role that ansible-galaxy installs", async (story) => {
      const host = story.host("m3");
      await host.install("ansible-core");
      const fill = { VERSION: version.replace("~", "-") };
      await page.inline("ansible-galaxy role install", host, { environment, fill });
      expect(has(host, "/root/.ansible/roles/guacamole/tasks/main.yml")).toBe(true);
    });

    part(
      "is rebuilt bit for bit in another directory, with a tag, another umask, time zone and time",
      async () => {
        await rebuilder.succeed(
          `git ${GIT_IDENTITY.join(" ")} tag -am release v${version.replace(/~.*/, "")}`,
        );
        const COMMIT = /commit `(\w+)`/.exec(textOf("RELEASE-NOTES.md"))?.[1] ?? "";
        const output = await rebuilder.succeed(
          page.text("rebuild", { fill: { COMMIT, "=VERSION": `=${version}` } }),
          environment,
        );
        expect(output.match(/: OK$/gm)).toHaveLength(12);
        expect(readdirSync(join(rebuilder.directory, "dist/packages"))).toHaveLength(13);
        const rpm = published(`guacamole-${version}-1.x86_64.rpm`);
        expect(
          run(["rpm", "--dbpath", "/tmp/rpm", "--query", "--queryformat=%{BUILDTIME}", "--package", rpm]),
        ).toBe(`${COMMIT_SECONDS}`);
      },
    );

    part("stays as it is if the next one finds a changed package there", async () => {
      await maker.succeed(`git ${GIT_IDENTITY.join(" ")} commit -q --allow-empty -m next`);
      const before = textOf("SHA256SUMS");
      const { exitCode, stderr } = await withDamaged("arm64.deb", () =>
        maker.run(`${makeRelease()} UNTESTED=1`, { ...environment, KEY_DIRECTORY: key }),
      );
      expect({ exitCode, stderr }).toEqual({
        exitCode: 2,
        stderr: expect.stringContaining("signed checksum"),
      });
      expect(textOf("SHA256SUMS")).toBe(before);
      run(["sha256sum", "--check", "SHA256SUMS"], published());
      expect(existsSync(published("../release.unfinished"))).toBe(false);
    });

    part(
      "gets a branch for a patch, which needs no long test and must keep the feature level",
      async (story) => {
        const line = NEXT_PATCH.replace(/\.\d+$/, "");
        const commit = (message: string) => `git commit -qam '${message}'`;
        await maker.succeed(`git config user.name test; git config user.email test@localhost
        git tag --force v${line}.0
        sed -i 's/^export const FEATURE_LEVEL = /&1/' src/cluster/feature-level.ts; ${commit("a feature")}; git tag feature
        echo 'const int is_patched = 1;' >>src/postgres/failover/hold-cancel.c; ${commit("a fix")}; git tag fix
        ${page.text("branch", { fill: { "0.9": line } })}`);
        await maker.succeed(
          `${page.text("patch", { fill: { "0.9.1": NEXT_PATCH } })}
        sed -i '0,/^## /s//## ${NEXT_PATCH} (today)\\n\\nIt has a fix.\\n\\n&/' CHANGELOG.md; ${commit("the patch")}`,
          { FIX: "fix" },
        );
        const former = version.replace(/~.*/, "");
        const named = "package.json src/packaging/helm src/packaging/containers";
        expect(await maker.run(`git grep -Fw ${former} -- ${named}`)).toMatchObject({
          exitCode: 1,
          stdout: "",
        });

        const handedIn = join(story.directory, "handed-in");
        expect(await runGate(maker, handedIn)).toMatchObject({ exitCode: 1 });
        const note = resultsFor(maker, handedIn);
        for (const each of [...PATCH_PARTS.values()].flat()) note("patch", each);
        expect(await runGate(maker, handedIn)).toMatchObject({ exitCode: 0 });

        await maker.succeed("git cherry-pick feature");
        expect(
          await maker.run(`${makeRelease()} UNTESTED=1`, { ...environment, KEY_DIRECTORY: key }),
        ).toMatchObject({
          exitCode: 2,
          stderr: expect.stringContaining("src/cluster/feature-level.ts"),
        });
        await maker.succeed("git reset -q --hard HEAD^");
      },
    );

    part("is followed by that patch, which apt installs and takes back", async (story) => {
      await maker.succeed(`${makeRelease()} UNTESTED=1`, { ...environment, KEY_DIRECTORY: key });
      const next = versionInNotes();
      expect(next).toStartWith(`${NEXT_PATCH}~`);
      expect(textOf("RELEASE-NOTES.md")).toContain("\n\nIt has a fix.\n\n## Images");
      const host = story.host("m1");
      await updateApt(host);
      // apt would otherwise take the earlier package from its cache.
      await sh(host, "rm -f /var/cache/apt/archives/guacamole_*");
      const installed = () => host.succeed("guacamole", "version");
      await host.install("guacamole");
      expect(await installed()).toContain(`${NEXT_PATCH} (${next.slice(-12)})`);
      await page.inline("apt install guacamole=", host, {
        fill: { EARLIER: version },
        answers: { "[Y/n]": "" },
      });
      expect(await installed()).toContain(version.slice(-12));
    });

    test("each block of the manual was run", () => expect(flawsOf("packages/release")).toEqual([]));
  },
  DebianHosts.refusal() ?? PodImages.refusal() ?? whyNoRelease(),
);
