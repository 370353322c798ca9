/**
 * The fenced blocks of a page, and what the comment on the line before each says of it:
 *
 *     <!-- run: form -->                    test/manual/PAGE.test.ts runs it (or compares it, if it is a sample output), as 'form'
 *     <!-- run by pgbackrest: archive -->   test/manual/pgbackrest.test.ts does; with a folder, as packages/kubernetes, a test elsewhere
 *     <!-- not run: a diagram -->           nobody does, for this reason
 */
import { basename } from "node:path";
import type { SourceFile } from "../../support/source-tree.ts";

export type Mark =
  | { readonly kind: "run"; readonly name: string; readonly test: string }
  | { readonly kind: "not run"; readonly why: string }
  | { readonly kind: "none" };

export interface Block {
  readonly page: string;
  /** Of its opening fence, from 1. */
  readonly line: number;
  readonly indent: string;
  readonly language: string;
  /** Without the indentation of a list. */
  readonly text: string;
  readonly mark: Mark;
}

/** A command of a terminal session, or of a shell block, which has neither prompts nor output. */
export interface Command {
  readonly text: string;
  /** As its prompt names it. */
  readonly host: string | null;
  /** The lines that the page shows after it. */
  readonly sample: readonly string[];
}

export const PROMPT = /^([a-z][\w-]*)# /;

export function blocksOf({ path, text }: SourceFile): readonly Block[] {
  return [...text.matchAll(/^(?: *<!-- ([^\n]*) -->\n)?( *)```(\w*)\n(.*?)^ *```$/gms)].map((found) => {
    const [, comment, indent = "", language = "", block = ""] = found;
    return {
      page: path,
      line: text.slice(0, found.index).split("\n").length + (comment === undefined ? 0 : 1),
      indent,
      language,
      text: block.replaceAll(new RegExp(`^${indent}`, "gm"), ""),
      mark: markOf(comment ?? "", basename(path, ".md").toLowerCase()),
    };
  });
}

function markOf(comment: string, pagesTest: string): Mark {
  const [, why] = /^not run: (\S.*)$/.exec(comment) ?? [];
  if (why !== undefined) return { kind: "not run", why };
  const [, test = pagesTest, name] = /^run(?: by ([a-z0-9/-]+))?: ([a-z0-9-]+)$/.exec(comment) ?? [];
  return name === undefined ? { kind: "none" } : { kind: "run", name, test };
}

/** What stands between backquotes in the prose and the tables. */
export function inlineCodeOf({ text }: SourceFile): readonly string[] {
  return [...text.replaceAll(/^ *```.*?^ *```$/gms, "").matchAll(/`([^`]+)`/g)].map(([, code = ""]) =>
    code.replaceAll(/\n\s*/g, " ").replaceAll("\\|", "|"),
  );
}

export function commandsOf({ text }: Pick<Block, "text">): readonly Command[] {
  const lines = text.trimEnd().split("\n");
  const isSession = PROMPT.test(text);
  const commands: { text: string; host: string | null; sample: string[] }[] = [];
  for (let line = lines.shift(); line !== undefined; line = lines.shift()) {
    const [prompt = "", host = null] = PROMPT.exec(line) ?? [];
    if (isSession && host === null) commands.at(-1)?.sample.push(line);
    else if (!/^\s*(?:#|$)/.test(line)) {
      let command = line.slice(prompt.length);
      while (lines.length > 0 && !isWhole(command)) command += `\n${lines.shift()}`;
      commands.push({ text: command, host, sample: [] });
    }
  }
  return commands;
}

/** Whether a shell would run it, rather than ask for another line. */
function isWhole(command: string): boolean {
  if (command.endsWith("\\")) return false;
  // Of a here-document without its end it only warns.
  return Bun.spawnSync(["bash", "-n"], { stdin: Buffer.from(`${command}\n`) }).stderr.length === 0;
}

/** The path in the comment that a file begins with, after `#!` if it has that. */
export function pathOf({ text }: Pick<Block, "text">): string | null {
  return /^(?:#!.*\n)?# (~?\/[^\s,]+)/.exec(text)?.[1] ?? null;
}

/** The page with another text in one block. */
export function withText(page: string, { line, indent, text }: Block, replacement: string): string {
  const lines = page.split("\n");
  const added = replacement.split("\n").slice(0, -1);
  lines.splice(line, text.split("\n").length - 1, ...added.map((each) => each && `${indent}${each}`));
  return lines.join("\n");
}
