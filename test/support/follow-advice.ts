/** Does what a message advises, as somebody does who copies it into a shell. */
import { expect } from "bun:test";
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import { socketOf } from "./cluster-life.ts";
import { runBinary, testedBinary } from "./tested-binary.ts";

/**
 * Runs the first command that `text` quotes, which must succeed.
 *
 * @param more options that a script needs.
 */
export async function followAdvice(member: LocalMember, text: string, more = ""): Promise<void> {
  const words = /'guacamole ([^']+)'/.exec(text)?.[1];
  if (words === undefined) throw new Error(`there is no command in: ${text}`);
  const line = `"$0" ${words} ${more} --socket "$1"`;
  const { exitCode, stderr } = await runBinary("/bin/sh", "-c", line, testedBinary(), socketOf(member));
  expect({ words, exitCode, stderr }).toMatchObject({ words, exitCode: 0 });
}
