import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SPEC_BYTES_MAX } from "../../api/spec/spec-size.ts";
import { readText } from "../../cli/client/read-text.ts";
import { lendTerminal } from "../../host/this-process.ts";
import { runAtTerminal } from "../../system/program.ts";

/**
 * Lets the user edit a text in their editor, in a temporary file that nobody else can read. Returns the
 * edited text, or null if the editor failed.
 */
export async function editText(
  text: string,
  env: Readonly<Record<string, string | undefined>>,
): Promise<string | null> {
  const directory = await mkdtemp(join(tmpdir(), "guacamole-"));
  const file = join(directory, "spec.yaml");
  let shouldKeepFile = false;
  try {
    await writeFile(file, text, { mode: 0o600 });
    const editor = env["VISUAL"] || env["EDITOR"] || "vi";
    // The editor runs through a shell, because the variable may hold a command with options, as it may for
    // git.
    const editing = runAtTerminal(["sh", "-c", `${editor} "$1"`, "sh", file]);
    if ((await lendTerminal(editing)) !== 0) return null;
    // If the file cannot be read, for example because the editor used another encoding, it is not deleted, so
    // that the user's edits are not lost.
    shouldKeepFile = true;
    const edited = await readText(file, SPEC_BYTES_MAX);
    shouldKeepFile = false;
    return edited;
  } finally {
    if (!shouldKeepFile) await rm(directory, { recursive: true, force: true });
  }
}
