/** A subject's pages in the guide and the reference, whose blocks are run on hosts as they stand there. `blocks.ts` says how they get their names. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { DOCUMENTS, documentAt } from "../../support/documents.ts";
import { CONFIGURATION } from "../../support/hosts/debian-cluster.ts";
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import { ROOT, type SourceFile } from "../../support/source-tree.ts";
import { type Block, blocksOf, type Command, commandsOf, inlineCodeOf, pathOf, withText } from "./blocks.ts";
import { fits, recorded } from "./samples.ts";
import { quoted, Terminal, type Typing } from "./terminal.ts";

export interface Filling {
  /** Placeholders, each with what this run has in its place. One that the text lacks is an error, and so is a `…` that is left. */
  readonly fill?: Readonly<Record<string, string>>;
}

export interface Running extends Typing, Filling {
  /** Only the commands that contain this text, where something happens between them, or they are for different hosts. */
  readonly only?: string;
  /** Of each command; 0 if it does not say. */
  readonly exitCode?: number;
  /** What differs from run to run in its output, besides times, sizes and ids. A line that is matched as a whole may be missing. */
  readonly varying?: readonly RegExp[];
}

/** The numbers of the commands that were run, by `page:line` of their block. */
const used = new Map<string, Set<number> | "whole">();
const placeOf = ({ page, line }: Block): string => `${page}:${line}`;
/** They are told at the end: one run finds them all. */
const wrongSamples: string[] = [];

/** What the manual leaves to this file of test/manual and was not run, and the samples that were not what was printed. */
export function flawsOf(test: string): readonly string[] {
  const own = DOCUMENTS.flatMap(blocksOf).filter(({ mark }) => mark.kind === "run" && mark.test === test);
  const left = own.flatMap((block) => {
    const done = used.get(placeOf(block));
    if (done === "whole") return [];
    if (done === undefined) return [`${placeOf(block)} was not run`];
    return commandsOf(block).flatMap(({ text }, at) =>
      done.has(at) ? [] : [`${placeOf(block)}: this was not run: ${text}`],
    );
  });
  return [...(own.length === 0 ? [`no block is marked as run by '${test}'`] : []), ...left, ...wrongSamples];
}

export class Page {
  readonly #documents: readonly SourceFile[];
  /** For messages. */
  readonly #path: string;

  /** @param paths such as `docs/guide/install.md` and `docs/reference/systemd-and-containers.md`. A block's name stands in one of them only. */
  constructor(...paths: readonly string[]) {
    this.#documents = paths.map(documentAt);
    this.#path = paths.join(", ");
  }

  /** A shell block, on each of the hosts in turn. @returns what it prints. */
  async run(name: string, hosts: DebianHost | readonly DebianHost[], how: Running = {}): Promise<string> {
    let output = "";
    for (const host of [hosts].flat())
      for (const { text } of this.#take(name, how)) output += await succeed(host, text, how);
    return output;
  }

  /** A command that goes on until it is interrupted, or whose end the test judges. */
  start(name: string, host: DebianHost, how: Running = {}): Terminal {
    const commands = this.#take(name, how).map(({ text }) => text);
    return new Terminal(host, commands.join("\n"), how);
  }

  /** A terminal session: each command on the host that its prompt names, and its output compared. @returns what it prints. */
  async session(name: string, hosts: readonly DebianHost[], how: Running = {}): Promise<string> {
    let all = "";
    for (const { text, host: prompt, sample, at } of this.#take(name, how)) {
      const host = hosts.find((each) => each.name === prompt);
      if (host === undefined) throw new Error(`${this.#path}: no host has the prompt of: ${text}`);
      const output = await succeed(host, text, how);
      all += output;
      this.#judge(name, sample, output, how.varying, (block, lines) =>
        commandsOf(block).flatMap((each, index) => [
          `${each.host}# ${each.text}`,
          ...(index === at ? lines : each.sample),
        ]),
      );
    }
    return all;
  }

  /** An SQL block, in psql as PostgreSQL's user. @returns what it prints. */
  sql(name: string, host: DebianHost, database: string, how: Running = {}): Promise<string> {
    const psql = `psql -X -v ON_ERROR_STOP=1 -d ${quoted(database)} <<<${quoted(this.text(name, how))}`;
    return succeed(host, psql, { user: "postgres", ...how });
  }

  /** A block that is a file, to where its first comment says: `# /etc/x, mode 0640, group postgres`. A script becomes executable. */
  async write(
    name: string,
    hosts: DebianHost | readonly DebianHost[],
    how: Filling & { readonly path?: string } = {},
  ): Promise<void> {
    const text = this.text(name, how);
    const path = (how.path ?? pathOf({ text }))?.replace(/^~/, "/root");
    if (path === undefined) throw new Error(`${this.#path}: '${name}' does not begin with its path`);
    const mode = /^# .*, mode (\d+)/.exec(text)?.[1] ?? (text.startsWith("#!") ? "0755" : "0644");
    const group = /^# .*, group (\w+)/.exec(text)?.[1] ?? "root";
    for (const host of [hosts].flat()) {
      await host.succeed("mkdir", "-p", dirname(path));
      await host.succeed("install", "-m", mode, "-g", group, "/dev/null", path);
      await host.succeed("sh", "-c", 'printf %s "$1" >"$0"', path, text);
    }
  }

