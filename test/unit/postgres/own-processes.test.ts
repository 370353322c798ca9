/** Real processes that are called `postgres`, in real directories. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { copyFileSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  allPostgresIn,
  type DirectoryId,
  directoryId,
  killGroup,
  type OwnProcess,
  postgresIn,
  processWorkingIn,
  readProcess,
  signalOwnProcess,
  signalProcess,
  startedProcessOf,
} from "../../../src/system/own-processes.ts";
import { untilTrue } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

let root = "";
let data = "";
const children: Bun.Subprocess[] = [];

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "gcm-own-"));
  data = join(root, "data");
  mkdirSync(data);
  for (const name of ["postgres", "less"])
    copyFileSync(Bun.which("sleep") ?? "there is no sleep", join(root, name));
});

afterEach(async () => {
  for (const child of children.splice(0)) {
    child.kill("SIGKILL");
    await child.exited;
  }
  rmSync(root, { recursive: true, force: true });
});

/** Resolves once the kernel calls the process by its program's name, which is a moment after it was started. */
async function work(directory: string, program = "postgres"): Promise<Bun.Subprocess> {
  const child = Bun.spawn([join(root, program), "60"], { cwd: directory });
  children.push(child);
  await untilTrue(`${program} runs`, () => readProcess(child.pid, "comm")?.trim() === program);
  return child;
}

function idOf(path: string): DirectoryId {
  const id = directoryId(path);
  if (id === null) throw new Error(`there is no ${path}`);
  return id;
}

function ownOf(directory: string, { pid }: Bun.Subprocess): OwnProcess {
  const own = processWorkingIn(idOf(directory), pid);
  if (own === null) throw new Error(`${pid} does not work in ${directory}`);
  return own;
}

const pidsIn = (path: string) => allPostgresIn(idOf(path)).map(({ pid }) => pid);

test("every 'postgres' that works in the directory is found, and nothing else", async () => {
  mkdirSync(join(root, "other"));
  mkdirSync(join(data, "base"));
  const ours = [(await work(data)).pid, (await work(data)).pid];
  const others = [await work(data, "less"), await work(join(root, "other")), await work(join(data, "base"))];
  expect(pidsIn(data).toSorted()).toEqual(ours.toSorted());
  for (const { pid } of others) expect(postgresIn(idOf(data), pid)).toBeNull();
});

test("a directory is recognised behind a link and after a move, and another one at its old path is not", async () => {
  symlinkSync(data, join(root, "link"));
  const { pid } = await work(join(root, "link"));
  expect(pidsIn(data)).toEqual([pid]);
  expect(pidsIn(join(root, "link"))).toEqual([pid]);
  renameSync(data, join(root, "moved"));
  mkdirSync(data);
  expect(pidsIn(data)).toEqual([]);
  expect(pidsIn(join(root, "moved"))).toEqual([pid]);
});

test("a directory that was deleted has no processes", () => {
  expect(directoryId(join(root, "none"))).toBeNull();
});

test("a process of guacamole's own gets the signal", async () => {
  const child = await work(data);
  signalOwnProcess(ownOf(data, child), "SIGTERM");
  await child.exited;
  expect(child.signalCode).toBe("SIGTERM");
});

test("another process with a reused id gets no signal", async () => {
  const child = await work(data);
  const own = ownOf(data, child);
  const before = { ...own, startTicks: own.startTicks - 1 };
  signalOwnProcess(before, "SIGKILL");
  signalProcess(before, "SIGKILL");
  killGroup(before);
  // Told last, it is ended by the first signal that reaches it.
  child.kill("SIGTERM");
  await child.exited;
  expect(child.signalCode).toBe("SIGTERM");
});

test("a signal to a process that works in another directory fails an assertion, and is not sent", async () => {
  // Not a child of this process: such a one may be on its way to the directory.
  const script = `cd '${root}'; ./postgres 60 >/dev/null 2>&1 & echo $!`;
  const shell = Bun.spawn(["sh", "-c", script], { stdout: "pipe" });
  const pid = Number(await shell.stdout.text());
  await shell.exited;
  const stranger = processWorkingIn(idOf(root), pid);
  if (stranger === null) throw new Error(`${pid} has ended`);
  try {
    expect(() => signalOwnProcess({ ...stranger, directory: idOf(data) }, "SIGKILL")).toThrow(
      wording("assert-broken-promise", wording("only-process-that-works")),
    );
    expect(processWorkingIn(idOf(root), pid)).toEqual(stranger);
  } finally {
    signalOwnProcess(stranger, "SIGKILL");
  }
});

test("a program is ended together with all its children, even after it has ended itself", async () => {
  const script = `./postgres 60 >/dev/null 2>&1 & echo $!; [ "$1" = stays ] && wait`;
  for (const how of ["stays", "goes"]) {
    const shell = Bun.spawn(["sh", "-c", script, "sh", how], { cwd: root, stdout: "pipe", detached: true });
    children.push(shell);
    const leader = startedProcessOf(shell.pid);
    if (leader === null) throw new Error("it ended at once");
    const { value } = await shell.stdout.getReader().read();
    const pid = Number(Buffer.from(value ?? []).toString());
    if (how === "goes") await shell.exited;
    await untilTrue("it is found", () => postgresIn(idOf(root), pid) !== null);
    killGroup(leader);
    await shell.exited;
    await untilTrue("it is gone", () => postgresIn(idOf(root), pid) === null);
  }
});
