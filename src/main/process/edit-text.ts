import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SPEC_BYTES_MAX } from "../../api/spec/spec-size.ts";
import { readText } from "../../cli/client/read-text.ts";
import { lendTerminal } from "../../host/this-process.ts";
import { runAtTerminal } from "../../system/program.ts";

/** Lets a person edit a text, in a file that nobody else can read. Null: the editor failed. */
export async function editText(
  text: string,
  env: Readonly<Record<string, string | undefined>>,
): Promise<string | null> {
  const directory = await mkdtemp(join(tmpdir(), "guacamole-"));
  const file = join(directory, "spec.yaml");
  let isKept = false;
  try {
    await writeFile(file, text, { mode: 0o600 });
    const editor = env["VISUAL"] || env["EDITOR"] || "vi";
    // It can be a command with options, as for git.
    const editing = runAtTerminal(["sh", "-c", `${editor} "$1"`, "sh", file]);
    if ((await lendTerminal(editing)) !== 0) return null;
    // The edited text is kept, although the editor used another encoding.
    isKept = true;
    const edited = await readText(file, SPEC_BYTES_MAX);
    isKept = false;
    return edited;
  } finally {
    if (!isKept) await rm(directory, { recursive: true, force: true });
  }
}