  /** A block with some keys of guacamole.toml, added to those that the hosts have. Nothing is restarted. */
  configure(name: string, hosts: DebianHost | readonly DebianHost[], how: Filling = {}): void {
    for (const host of [hosts].flat()) addKeys(host, this.text(name, how));
  }

  /** A block that is the sample of an output. */
  compare(name: string, output: string, varying: readonly RegExp[] = []): void {
    const block = this.#block(name);
    used.set(placeOf(block), "whole");
    this.#judge(name, block.text.trimEnd().split("\n"), output, varying, (_, lines) => lines);
  }

  /** A block that the test uses in a way of its own. It counts as run. */
  text(name: string, { fill }: Filling = {}): string {
    const block = this.#block(name);
    used.set(placeOf(block), "whole");
    return filled([block.text], fill).join("");
  }

  /** What stands between backquotes in the prose or a table: this, or else the only text that begins so. */
  code(beginning: string, { fill }: Filling = {}): string {
    const all = this.#documents.flatMap(inlineCodeOf);
    const found = new Set(all.includes(beginning) ? [beginning] : all.filter((x) => x.startsWith(beginning)));
    if (found.size !== 1) throw new Error(`${this.#path}: ${found.size} commands begin with: ${beginning}`);
    return filled([...found], fill).join("");
  }

  /** Runs a command that `code` finds. @returns what it prints. */
  inline(beginning: string, host: DebianHost, how: Running = {}): Promise<string> {
    return succeed(host, this.code(beginning, how), how);
  }

  #block(name: string, documents = this.#documents): Block {
    const all = documents.flatMap(blocksOf).filter(({ mark }) => mark.kind === "run" && mark.name === name);
    const [found] = all;
    if (found === undefined || all.length > 1)
      throw new Error(`${this.#path}: ${all.length} blocks have <!-- run: ${name} -->`);
    return found;
  }

  #take(name: string, { only = "", fill }: Running): readonly (Command & { readonly at: number })[] {
    const block = this.#block(name);
    const commands = commandsOf(block)
      .map((command, at) => ({ ...command, at }))
      .filter(({ text }) => text.includes(only));
    if (commands.length === 0) throw new Error(`${placeOf(block)} has no command with: ${only}`);
    const done = used.get(placeOf(block)) ?? [];
    if (done !== "whole") used.set(placeOf(block), new Set([...done, ...commands.map(({ at }) => at)]));
    const texts = filled(
      commands.map(({ text }) => text),
      fill,
    );
    return commands.map((command, index) => ({ ...command, text: texts[index] ?? "" }));
  }

  /** With `RECORD=1`, a sample that does not fit is written anew. */
  #judge(
    name: string,
    sample: readonly string[],
    output: string,
    varying: readonly RegExp[] | undefined,
    rewrite: (block: Block, sample: readonly string[]) => readonly string[],
  ): void {
    if (fits(sample, output, varying)) return;
    if (process.env["RECORD"] !== "1") {
      const place = placeOf(this.#block(name));
      wrongSamples.push(
        `${place} shows\n${sample.join("\n")}\nbut this was printed ('make record TESTS=…' writes it there):\n${output}`,
      );
      return;
    }
    const path = this.#block(name).page;
    const file = join(ROOT, path);
    const page = readFileSync(file, "utf8");
    const block = this.#block(name, [{ path, text: page }]);
    const lines = rewrite(block, recorded(sample, output, varying));
    writeFileSync(file, withText(page, block, `${lines.join("\n")}\n`));
  }
}

/** Types a command that is not the page's. @returns what it prints. @throws {Error} if it ends with another exit code. */
export async function succeed(host: DebianHost, command: string, how: Running = {}): Promise<string> {
  const { exitCode, output } = await new Terminal(host, command, how).ended;
  if (process.env["SHOW"] === "1") process.stdout.write(`${host.name}# ${command}\n${output}`);
  if (exitCode !== (how.exitCode ?? 0))
    throw new Error(`${host.name}# ${command}\n${output}ended with ${exitCode}`);
  return output;
}

/** Adds keys to a host's guacamole.toml, or gives them other values. */
export function addKeys(host: DebianHost, toml: string): void {
  const file = join(host.root, CONFIGURATION);
  const keys: Record<string, unknown> = existsSync(file)
    ? { ...Bun.TOML.parse(readFileSync(file, "utf8")) }
    : {};
  for (const [key, value] of Object.entries(Bun.TOML.parse(toml)))
    keys[key] =
      typeof value === "object" && !Array.isArray(value) ? Object.assign(keys[key] ?? {}, value) : value;
  host.write(CONFIGURATION, Bun.TOML.stringify(keys) ?? "");
}

function filled(texts: readonly string[], fill: Filling["fill"] = {}): readonly string[] {
  const placeholders = Object.keys(fill);
  const lacking = placeholders.find((each) => !texts.some((text) => text.includes(each)));
  if (lacking !== undefined) throw new Error(`there is no '${lacking}' to fill in: ${texts.join("\n")}`);
  // All at once: what is filled in is no placeholder.
  const pattern = new RegExp([...placeholders.map(RegExp.escape), "…"].join("|"), "g");
  return texts.map((text) =>
    text.replaceAll(pattern, (found) => {
      const value = fill[found];
      if (value === undefined) throw new Error(`a placeholder is left in: ${text}`);
      return value;
    }),
  );
}
