import { expect, test } from "bun:test";
import { runProgram } from "../../../src/outside/program.ts";

test("a program that cannot be followed to its end is a failure, not a rejection", async () => {
  const onOutputLine = (): never => {
    throw new Error("unreadable");
  };
  expect(await runProgram({ command: ["/bin/echo", "a line"], onOutputLine })).toMatchObject({
    ok: false,
    error: { message: expect.stringContaining("unreadable"), wasCancelled: false },
  });
});
