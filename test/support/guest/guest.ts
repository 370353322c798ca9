/**
 * A Linux guest under QEMU's software emulation, without a network card: a kubelet changes its kernel, and nothing on this machine.
 *
 * While it works, its clock counts its instructions, one a nanosecond. So what runs there sees one slow core, and its timeouts hold however
 * busy this machine is. Tests wait inside of it, by that clock.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Ran } from "../kubernetes/control-plane.ts";
import { GUEST_BASE } from "./guest-root.ts";

const KERNEL_OPTIONS = [
  ...["root=/dev/vda", "rw", "init=/guest/init.sh", "console=ttyS0", "quiet", "panic=-1", "tsc=reliable"],
  // QEMU translates a program anew for each address at which it is loaded.
  "norandmaps",
  ...["mitigations=off", "init_on_alloc=0", "audit=0", "apparmor=0", "cryptomgr.notests"],
];
/** Without five levels of page tables, and without copying by `rep movsb`: both are slow to emulate. */
const PROCESSOR = "max,la57=off,erms=off";

export class Guest {
  readonly #qemu: Bun.Subprocess<"pipe", "pipe", "pipe">;
  readonly #console: string;
  readonly #waiting = new Map<string, (ran: Ran) => void>();
  /** Says why, when it has ended. */
  readonly #ended: Promise<string>;
  #sent = 0;

  /** Boots it. @param processorSeconds of this machine, after which the kernel ends it. */
  constructor(directory: string, disk: string, processorSeconds: number, memory = "6G") {
    this.#console = join(directory, "console.log");
    this.#qemu = Bun.spawn(
      [
        ...["prlimit", `--cpu=${processorSeconds}`, "qemu-system-x86_64", "-nodefaults", "-no-reboot"],
        ...["-accel", "tcg", "-cpu", PROCESSOR, "-icount", "shift=0", "-rtc", "clock=vm", "-m", memory],
        ...["-nic", "none", "-display", "none", "-serial", `file:${this.#console}`],
        ...["-kernel", join(GUEST_BASE, "kernel"), "-initrd", join(GUEST_BASE, "initrd")],
        ...["-append", KERNEL_OPTIONS.join(" "), "-drive", `file=${disk},format=raw,if=virtio,cache=unsafe`],
        ...["-chardev", "stdio,id=commands,signal=off", "-device", "virtio-serial"],
        ...["-device", "virtserialport,chardev=commands"],
      ],
      { stdio: ["pipe", "pipe", "pipe"] },
    );
    this.#ended = this.#listen(processorSeconds);
  }

  /** Runs a script of bash as root, beside any others, for at most so many seconds of the guest's clock. @throws {Error} if the guest ends. */
  async shell(script: string, seconds: number): Promise<Ran> {
    const id = String(++this.#sent);
    const answer = new Promise<Ran>((resolve) => this.#waiting.set(id, resolve));
    if (this.isRunning) {
      this.#qemu.stdin.write(`${id} ${seconds} ${Buffer.from(script).toString("base64")}\n`);
      await this.#qemu.stdin.flush();
    }
    const first = await Promise.race([answer, this.#ended]);
    if (typeof first === "string") throw new Error(first);
    return first;
  }

  get isRunning(): boolean {
    return this.#qemu.exitCode === null && this.#qemu.signalCode === null;
  }

  async stop(): Promise<void> {
    this.#qemu.kill("SIGKILL");
    await this.#ended;
  }

  /** `inside/init.sh` answers each script with one line. */
  async #listen(processorSeconds: number): Promise<string> {
    const complaints = new Response(this.#qemu.stderr).text();
    let rest = "";
    for await (const chunk of this.#qemu.stdout) {
      const lines = (rest + Buffer.from(chunk).toString()).split("\n");
      rest = lines.pop() ?? "";
      for (const [id = "", code, output = ""] of lines.map((line) => line.split(" "))) {
        this.#waiting.get(id)?.({ exitCode: Number(code), output: Buffer.from(output, "base64").toString() });
        this.#waiting.delete(id);
      }
    }
    await this.#qemu.exited;
    const used = Math.round(Number(this.#qemu.resourceUsage()?.cpuTime.total ?? 0) / 1_000_000);
    const printed = (await Bun.file(this.#console).exists()) ? readFileSync(this.#console, "utf8") : "";
    return `the guest has ended after ${used} of its ${processorSeconds} processor seconds: ${await complaints}${printed.slice(-2_000)}`;
  }
}
