/**
 * `make package`: a Debian package for each architecture, and a package for npm, with the executables that were compiled before.
 *
 * `make-package.ts VERSION OUTPUT amd64=FILE arm64=FILE …`; the first executable runs on this machine.
 */
import { createHash } from "node:crypto";
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import { licences } from "./licences.ts";
import { commandsPage, configurationPage } from "./man-pages.ts";

const FILES = join(import.meta.dir, "debian");
const ROOT = join(import.meta.dir, "../..");
const MAINTAINER = "guacamole developers <guacamole@localhost>";
/** Any of them; the first that the distribution has is installed where there is none. */
const SERVERS = [18, 17, 16, 15].map((major) => `postgresql-${major}`).join(" | ");

function main([version = "", output = "", ...executables]: readonly string[]): void {
  rmSync(output, { recursive: true, force: true });
  mkdirSync(output, { recursive: true });
  const [first = ""] = executables;
  const native = first.slice(first.indexOf("=") + 1);
  const shared = sharedFiles((...args) => run([native, ...args]));
  for (const each of executables) {
    const [architecture = "", executable = ""] = each.split("=");
    makeDebian({ version, architecture, executable, shared, output });
  }
  makeNpm(version, native, output);
  const sums = readdirSync(output).map((name) => `${sha256(join(output, name))}  ${name}\n`);
  writeFileSync(join(output, "SHA256SUMS"), sums.join(""));
}

/** What is the same for every architecture, by its path. @param say runs the program and returns what it prints. */
export function sharedFiles(
  say: (...args: readonly string[]) => string,
): ReadonlyMap<string, string | Uint8Array> {
  const file = (name: string) => readFileSync(join(FILES, name), "utf8");
  const zipped = (text: string) => gzipSync(text, { level: 9 });
  return new Map<string, string | Uint8Array>([
    ["usr/lib/systemd/system/guacamole.service", file("guacamole.service")],
    ["usr/lib/systemd/system/guacamole-handover.service", file("guacamole-handover.service")],
    ["etc/needrestart/conf.d/guacamole.conf", file("needrestart.conf")],
    ["etc/postgresql-common/createcluster.d/guacamole.conf", file("createcluster.conf")],
    ["usr/share/bash-completion/completions/guacamole", say("completion", "bash")],
    ["usr/share/zsh/vendor-completions/_guacamole", say("completion", "zsh")],
    ["usr/share/fish/vendor_completions.d/guacamole.fish", say("completion", "fish")],
    ["usr/share/guacamole/prometheus-rules.yml", say("monitoring", "rules")],
    ["usr/share/guacamole/grafana-dashboard.json", say("monitoring", "dashboard")],
    ["usr/share/man/man1/guacamole.1.gz", zipped(commandsPage(say))],
    [
      "usr/share/man/man5/guacamole.toml.5.gz",
      zipped(configurationPage(readFileSync(join(ROOT, "docs/configuration.md"), "utf8"))),
    ],
    ["usr/share/doc/guacamole/copyright", licences(ROOT)],
    ["usr/share/doc/guacamole/NEWS.gz", zipped(readFileSync(join(ROOT, "CHANGELOG.md"), "utf8"))],
  ]);
}

interface Debian {
  readonly version: string;
  readonly architecture: string;
  readonly executable: string;
  readonly shared: ReadonlyMap<string, string | Uint8Array>;
  readonly output: string;
}

export function makeDebian({ version, architecture, executable, shared, output }: Debian): void {
  const tree = join(output, "tree");
  for (const [path, content] of shared) write(join(tree, path), content);
  mkdirSync(join(tree, "usr/bin"), { recursive: true });
  copyFileSync(executable, join(tree, "usr/bin/guacamole"));
  chmodSync(join(tree, "usr/bin/guacamole"), 0o755);
  write(
    join(tree, "DEBIAN/control"),
    `Package: guacamole
Version: ${version}
Architecture: ${architecture}
Maintainer: ${MAINTAINER}
Section: database
Priority: optional
Depends: libc6 (>= 2.17), postgresql-common, ${SERVERS}
Suggests: pgbouncer (>= 1.24)
Description: high availability for PostgreSQL
 One program beside each PostgreSQL makes a cluster that fails over by itself,
 loses no acknowledged commit, and is run through one API.
`,
  );
  // Without createcluster.d: dpkg puts these files in place only after PostgreSQL's package has made its cluster.
  write(join(tree, "DEBIAN/conffiles"), "/etc/needrestart/conf.d/guacamole.conf\n");
  for (const script of ["postinst", "prerm", "postrm"])
    write(join(tree, "DEBIAN", script), readFileSync(join(FILES, script)), 0o755);
  run(["dpkg-deb", "--root-owner-group", "-Zgzip", "-z3", "--build", tree, output]);
  rmSync(tree, { recursive: true });
}

/** Without dependencies: everything is in the executable. */
function makeNpm(version: string, executable: string, output: string): void {
  const tree = join(output, "tree");
  const { name, description, license } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as {
    readonly [key: string]: string;
  };
  const manifest = {
    ...{ name, version: version.replace("~", "-"), description, license },
    ...{ bin: { guacamole: "guacamole" }, os: ["linux"], cpu: [process.arch] },
  };
  write(join(tree, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
  for (const each of ["README.md", "LICENSE"]) copyFileSync(join(ROOT, each), join(tree, each));
  write(join(tree, "LICENCES"), licences(ROOT));
  copyFileSync(executable, join(tree, "guacamole"));
  run(["npm", "pack", tree, "--pack-destination", output]);
  rmSync(tree, { recursive: true });
}

/** With modes that do not depend on the umask of whoever builds. */
function write(path: string, content: string | Uint8Array, mode = 0o644): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
  writeFileSync(path, content);
  chmodSync(path, mode);
}

function run(command: readonly string[]): string {
  const { exitCode, stdout, stderr } = Bun.spawnSync([...command]);
  if (exitCode !== 0) throw new Error(`${command.join(" ")} ended with ${exitCode}: ${stderr}`);
  return stdout.toString();
}

function sha256(path: string): string {
  return createHash("sha256").update(readFileSync(path)).digest("hex");
}

if (import.meta.main) main(process.argv.slice(2));
