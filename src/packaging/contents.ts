/** What the Debian package and the RPM both have beside the program, for every architecture. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { licences } from "./licences.ts";
import { commandsPage, configurationPage } from "./man-pages.ts";

const ROOT = join(import.meta.dir, "../..");

/** By their paths on a host, without the first slash. */
export type Files = readonly (readonly [path: string, content: string | Uint8Array])[];

export interface Contents {
  /** Those that lie in the same place on every system. Each package has its own place for the other two. */
  readonly files: Files;
  readonly zshCompletion: string;
  readonly licences: string;
}

/** @param say runs the program and returns what it prints. */
export function contentsOf(say: (...args: readonly string[]) => string): Contents {
  const unit = (name: string) => readFileSync(join(import.meta.dir, "systemd", name), "utf8");
  const zipped = (text: string) => gzipSync(text, { level: 9 });
  const files: Files = [
    ["usr/lib/systemd/system/guacamole.service", unit("guacamole.service")],
    ["usr/lib/systemd/system/guacamole-handover.service", unit("guacamole-handover.service")],
    ["usr/lib/systemd/system/mount.d/guacamole.conf", unit("mounts.conf")],
    ["usr/share/bash-completion/completions/guacamole", say("completion", "bash")],
    ["usr/share/fish/vendor_completions.d/guacamole.fish", say("completion", "fish")],
    ["usr/share/guacamole/before-removal.sh", unit("before-removal.sh")],
    ["usr/share/guacamole/prometheus-rules.yml", say("monitoring", "rules")],
    ["usr/share/guacamole/grafana-dashboard.json", say("monitoring", "dashboard")],
    ["usr/share/man/man1/guacamole.1.gz", zipped(commandsPage(say))],
    [
      "usr/share/man/man5/guacamole.toml.5.gz",
      zipped(configurationPage(readFileSync(join(ROOT, "docs/configuration.md"), "utf8"))),
    ],
    ["usr/share/doc/guacamole/NEWS.gz", zipped(readFileSync(join(ROOT, "CHANGELOG.md"), "utf8"))],
  ];
  return { files, zshCompletion: say("completion", "zsh"), licences: licences(ROOT) };
}
