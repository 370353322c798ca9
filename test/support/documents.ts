/** The README and the pages of the manual, and what stands in them to be copied. */
import { listFiles, readSource, type SourceFile } from "./source-tree.ts";

/** README.md, the guide and the reference. */
export const DOCUMENTS: readonly SourceFile[] = listFiles()
  .filter(({ path }) => path === "README.md" || /^docs\/.*\.md$/.test(path))
  .map(readSource);

/** @throws {Error} if there is no such document. */
export function documentAt(path: string): SourceFile {
  const found = DOCUMENTS.find((document) => document.path === path);
  if (found === undefined) throw new Error(`there is no ${path}`);
  return found;
}

/** The fenced blocks of a language (empty: of none), in their order, without the indentation of a list. */
export function blocksIn({ text }: SourceFile, language: string): readonly string[] {
  return [...text.matchAll(/^( *)```(\w*)\n(.*?)^ *```$/gms)]
    .filter(([, , found]) => found === language)
    .map(([, indent = "", , block = ""]) => block.replaceAll(new RegExp(`^${indent}`, "gm"), ""));
}
