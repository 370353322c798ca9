/** Which recordings a test file uses. Their names are literals, so its text shows them. */

import type { SourceFile } from "../source-tree.ts";

export const OUTPUTS = "test/wording/outputs";

export function namesUsedIn({ text }: SourceFile): readonly string[] {
  return [...text.matchAll(/\bwording(?:Like)?\(\s*"([a-z0-9-]+)"/g)].map(([, name = ""]) => name);
}

export function outputsUsedIn({ text }: SourceFile): readonly string[] {
  return [...text.matchAll(/\brecorded\(\s*"([a-z0-9-]+)"/g)].map(([, name = ""]) => name);
}

/** A file that is no unit test has no outputs, and gets its own path back. */
export function outputsPathOf(test: string): string {
  return test.replace(/^test\/unit\/(.*)\.test\.ts$/, `${OUTPUTS}/$1.txt`);
}
