/**
 * What the hosts of `debian-hosts.ts` are made of: a bare Debian with systemd, and the same with PostgreSQL installed. Tests have no network,
 * so all that they install lies in apt's cache. Made once, and kept in `.tools` under a name that follows from how it is made.
 */
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../source-tree.ts";

/** `postgres` has the release's own PostgreSQL as docs/reference/systemd-and-containers.md installs it: without a cluster. */
export type DebianImage = "bare" | "postgres";
export type DebianRelease = 12 | 13;

/** What any server has. */
const INSTALLED = ["systemd-sysv", "dbus", "sudo", "curl", "openssl", "procps", "iproute2"];
/** For `DebianHost.install`. */
const DOWNLOADED = [
  ...["haproxy", "iputils-arping", "rsync", "jq", "cron", "rsyslog", "openssh-server", "nftables"],
  ...["pgbackrest", "patroni", "python3-etcd", "etcd-server", "etcd-client"],
  ...["repmgr", "postgresql-15-repmgr", "postgresql-15-auto-failover", "pg-auto-failover-cli"],
  ...["postgresql-15-pgaudit", "prometheus", "rpm", "ansible-core", "python3-apt"],
];

interface Contents {
  readonly suite: string;
  /** Of the release's own PostgreSQL. */
  readonly major: number;
  /** These come with what they recommend, as a plain `apt install` wants them. */
  readonly recommending: readonly string[];
  readonly alone: readonly string[];
}

export const RELEASES: Readonly<Record<DebianRelease, Contents>> = {
  12: { suite: "bookworm", major: 15, recommending: [], alone: DOWNLOADED },
  13: {
    suite: "trixie",
    major: 17,
    recommending: ["pgbackrest", "pgbouncer", "keepalived"],
    alone: ["docker.io", "docker-cli", "docker-compose", "haproxy"],
  },
};

const postgresOf = (major: number): readonly string[] => ["postgresql-common", `postgresql-${major}`];

const download = (how: string, packages: readonly string[]): string =>
  `--customize-hook='APT_CONFIG="$MMDEBSTRAP_APT_CONFIG" apt-get install --yes --download-only ${how} ${packages.join(" ")}'`;

/** Runs in an empty directory, with mounts of its own. apt's lists and packages stay: hosts install from them. */
const recipeOf = ({ suite, major, recommending, alone }: Contents): string => `
mmdebstrap --variant=minbase --include=${INSTALLED.join(",")} --format=directory --skip=cleanup/apt \\
  --customize-hook='systemctl --root="$1" enable systemd-networkd' \\
  ${download("--install-recommends", [...postgresOf(major), ...recommending])} \\
  ${download("--no-install-recommends", alone)} \\
  ${suite} bare
cp -a bare postgres
mkdir -p postgres/etc/postgresql-common/createcluster.d
echo 'create_main_cluster = false' > postgres/etc/postgresql-common/createcluster.d/guacamole.conf
printf '#!/bin/sh\\nexit 101\\n' > postgres/usr/sbin/policy-rc.d
chmod 755 postgres/usr/sbin/policy-rc.d
mount -n -t proc proc postgres/proc
DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 chroot postgres apt-get install --yes --no-download ${postgresOf(major).join(" ")}
rm postgres/usr/sbin/policy-rc.d
`;

/** Has a directory for each `DebianImage`. */
export const debianBase = (release: DebianRelease): string =>
  join(ROOT, `.tools/debian-${Bun.SHA256.hash(recipeOf(RELEASES[release]), "hex").slice(0, 12)}`);

const PROGRAMS = { mmdebstrap: "mmdebstrap", "systemd-nspawn": "systemd-container" } as const;

/** Why no host can be made of one here; null: nothing is missing. */
export function whyNoDebian(): string | null {
  if (process.getuid?.() !== 0) return "only root boots containers";
  const missing = Object.entries(PROGRAMS).find(([program]) => Bun.which(program) === null);
  return missing === undefined ? null : `the package ${missing[1]} is not installed`;
}

/** @throws {Error} if it cannot be made, with what mmdebstrap or apt says. */
export function makeDebianBase(release: DebianRelease): void {
  const base = debianBase(release);
  if (existsSync(base)) return;
  process.stdout.write(`tests: making the Debian ${release} that hosts are made of, once: some minutes\n`);
  const unfinished = `${base}.${process.pid}`;
  mkdirSync(unfinished, { recursive: true });
  try {
    const done = Bun.spawnSync(["unshare", "--mount", "sh", "-euc", recipeOf(RELEASES[release])], {
      cwd: unfinished,
      stdin: "ignore",
      stdout: "ignore",
      stderr: "pipe",
    });
    if (!done.success) throw new Error(`making Debian failed: ${done.stderr.toString().slice(-2000)}`);
    // Another run may have been faster.
    if (!existsSync(base)) renameSync(unfinished, base);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}
