/** docs/guide/ansible.md: the role, run over SSH from a fourth host against three bare ones. */
import { expect } from "bun:test";
import { cpSync, readFileSync, realpathSync } from "node:fs";
import { basename, join } from "node:path";
import { CONFIGURATION } from "../support/hosts/debian-cluster.ts";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { type DebianPackage, makePackages } from "../support/hosts/debian-packages.ts";
import { isWanted, NEWEST_ANSIBLE } from "../support/runner/newest-companions.ts";
import { ROOT } from "../support/source-tree.ts";
import { regex, verbatim, wording } from "../support/wording/wording.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/ansible.md");
const FAILED = 2;
const SPEC = "/root/files/spec.yaml";
let packages: { readonly before: DebianPackage; readonly present: DebianPackage };
let secret = "";

const read = (host: DebianHost, path: string) => readFileSync(join(host.root, path), "utf8");
const onEach = <T>(story: ManualHosts, look: (host: DebianHost) => Promise<T>) =>
  Promise.all(story.hosts.map(look));
const postmasters = (story: ManualHosts) => onEach(story, (host) => story.postmaster(host));
/** Another one at each start of guacamole. */
const invocations = (story: ManualHosts) =>
  onEach(story, (host) => host.succeed("systemctl", "show", "--property=InvocationID", "guacamole"));

/** How many tasks have changed each host. */
function changesIn(output: string): readonly number[] {
  return [...output.matchAll(/^m\d +: ok=\d+ +changed=(\d+)/gm)].map(([, count]) => Number(count));
}

/** The page's command with more options. However much it tells, the secret is not in it. */
async function play(story: ManualHosts, options = "", exitCode = 0): Promise<string> {
  const command = `${page.text("play").trim()} --diff -vvv ${options}`;
  const output = await succeed(story.host("admin"), command, { exitCode });
  expect(output).not.toContain(secret);
  return output;
}

/** The playbook gets further sections of guacamole.toml, in place of those that it got before. */
function configure(story: ManualHosts, sections: Readonly<Record<string, unknown>>): void {
  const fill = { "guacamole_VERSION_amd64.deb": basename(packages.before.file) };
  const more = Object.entries(sections).map(([name, keys]) => `      ${name}: ${JSON.stringify(keys)}\n`);
  story.host("admin").write("/root/orders.yml", [page.text("playbook", { fill }), ...more].join(""));
}

