import { dlopen, FFIType } from "bun:ffi";
import { afterAll, beforeAll, expect, test } from "bun:test";
import type { Log } from "../../../src/base/log.ts";
import { OrphanReaper } from "../../../src/supervisor/process/orphans.ts";
import { zombiesOf } from "../../../src/supervisor/process/process-table.ts";
import { untilTrue } from "../../support/until.ts";

/** Makes orphans below this process its children, as those of a container are the first process's. */
const PR_SET_CHILD_SUBREAPER = 36;
const libc = dlopen("libc.so.6", { prctl: { args: [FFIType.i32, FFIType.u64], returns: FFIType.i32 } });
const silent: Log = { error: () => {}, warn: () => {}, info: () => {}, debug: () => {} };

beforeAll(() => void libc.symbols.prctl(PR_SET_CHILD_SUBREAPER, 1n));
afterAll(() => void libc.symbols.prctl(PR_SET_CHILD_SUBREAPER, 0n));

async function orphan(): Promise<number> {
  const parent = Bun.spawn(["sh", "-c", "sleep 600 >/dev/null 2>&1 & echo $!"]);
  const pid = Number((await new Response(parent.stdout).text()).trim());
  await parent.exited;
  // It ends only now, because the shell would have reaped it.
  process.kill(pid, "SIGKILL");
  await untilTrue(`${pid} is a zombie`, () => zombiesOf(process.pid).includes(pid));
  return pid;
}

test("an orphan that is dead at two looks is reaped, once", async () => {
  const undertaker = new OrphanReaper(process.pid, silent);
  const pid = await orphan();
  expect(undertaker.reap()).not.toContain(pid);
  expect(zombiesOf(process.pid)).toContain(pid);
  expect(undertaker.reap()).toContain(pid);
  expect(zombiesOf(process.pid)).not.toContain(pid);
  expect(undertaker.reap()).toEqual([]);
});

test("children of Bun are left to Bun, so that their exit codes are not lost", async () => {
  const undertaker = new OrphanReaper(process.pid, silent);
  const child = Bun.spawn(["sh", "-c", "exit 7"]);
  undertaker.reap();
  expect(await child.exited).toBe(7);
  expect(undertaker.reap()).not.toContain(child.pid);
});

test("so are those of a thread that stands still", async () => {
  const source = `self.onmessage = async ({ data }) => {
    const child = Bun.spawn(["sh", "-c", "sleep 0.1; exit 7"]);
    postMessage(child.pid);
    Atomics.wait(data, 0, 0);
    postMessage(await child.exited.catch(String));
  };`;
  const worker = new Worker(URL.createObjectURL(new Blob([source])));
  const told: number[] = [];
  worker.onmessage = ({ data }: MessageEvent<number>) => void told.push(data);
  const gate = new Int32Array(new SharedArrayBuffer(4));
  worker.postMessage(gate);
  try {
    await untilTrue("its child is dead", () => zombiesOf(process.pid).includes(told[0] ?? 0));
    const undertaker = new OrphanReaper(process.pid, silent);
    undertaker.reap();
    undertaker.reap();
  } finally {
    Atomics.store(gate, 0, 1);
    Atomics.notify(gate, 0);
  }
  await untilTrue("the thread has gone on", () => told.length === 2);
  worker.terminate();
  expect(told[1]).toBe(7);
});
