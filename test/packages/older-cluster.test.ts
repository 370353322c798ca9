/**
 * The packages refuse to replace the program of a running cluster from before 0.9.0. The real dpkg and rpm run their scripts beside the real
 * binaries of earlier releases, on a private copy of this machine's directories that has no systemd.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { OLDEST_LEVEL } from "../../src/cluster/feature-level.ts";
import { generatePackageContents } from "../../src/packaging/contents.ts";
import { buildDebianPackage } from "../../src/packaging/make-debian.ts";
import { buildRpmPackage } from "../../src/packaging/make-rpm.ts";
import { releasedBinary } from "../support/releases/released-binary.ts";
import {
  chosenReleases,
  FIRST_RELEASE,
  LAST_RELEASE,
  RELEASE_0_8_0,
  RELEASES,
  type Release,
  whyNoHistory,
} from "../support/releases/releases.ts";

const FORMATS = {
  deb: {
    build: buildDebianPackage,
    install: "dpkg --force-depends,architecture,unsafe-io --no-triggers --install",
  },
  rpm: {
    build: buildRpmPackage,
    install: "rpm --dbpath /var/lib/rpm --nodeps --ignorearch --upgrade --replacepkgs",
  },
};
const MAIN_FILE = "/etc/guacamole/guacamole.toml";

/** Prints what becomes of an upgrade at each stage of a host's life. Every process ends with the namespace. */
const STORY = `
layers=$1 install=$2 before=$3 next=$4 released=$5 config=$6
mount -t tmpfs layers "$layers"
for top in usr etc var; do
  mkdir "$layers/$top" "$layers/$top-work"
  mount -t overlay overlay -o "lowerdir=/$top,upperdir=$layers/$top,workdir=$layers/$top-work" /$top
done
mount -t tmpfs -o mode=755 run /run
ip link set lo up
cd /
put_back() { rm -f /usr/bin/guacamole; install -m 755 "$released" /usr/bin/guacamole; }
upgrade() {
  if $install "$next" >"$layers/said" 2>&1; then verdict=accepted; else verdict=refused; fi
  if cmp -s "$released" /usr/bin/guacamole; then verdict="$verdict, program kept"; else put_back; fi
  for way in 'upgrade finish' 'upgrade migrate'; do
    if grep -q "$way" "$layers/said"; then verdict="$verdict, $way"; fi
  done
  echo "$1: $verdict"
}
member() { exec setpriv --reuid postgres --regid postgres --init-groups /usr/bin/guacamole "$@" --config "$config"; }
ask() { (member "$@") >/dev/null 2>&1; }
supervisors() { grep -lszx supervise /proc/[0-9]*/cmdline | cut -d/ -f3 | while read -r pid; do
  if readlink /proc/$pid/exe | grep -q guacamole; then echo $pid; fi; done; }

$install "$before" >&2
put_back
upgrade "no file"
install -d -o postgres -m 700 /var/lib/guacamole /var/lib/postgresql/orders /run/postgresql
mkdir -p "$(dirname "$config")"
cat >"$config" <<END
name = "m1"
data-dir = "/var/lib/guacamole"
[api]
listen = "127.0.0.1:8008"
[peer]
listen = "127.0.0.1:8009"
[postgres]
listen = "127.0.0.1:5432"
data-dir = "/var/lib/postgresql/orders/data"
END
chgrp postgres "$config"
(member run) >&2 &
running=$!
until [ -S /var/lib/guacamole/api.sock ]; do kill -0 $running; sleep 0.2; done
upgrade "no cluster"
ask form --name orders
until [ -S /var/lib/postgresql/orders/data.guacamole/supervisor.sock ]; do sleep 0.2; done
upgrade "running"
kill $running; wait $running
upgrade "member stopped"
kill $(supervisors)
while [ -n "$(supervisors)" ]; do sleep 0.2; done
upgrade "all stopped"
`;

const missing = ["dpkg", "rpmbuild", "unshare"].find((program) => Bun.which(program) === null);
const refusal =
  (process.getuid?.() === 0 ? null : "needs root") ??
  (missing === undefined ? null : `${missing} is missing`) ??
  whyNoHistory(FIRST_RELEASE);

describe.skipIf(refusal !== null)(
  `an upgrade of the package${refusal === null ? "" : ` (${refusal})`}`,
  () => {
    const directories: string[] = [];
    afterAll(() => {
      for (const directory of directories) rmSync(directory, { recursive: true });
    });

    async function verdicts(
      format: keyof typeof FORMATS,
      release: Release,
      config: string,
    ): Promise<string[]> {
      const output = mkdtempSync(join(tmpdir(), "guacamole-older-"));
      directories.push(output);
      const { build, install } = FORMATS[format];
      // Only the scripts matter, so a short text stands for the program.
      const executable = join(output, "small");
      writeFileSync(executable, "#!/bin/sh\n");
      const contents = generatePackageContents(() => "", { licences: "", sbom: "" });
      const packages = ["1", "2"].map((version) =>
        build({ version, architecture: "amd64", executable, contents, output }),
      );
      const own = ["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
      const words = [
        mkdtempSync(join(output, "layers-")),
        install,
        ...packages,
        releasedBinary(release),
        config,
      ];
      const story = Bun.spawn(["unshare", ...own, "sh", "-ec", STORY, "sh", ...words], { stderr: "pipe" });
      const [said, complaints] = await Promise.all([story.stdout.text(), story.stderr.text()]);
      if ((await story.exited) !== 0) throw new Error(`${said}\n${complaints.slice(-3_000)}`);
      return said.trim().split("\n");
    }

    const REFUSED = "refused, program kept, upgrade finish, upgrade migrate";
    const expected = ({ featureLevel }: Release) => [
      "no file: accepted",
      "no cluster: accepted",
      ...(featureLevel < OLDEST_LEVEL
        ? [`running: ${REFUSED}`, `member stopped: ${REFUSED}`, "all stopped: accepted, upgrade migrate"]
        : ["running: accepted", "member stopped: accepted", "all stopped: accepted"]),
    ];

    test.each([...new Set([...chosenReleases(RELEASES, RELEASE_0_8_0), LAST_RELEASE])])(
      "by dpkg, beside release $version, is refused only while an older cluster runs",
      async (release) => expect(await verdicts("deb", release, MAIN_FILE)).toEqual(expected(release)),
    );

    test("by rpm does the same, for a further cluster of the host too", async () => {
      const config = "/etc/guacamole/clusters/billing.toml";
      expect(await verdicts("rpm", RELEASE_0_8_0, config)).toEqual(expected(RELEASE_0_8_0));
    });
  },
);
