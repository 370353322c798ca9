/** What `rpm` says of the RPM: its files, what it requires, and its place among versions. `rpm-on-hosts.test.ts` runs its scripts. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { generatePackageContents } from "../../src/packaging/contents.ts";
import { buildRpmPackage } from "../../src/packaging/make-rpm.ts";
import { run } from "../../src/packaging/package-tree.ts";
import { makeTestedPackage } from "../support/hosts/debian-packages.ts";
import { testedBinary } from "../support/tested-binary.ts";
import { wording } from "../support/wording/wording.ts";

const hasRpm = Bun.which("rpmbuild") !== null;

describe.skipIf(!hasRpm)(hasRpm ? "the RPM" : "the RPM (the package rpm is not installed)", () => {
  let directory = "";
  let file = "";
  let release = "";
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), "guacamole-rpm-test-"));
    ({ file, release } = await makeTestedPackage(directory, buildRpmPackage));
  });
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  const rpm = (database: string, ...args: readonly string[]) => [
    ...["rpm", "--dbpath", join(directory, database)],
    ...args,
  ];
  const query = (what: string, of = file) =>
    run(rpm("empty", "--query", "--package", what, of))
      .trim()
      .split("\n");

  /** With a short text in place of the program. */
  function small(version: string, architecture = "amd64"): string {
    const executable = join(directory, "small");
    writeFileSync(executable, "#!/bin/sh\n");
    return buildRpmPackage({
      version,
      architecture,
      executable,
      contents: generatePackageContents(() => "", { licences: "", sbom: "" }),
      output: directory,
    });
  }

  /** Whether rpm would install it on a host whose packages provide this, and the base system. */
  function isInstallableWith(provided: string): boolean {
    const top = mkdtempSync(join(directory, "host-"));
    const tags = ["Name: host", "Version: 1", "Release: 1", "Summary: -", "License: -", "BuildArch: noarch"];
    const provides = `Provides: /bin/sh, coreutils, glibc = 2.28, grep, sed, systemd, util-linux, ${provided}`;
    writeFileSync(join(top, "host.spec"), [...tags, provides, "%description", "%files", ""].join("\n"));
    const defined = ["_topdir", "_tmppath", "_dbpath"].flatMap((name) => ["--define", `${name} ${top}`]);
    run(["rpmbuild", "-bb", "--quiet", ...defined, join(top, "host.spec")]);
    run(rpm(basename(top), "--install", "--justdb", join(top, "RPMS/noarch/host-1-1.noarch.rpm")));
    const { success, stderr } = Bun.spawnSync(rpm(basename(top), "--install", "--test", file));
    if (!success) expect(stderr.toString()).toContain("postgresql-server < 15)) is needed by guacamole");
    return success;
  }

  test("has its files in Red Hat's places, and owns neither /etc/guacamole nor data", () => {
    const format = "[%{FILEMODES:perms} %{FILEUSERNAME}:%{FILEGROUPNAME} %{FILENAMES}\n]";
    const files = query(`--queryformat=${format}`);
    expect(files).toContain("-rw-r--r-- root:root /usr/share/doc/guacamole/docs/guide/install.md");
    expect(files.filter((line) => !line.includes("/guacamole/docs"))).toEqual([
      "-rwxr-xr-x root:root /usr/bin/guacamole",
      "-rw-r--r-- root:root /usr/lib/systemd/system/guacamole-handover.service",
      "-rw-r--r-- root:root /usr/lib/systemd/system/guacamole-handover@.service",
      "-rw-r--r-- root:root /usr/lib/systemd/system/guacamole.service",
      "-rw-r--r-- root:root /usr/lib/systemd/system/guacamole@.service",
      "drwxr-xr-x root:root /usr/lib/systemd/system/mount.d",
      "-rw-r--r-- root:root /usr/lib/systemd/system/mount.d/guacamole.conf",
      "-rw-r--r-- root:root /usr/share/bash-completion/completions/guacamole",
      "drwxr-xr-x root:root /usr/share/doc/guacamole",
      "-rw-r--r-- root:root /usr/share/doc/guacamole/NEWS.gz",
      "-rw-r--r-- root:root /usr/share/fish/vendor_completions.d/guacamole.fish",
      "drwxr-xr-x root:root /usr/share/guacamole",
      "-rw-r--r-- root:root /usr/share/guacamole/before-removal.sh",
      "-rw-r--r-- root:root /usr/share/guacamole/grafana-dashboard.json",
      "-rw-r--r-- root:root /usr/share/guacamole/prepare-directory.sh",
      "-rw-r--r-- root:root /usr/share/guacamole/prometheus-rules.yml",
      "-rw-r--r-- root:root /usr/share/guacamole/sbom.cdx.json",
      "drwxr-xr-x root:root /usr/share/licenses/guacamole",
      "-rw-r--r-- root:root /usr/share/licenses/guacamole/LICENSE",
      "-rw-r--r-- root:root /usr/share/man/man1/guacamole.1.gz",
      "-rw-r--r-- root:root /usr/share/man/man5/guacamole.toml.5.gz",
      "-rw-r--r-- root:root /usr/share/zsh/site-functions/_guacamole",
    ]);
    expect(query("--licensefiles")).toEqual(["/usr/share/licenses/guacamole/LICENSE"]);
  });

  test("has the executable byte for byte, and it runs", () => {
    run(["sh", "-c", 'rpm2archive - <"$0" | tar -xzC "$1" ./usr/bin/guacamole', file, directory]);
    const unpacked = join(directory, "usr/bin/guacamole");
    expect(readFileSync(unpacked).equals(readFileSync(testedBinary()))).toBe(true);
    expect(run([unpacked, "version"])).toBe(`guacamole ${release}\n`);
  });

  test("needs nothing that RHEL 8's rpm 4.14 lacks, and has SHA-256 sums for FIPS mode", () => {
    expect(query("--requires").filter((each) => each.startsWith("rpmlib("))).toEqual([
      "rpmlib(CompressedFileNames) <= 3.0.4-1",
      "rpmlib(FileDigests) <= 4.6.0-1",
      "rpmlib(PayloadFilesHavePrefix) <= 4.0-1",
      "rpmlib(RichDependencies) <= 4.12.0-1",
      "rpmlib(TildeInVersions) <= 4.10.0-1",
    ]);
    const format = "%{PAYLOADCOMPRESSOR} %{FILEDIGESTALGO} %{PAYLOADDIGESTALGO}";
    expect(query(`--queryformat=${format}`)).toEqual(["gzip 8 8"]);
  });

  test.each([
    ["postgresql15-server", true],
    ["postgresql19-server", true],
    ["postgresql-server = 15.6", true],
    ["postgresql-server = 13.14", false],
    ["postgresql-server >= 14.20", false],
    ["postgresql = 16.2", false],
  ])("can be installed beside %s: %p", (provided, isInstallable) => {
    expect(isInstallableWith(provided)).toBe(isInstallable);
  });

  test("recommends the contrib of the server that is there", () => {
    expect(query("--recommends")).toEqual(
      ["", 15, 16, 17, 18, 19].map((major) => `(postgresql${major}-contrib if postgresql${major}-server)`),
    );
  });

  test("has scripts for the shell that name no tool of Debian's, and no macro", () => {
    const scripts = query("--scripts");
    expect(scripts.filter((line) => line.includes(" scriptlet "))).toEqual(
      ["preinstall", "postinstall", "preuninstall", "postuninstall", "posttrans"].map(
        (name) => `${name} scriptlet (using /bin/sh):`,
      ),
    );
    expect(scripts.filter((line) => /deb-systemd|dpkg|%/.test(line))).toEqual([]);
  });

  test("is made for both architectures, and for no other", () => {
    const made = ["amd64", "arm64"].map((architecture) => small("1.0.0", architecture));
    expect(made.flatMap((each) => query("--queryformat=%{OS} %{ARCH}", each))).toEqual([
      "linux x86_64",
      "linux aarch64",
    ]);
    expect(() => small("1.0.0", "riscv64")).toThrow(wording("amd-or-arm"));
  });

  test("of a later build, and then of the release, replaces an earlier one", () => {
    const how = ["--upgrade", "--justdb", "--nodeps", "--noscripts", "--ignorearch"];
    const upgrade = (version: string) => run(rpm("versions", ...how, small(version)));
    for (const version of ["0.4.0~999.gffff", "0.4.0~1000.g0000", "0.4.0"]) upgrade(version);
    expect(run(rpm("versions", "--query", "guacamole"))).toBe("guacamole-0.4.0-1.x86_64\n");
    expect(() => upgrade("0.4.0~1001.g0000")).toThrow("which is newer");
  });
});
