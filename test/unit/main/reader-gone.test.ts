import { expect, test } from "bun:test";
import { join } from "node:path";

const SCRIPT = `
import { stdoutClosedSignal } from ${JSON.stringify(join(import.meta.dir, "../../../src/main/process/reader-gone.ts"))};
const gone = stdoutClosedSignal();
gone.addEventListener("abort", () => {
  process.stderr.write("gone");
  process.exit(0);
});
console.log("first line");
// Nothing more is ever printed: only the look at the pipe can end this.
setInterval(() => {}, 1_000_000);
`;

test("what prints until it is stopped learns that its reader went away, without a further line", async () => {
  const shell = `"$0" -e "$1" | head -n 1`;
  const child = Bun.spawn(["bash", "-c", shell, process.execPath, SCRIPT], {
    stdout: "pipe",
    stderr: "pipe",
  });
  expect(await child.stdout.text()).toBe("first line\n");
  expect(await child.stderr.text()).toBe("gone");
});
