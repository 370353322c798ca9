/**
 * Collects the files that both the Debian package and the RPM contain in addition to the executable. They are
 * the same for every architecture.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { commandsPage, configurationPage } from "./man-pages.ts";
import type { Notices } from "./notices/make-notices.ts";
import { type Files, filesIn, type PackageContents } from "./package-tree.ts";

const ROOT = join(import.meta.dir, "../..");

/** Turns a unit for the host's one cluster into the template for each further cluster. */
function templateOf(unit: string): string {
  const file = "/etc/guacamole/clusters/%i.toml";
  return unit
    .replace(/^Description=.*/m, "$& (%i)")
    .replace(/^ConditionPathExists=.*/m, `AssertPathExists=${file}\nWants=guacamole-handover@%i.service`)
    .replaceAll("guacamole.service", "guacamole@%i.service")
    .replace(/(?:\/var\/lib\/|StateDirectory=)guacamole/g, "$&-%i")
    .replace(/\/usr\/bin\/guacamole \w+/, `$& --config ${file}`);
}

/**
 * Generates the contents that all packages share.
 * @param runGuacamole runs the guacamole executable with the given arguments, and returns its output.
 */
export function generatePackageContents(
  runGuacamole: (...args: readonly string[]) => string,
  notices: Notices,
): PackageContents {
  const readSystemdFile = (name: string) => readFileSync(join(import.meta.dir, "systemd", name), "utf8");
  const gzip = (text: string) => gzipSync(text, { level: 9 });
  const files: Files = [
    ...["guacamole", "guacamole-handover"].flatMap(
      (name): Files => [
        [`usr/lib/systemd/system/${name}.service`, readSystemdFile(`${name}.service`)],
        [`usr/lib/systemd/system/${name}@.service`, templateOf(readSystemdFile(`${name}.service`))],
      ],
    ),
    ["usr/lib/systemd/system/mount.d/guacamole.conf", readSystemdFile("mounts.conf")],
    ["usr/share/bash-completion/completions/guacamole", runGuacamole("completion", "bash")],
    ["usr/share/fish/vendor_completions.d/guacamole.fish", runGuacamole("completion", "fish")],
    ["usr/share/guacamole/before-removal.sh", readSystemdFile("before-removal.sh")],
    ["usr/share/guacamole/prepare-directory.sh", readSystemdFile("prepare-directory.sh")],
    ["usr/share/guacamole/prometheus-rules.yml", runGuacamole("monitoring", "rules")],
    ["usr/share/guacamole/grafana-dashboard.json", runGuacamole("monitoring", "dashboard")],
    // Minimal systems leave out most of `/usr/share/doc`, and scanners must find the SBOM there too.
    ["usr/share/guacamole/sbom.cdx.json", notices.sbom],
    ["usr/share/man/man1/guacamole.1.gz", gzip(commandsPage(runGuacamole))],
    [
      "usr/share/man/man5/guacamole.toml.5.gz",
      gzip(configurationPage(readFileSync(join(ROOT, "docs/reference/configuration.md"), "utf8"))),
    ],
    ["usr/share/doc/guacamole/NEWS.gz", gzip(readFileSync(join(ROOT, "CHANGELOG.md"), "utf8"))],
    // Messages cite these pages by their paths, so they are not compressed.
    ...filesIn(join(ROOT, "docs"))
      .filter((path) => /\.(?:md|png|svg)$/.test(path))
      .map(
        (path) => [`usr/share/doc/guacamole/docs/${path}`, readFileSync(join(ROOT, "docs", path))] as const,
      ),
  ];
  return { files, zshCompletion: runGuacamole("completion", "zsh"), licences: notices.licences };
}
