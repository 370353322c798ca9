/** What is packed around the program. That it installs, upgrades and goes without a stop of PostgreSQL needs a booted host. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { commandsPage, configurationPage } from "../../../src/packaging/man-pages.ts";
import { blocksIn, documentAt } from "../../support/documents.ts";
import { ROOT } from "../../support/source-tree.ts";

const HELP: Readonly<Record<string, string>> = {
  "--help":
    "Usage: guacamole\n\nCommands:\n\nSet up\n  member            members\n  run [options]     run one\n",
  "member --help": "Lists members.\n\nCommands:\n  add [options]     a token\n",
  "member add --help": ".dots and -dashes\n",
  "run --help": "Runs.\n\nExamples:\n  guacamole run    here\n",
};

describe("the manual pages", () => {
  test("have every command, down to the last", () => {
    const page = commandsPage((...args) => HELP[args.join(" ")] ?? `no help of ${args.join(" ")}`);
    const sections = [...page.matchAll(/^\.SS (.*)$/gm)].map(([, title]) => title);
    expect(sections).toEqual(["guacamole member", "guacamole member add", "guacamole run"]);
    expect(page).toContain("\n\\&.dots and \\-dashes\n");
    expect(page).not.toContain("no help");
  });

  test("have every key of the configuration", () => {
    const page = configurationPage(documentAt("docs/reference/configuration.md").text);
    expect(page).toContain(".SH [cluster]\n");
    expect(page).toContain(".TP\n.B failover\\-priority\n");
    expect(page).not.toMatch(/`|\]\(|^\|/m);
  });
});

test.each(["guacamole.service", "guacamole-handover.service"])(
  "the package's %s does all that the manual's does",
  (name) => {
    const unit = readFileSync(join(ROOT, "src/packaging/systemd", name), "utf8").split("\n");
    const blocks = blocksIn(documentAt("docs/reference/systemd-and-containers.md"), "ini");
    const manual = blocks.find((block) => block.startsWith(`# /etc/systemd/system/${name}\n`)) ?? "";
    const settings = manual.split("\n").filter((line) => /^\w+=/.test(line));
    expect(settings.length).toBeGreaterThan(5);
    const missing = settings.filter((line) => !unit.includes(line.replace("/usr/local/bin", "/usr/bin")));
    expect(missing).toEqual([]);
    // systemd ignores a line with a comment behind its value.
    expect(unit.filter((line) => !/^(?:#.*|\[\w+\]|\w+=[^#]*|)$/.test(line))).toEqual([]);
  },
);

test.each(["Makefile", "Containerfile"])(
  "the base images in %s name their registry and their Debian release",
  (file) => {
    const lines = readFileSync(join(ROOT, file), "utf8").matchAll(
      /^(?:ARG )?(?:BASE|POSTGRES)_IMAGE ?\??= ?(.+)$/gm,
    );
    expect([...lines].map(([, image]) => image)).toEqual([
      "docker.io/library/debian:trixie-slim",
      "docker.io/library/postgres:18-trixie",
    ]);
  },
);
