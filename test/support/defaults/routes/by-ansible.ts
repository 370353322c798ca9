/** The route of docs/guide/ansible.md, without a spec. */
import { cpSync, readFileSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { ManualHosts } from "../../../manual/runner/manual-hosts.ts";
import { type DebianHost, DebianHosts, MACHINE_ADDRESS } from "../../hosts/debian-hosts.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../pooler/pgbouncer.ts";
import { ROOT } from "../../source-tree.ts";
import type { DeployedHost, Route } from "../deployment.ts";

const STORAGE = "/backup";

function playbookFor({ hosts, dataDirectory }: ManualHosts, packageFile: string): string {
  const vars = {
    ansible_pipelining: true,
    guacamole_package_file: packageFile,
    guacamole_secret: "only-for-these-members",
    guacamole_config: {
      cluster: { members: hosts.map(({ address }) => address) },
      postgres: { "data-dir": dataDirectory, "backup-dir": `${STORAGE}/base` },
      pooler: {},
    },
  };
  return JSON.stringify([{ hosts: "all", become: true, roles: ["guacamole"], vars }]);
}

async function prepare(host: DebianHost, publicKey: string): Promise<void> {
  await host.install("openssh-server", "python3-apt");
  host.write("/root/.ssh/authorized_keys", publicKey);
  await host.succeed("install", "-d", "-o", "postgres", `${STORAGE}/base`, `${STORAGE}/wal`);
  // Debian 12's own PgBouncer is too old.
  cpSync(dirname(pgBouncerProgram()), join(host.root, "opt/pgbouncer"), { recursive: true });
  symlinkSync("/opt/pgbouncer/pgbouncer", join(host.root, "usr/sbin/pgbouncer"));
}

const hostOf = (host: DebianHost): DeployedHost => ({
  name: host.name,
  address: host.address,
  enter: ["nsenter", `--net=${host.live("/proc/1/ns/net")}`],
  shell: (script) => host.run("runuser", "-u", "postgres", "--", "env", "--chdir=/", "sh", "-c", script),
});

export const BY_ANSIBLE: Route<ManualHosts> = {
  title: "from the Ansible role",
  refusal: DebianHosts.refusal() ?? whyNoPgBouncer(),
  make: () => new ManualHosts({ shared: [STORAGE] }),
  async setUp(story) {
    const [admin] = await Promise.all([story.addHost("admin"), story.boot()]);
    await admin.install("openssh-client", "ansible-core");
    await admin.succeed("ssh-keygen", "-qN", "", "-t", "ed25519", "-f", "/root/.ssh/id_ed25519");
    const publicKey = readFileSync(join(admin.root, "root/.ssh/id_ed25519.pub"), "utf8");
    for (const host of story.hosts) await prepare(host, publicKey);
    cpSync(join(ROOT, "src/packaging/ansible"), join(admin.root, "root/roles"), { recursive: true });
    admin.write("/root/orders.yml", playbookFor(story, admin.receive((await story.package).file)));
    const play = "ssh-keyscan m1 m2 m3 > ~/.ssh/known_hosts && ansible-playbook -i m1,m2,m3 ~/orders.yml";
    await admin.succeed("sh", "-c", play);
    return {
      hosts: story.hosts.map(hostOf),
      outside: { address: MACHINE_ADDRESS, enter: [] },
      storage: STORAGE,
    };
  },
};