/** What has changed a host, and each wait that has ended, in their order. */
function stepsIn(output: string): readonly string[] {
  return output.split(/^TASK \[guacamole : /m).flatMap((task) => {
    const [name = ""] = task.split(" ");
    const ended = task.matchAll(name === "Wait" ? /^ok: \[(m\d)\]/gm : /^changed: \[(m\d)\]/gm);
    return [...ended].map(([, host]) => `${name} ${host}`).toSorted();
  });
}

const inTurns = (...steps: readonly string[]) => [
  ...["m1", "m2", "m3"].flatMap((host) => steps.map((step) => `${step} ${host}`)),
  ...["Wait m1", "Wait m2", "Wait m3"],
];

/** The host from which Ansible runs. conda-forge's release works only under the path that it was installed at. */
async function addAdmin(story: ManualHosts): Promise<DebianHost> {
  const admin = story.addHostThatIsOff("admin", "10.0.0.9");
  const newest = isWanted(NEWEST_ANSIBLE) ? realpathSync(join(ROOT, NEWEST_ANSIBLE.directory)) : null;
  if (newest !== null) admin.mount(newest, newest);
  await story.boot([admin]);
  await admin.install("openssh-client", ...(newest === null ? ["ansible-core"] : []));
  if (newest !== null) await admin.succeed("ln", "-s", join(newest, NEWEST_ANSIBLE.program), "/usr/bin/");
  return admin;
}

describeManual(import.meta.path, { image: "bare" }, (part) => {
  part("a check of bare hosts tells of changes, and makes none", async (story) => {
    packages = await makePackages(story.directory);
    const [admin] = await Promise.all([addAdmin(story), story.boot()]);
    await onEach(story, (host) => host.install("openssh-server", "python3-apt"));
    await succeed(admin, "ssh-keygen -qN '' -t ed25519 -f ~/.ssh/id_ed25519");
    await succeed(admin, "ssh-keyscan m1 m2 m3 > ~/.ssh/known_hosts");
    for (const host of story.hosts)
      host.write("/root/.ssh/authorized_keys", read(admin, "/root/.ssh/id_ed25519.pub"));
    // Half the time for each task.
    admin.write("/root/ansible.cfg", "[connection]\npipelining = true\n");

    cpSync(join(ROOT, "src/packaging/ansible"), join(admin.root, "root/roles"), { recursive: true });
    configure(story, {});
    await page.write("spec", admin);
    await admin.succeed("mv", admin.receive(packages.before.file), "/root/files");
    await page.run("secret", admin);
    [secret = ""] = /[0-9a-f]{64}/.exec(read(admin, "/root/group_vars/all.yml")) ?? [];

    const checked = await play(story, "--check");
    expect(changesIn(checked)).toEqual([5, 5, 5]);
    // Bare hosts take no turns.
    expect(checked).not.toMatch(/^included: \S*turn\.yml/m);
    expect(checked).not.toContain("DEPRECATION WARNING");
    const made = ["/etc/guacamole", "/etc/postgresql-common", "/var/cache/guacamole.deb"];
    for (const host of story.hosts) expect((await host.run("ls", "-d", ...made)).stdout).toBe("");
  });

  part("a spec that PostgreSQL would not start with makes no data, and fails the run", async (story) => {
    const admin = story.host("admin");
    admin.write(SPEC, page.text("spec").replace("work_mem", "work_men"));
    const output = await play(story, "-e guacamole_retries=15", FAILED);
    expect(output).toMatch(
      new RegExp(regex`Fail with what the member says.*line 5: work_men ${wording("is-not-parameter")}`, "s"),
    );
    expect((await story.now()).systemIdentifier).toBeNull();
    await page.write("spec", admin);
  });

  part("the first run with a good one ends with a cluster that has the spec", async (story) => {
    await play(story);
    const { name, isWritable, members, warnings } = await story.now();
    expect({ name, isWritable }).toEqual({ name: "orders", isWritable: true });
    expect(warnings.map(({ code }) => code)).not.toContain("releases-differ");
    expect(members.map(({ state }) => state).toSorted()).toEqual(["running", "streaming", "streaming"]);
    const primary = await story.primary();
    const owner =
      "SELECT datdba::regrole, current_setting('work_mem') FROM pg_database WHERE datname = 'orders'";
    await story.until("the spec is in force", async () => (await story.sql(primary, owner)) === "app|32MB");
    for (const host of story.hosts) {
      expect(await host.succeed("stat", "--format=%a %U:%G", CONFIGURATION)).toBe("640 root:postgres\n");
      expect(read(host, CONFIGURATION)).toContain(secret);
      expect(read(host, CONFIGURATION)).toContain('spec-file = "/etc/guacamole/spec.yaml"');
      expect(await host.succeed("journalctl")).not.toContain(secret);
      expect(await host.succeed("pg_lsclusters", "--no-header")).toBe("");
    }
    await story.startLedger();
  });

  part("the second run changes nothing, nor archiving that was set up meanwhile", async (story) => {
    await story.host("m1").succeed("guacamole", "config", "set", "archive_timeout=7min");
    const before = [await invocations(story), (await story.now()).generation];
    expect(changesIn(await page.run("play", story.host("admin")))).toEqual([0, 0, 0]);
    expect([await invocations(story), (await story.now()).generation]).toEqual(before);
  });

  part("a changed spec is shown by a check, and applied by a run as it is written", async (story) => {
    const { generation } = await story.now();
    const key = "key-of-the-archive";
    const parameters = `log_file_mode: 0640, log_line_prefix: "{{ %m }} ", restore_command: "KEY=${key} false"`;
    story.host("admin").write(SPEC, page.text("spec").replace("32MB", `48MB, ${parameters}`));
    const checked = await play(story, "--check");
    expect(changesIn(checked)).toEqual([2, 1, 1]);
    expect(checked).toContain("work_mem");
    expect((await story.now()).generation).toBe(generation);

    const applied = await play(story);
    expect(changesIn(applied)).toEqual([2, 1, 1]);
    const shown = ["work_mem", "log_file_mode", "log_line_prefix"].map(
      (name) => `current_setting('${name}')`,
    );
    const primary = await story.primary();
    await story.until(
      "the parameters are in force",
      async () => (await story.sql(primary, `SELECT ${shown.join(", ")}`)) === "48MB|0640|{{ %m }}",
    );
    for (const told of [checked, applied, await story.host("m1").succeed("journalctl")])
      expect(told).not.toContain(key);
  });

  part("a refused spec fails the run with the reason", async (story) => {
    const { generation } = await story.now();
    const admin = story.host("admin");
    const good = read(admin, SPEC);
    admin.write(SPEC, good.replace("work_mem", "work_men"));
    expect(await play(story, "", FAILED)).toMatch(regex`detail.{1,8}work_men ${wording("is-not-parameter")}`);
    admin.write(SPEC, good.replace("48MB,", "48MB"));
    expect(await play(story, "", FAILED)).not.toContain("key-of-the-archive");
    expect((await story.now()).generation).toBe(generation);
    admin.write(SPEC, good);
    // The hosts got their copies before the cluster refused it. Later parts count what a run changes.
    for (const host of story.hosts) host.write("/etc/guacamole/spec.yaml", good);
  });

  part("a secret that is missing is named before any host is changed", async (story) => {
    configure(story, { notify: { "webhook-secret-file": "/etc/guacamole/secrets/webhook" } });
    const output = await play(story, "-e guacamole_secrets_dir=files", FAILED);
    expect(output).toContain("files lacks webhook");
    expect(changesIn(output)).toEqual([0, 0, 0]);
  });

  part("a wrong file replaces none, and no further host is tried", async (story) => {
    const state = async () => [
      await invocations(story),
      story.hosts.map((host) => read(host, CONFIGURATION)),
    ];
    const before = await state();
    configure(story, { tags: { zone: "{{ 'no zone!' if inventory_hostname == 'm1' else 'a' }}" } });
    const output = await play(story, "", FAILED);
    expect(output).toMatch(/WRONG +configuration .*tags\.zone/);
    expect(await state()).toEqual(before);
  });

  part("a changed file restarts guacamole in turns, and no PostgreSQL", async (story) => {
    const [started, servers, { reign }] = [
      await invocations(story),
      await postmasters(story),
      await story.now(),
    ];
    const backup = `"a" 'b' \\n # $HOME = [é] 🥑`;
    const values = { cluster: { name: "orders", members: ["10.0.0.1", "10.0.0.2", "10.0.0.3"], backup } };
    const keys = { ...values, hooks: { attempts: 2 }, tags: { zone: "007", "no-sync": false } };
    configure(story, keys);
    expect(stepsIn(await play(story))).toEqual(inTurns("Write", "Start", "Wait"));
    for (const host of story.hosts) expect(Bun.TOML.parse(read(host, CONFIGURATION))).toMatchObject(keys);
    expect((await invocations(story)).filter((each) => started.includes(each))).toEqual([]);
    expect(await postmasters(story)).toEqual(servers);
    expect((await story.now()).reign?.epoch).toBe(reign?.epoch ?? 0);
  });

  part("changes no member while another is down, and mends that one first", async (story) => {
    const before = (await invocations(story)).slice(0, 2);
    await story.host("m3").succeed("systemctl", "stop", "guacamole");
    await story.seen("m3 is missed", ({ members }) => members.some(({ state }) => state === "unreachable"));
    // As after a run that ended between the file and the restart.
    await story.host("m1").succeed("touch", CONFIGURATION);
    expect(await play(story, "--limit m1 -e guacamole_retries=1", FAILED)).toMatch(
      /FAILED - RETRYING.*Require that all/,
    );
    expect((await invocations(story)).slice(0, 2)).toEqual(before);
    expect(await story.host("m3").run("guacamole", "doctor")).toMatchObject({ exitCode: 0 });
    expect(stepsIn(await play(story)).filter((step) => step.startsWith("Start"))).toEqual([
      "Start m3",
      "Start m1",
    ]);
  });

  part("refuses another secret, and a port of PostgreSQL that is not advertised", async (story) => {
    const before = await invocations(story);
    expect(await play(story, `--limit m2 -e guacamole_secret=${secret.slice(0, 40)}`, FAILED)).toContain(
      verbatim("is not the one"),
    );
    const moved = ["GUACAMOLE_POSTGRES_LISTEN=0.0.0.0:5433", "GUACAMOLE_POSTGRES_ADVERTISE=10.0.0.2:5432"];
    expect((await story.host("m2").run("env", ...moved, "guacamole", "doctor")).stdout).toMatch(
      regex`WRONG.*${wording("listen-has-port-and-advertise", "5433", "5432")}`,
    );
    expect(await invocations(story)).toEqual(before);
  });

  part(
    "a newer package from a repository is installed in turns, and restarts no PostgreSQL",
    async (story) => {
      const servers = await postmasters(story);
      const index = `mkdir /srv/apt; cd /srv/apt; mv "$0" new.deb
      (dpkg-deb --field new.deb; echo Filename: ./new.deb; stat --format='Size: %s' new.deb
       echo "SHA256: $(sha256sum <new.deb | cut -c-64)") >Packages
      echo 'deb [trusted=yes] file:/srv/apt ./' >/etc/apt/sources.list; apt-get update`;
      await onEach(story, (host) => host.succeed("sh", "-euc", index, host.receive(packages.present.file)));
      const output = await play(story, "-e guacamole_package_file= -e guacamole_package=guacamole=0~2");
      expect(stepsIn(output)).toEqual(inTurns("Install", "Wait"));
      for (const host of story.hosts) await story.untilOfRelease(host, packages.present);
      expect(await postmasters(story)).toEqual(servers);
      await story.untilWritesGoOn();
      await story.expectNothingLost();
    },
  );

  part("a database that cannot be made fails the run", async (story) => {
    const odd = "owner: app }\n    odd: { locale: xx_YY.UTF-8 }";
    story.host("admin").write(SPEC, page.text("spec").replace("owner: app }", odd));
    const repository = "-e guacamole_package_file= -e guacamole_package=guacamole=0~2";
    expect(await play(story, repository, FAILED)).toContain(wording("could-not-be-applied", "1"));
  });
});
