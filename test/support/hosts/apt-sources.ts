/** Sources of packages for Debian 12 hosts without a network: Debian's own as far as the image has them, and one in place of apt.postgresql.org. */
import { cpSync, mkdirSync, readdirSync, readFileSync, realpathSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { run, write } from "../../../src/packaging/package-tree.ts";
import { LATER_PGBACKREST } from "../backup/later-pgbackrest.ts";
import { pgBouncerProgram } from "../pooler/pgbouncer.ts";
import { ROOT } from "../source-tree.ts";
import { debianBase } from "./debian-base.ts";
import type { DebianHost } from "./debian-hosts.ts";

const PLACE = "/srv/apt";
/** A line of sources.list. No host has it at first. */
export const POSTGRES_SOURCE = `deb [trusted=yes] file:${PLACE}/postgres ./`;

/** As Debian's: it takes the pooler's port as soon as it is installed. */
const PGBOUNCER_FILES = {
  "etc/pgbouncer/pgbouncer.ini":
    "[databases]\n[pgbouncer]\nlisten_addr = localhost\nlisten_port = 6432\nauth_type = any\n",
  "lib/systemd/system/pgbouncer.service":
    "[Service]\nUser=postgres\nExecStart=/usr/sbin/pgbouncer /etc/pgbouncer/pgbouncer.ini\n[Install]\nWantedBy=multi-user.target\n",
};
const PGBOUNCER_SCRIPT = `deb-systemd-helper unmask pgbouncer.service || true
deb-systemd-helper enable pgbouncer.service || true
systemctl daemon-reload
deb-systemd-invoke start pgbouncer.service || true`;
const PGBACKREST_SCRIPT =
  "install -d -o postgres -g postgres -m 750 /var/log/pgbackrest /var/spool/pgbackrest";

export class AptSources {
  readonly #directory: string;

  /** @param directory for them. @param majors of `.tools`, which every host sees. */
  constructor(directory: string, majors: readonly number[]) {
    this.#directory = directory;
    write(join(directory, "debian/Packages"), downloadedPackages());
    const entries = [
      ...majors.map((major) =>
        this.#pack(`postgresql-${major}`, `${major}.0`, "", (tree) => {
          const installed = realpathSync(join(ROOT, `.tools/postgresql-${major}`));
          for (const each of ["bin", "lib", "share"])
            link(join(installed, each), join(tree, `usr/lib/postgresql/${major}`, each));
        }),
      ),
      this.#pack("pgbouncer", "1.24.1", PGBOUNCER_SCRIPT, (tree) => {
        cpSync(dirname(pgBouncerProgram()), join(tree, "usr/lib/pgbouncer"), { recursive: true });
        link("/usr/lib/pgbouncer/pgbouncer", join(tree, "usr/sbin/pgbouncer"));
        for (const [path, text] of Object.entries(PGBOUNCER_FILES)) write(join(tree, path), text);
      }),
      this.#pack("pgbackrest", "2.55.1", PGBACKREST_SCRIPT, (tree) => {
        cpSync(dirname(LATER_PGBACKREST), join(tree, "usr/lib/pgbackrest"), { recursive: true });
        link("/usr/lib/pgbackrest/pgbackrest", join(tree, "usr/bin/pgbackrest"));
        write(join(tree, "etc/pgbackrest.conf"), "[global]\nrepo1-path=/var/lib/pgbackrest\n");
      }),
    ];
    write(join(directory, "postgres/Packages"), entries.join("\n"));
  }

  /** Before it boots. From then on `apt-get update` works there. */
  offerTo(host: DebianHost): void {
    host.mount(this.#directory, PLACE);
    host.write("/etc/apt/sources.list", `deb [trusted=yes] file:${PLACE}/debian ./\n`);
  }

  /** @returns its entry in the list of packages. */
  #pack(name: string, version: string, postinst: string, fill: (tree: string) => void): string {
    const [tree, file] = [
      join(this.#directory, "trees", name),
      join(this.#directory, `postgres/${name}.deb`),
    ];
    const fields = [
      ...[`Package: ${name}`, `Version: ${version}`, "Architecture: all", "Depends: postgresql-common"],
      ...["Maintainer: tests <tests@localhost>", `Description: ${name} for tests`, ""],
    ].join("\n");
    write(join(tree, "DEBIAN/control"), fields);
    write(join(tree, "DEBIAN/postinst"), `#!/bin/sh\nset -e\n${postinst}\n`, 0o755);
    fill(tree);
    mkdirSync(dirname(file), { recursive: true });
    run(["dpkg-deb", "--root-owner-group", "-Znone", "--build", tree, file]);
    const bytes = readFileSync(file);
    return `${fields}Filename: ./${name}.deb\nSize: ${bytes.length}\nSHA256: ${Bun.SHA256.hash(bytes, "hex")}\n`;
  }
}

function link(target: string, path: string): void {
  mkdirSync(dirname(path), { recursive: true });
  symlinkSync(target, path);
}

/** Debian's entries of the packages that lie in apt's cache, where apt looks before it fetches one. */
function downloadedPackages(): string {
  const [cache, lists] = ["var/cache/apt/archives", "var/lib/apt/lists"].map((each) =>
    join(debianBase(12), "bare", each),
  ) as [string, string];
  const files = readdirSync(cache).filter((name) => name.endsWith(".deb"));
  const wanted = new Set(files.map((name) => decodeURIComponent(name).replace(/_[^_]+$/, "")));
  const isWanted = (entry: string) =>
    wanted.delete(`${/^Package: (.+)/.exec(entry)?.[1]}_${/\nVersion: (.+)/.exec(entry)?.[1]}`);
  return readdirSync(lists)
    .filter((name) => name.endsWith("_Packages"))
    .flatMap((name) => readFileSync(join(lists, name), "utf8").split("\n\n").filter(isWanted))
    .map((entry) => `${entry}\n\n`)
    .join("");
}
