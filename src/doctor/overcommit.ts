/** Checks how much memory the kernel still grants under strict overcommit (`vm.overcommit_memory = 2`). */
import { readFileSync } from "node:fs";
import { renderBytes } from "../base/byte-size.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import { unlessGoneOrHidden } from "../system/own-processes.ts";
import { MEMBER_RUNTIME_SIZES_ENV } from "../system/runtime-sizes.ts";

/**
 * A command that does not inherit the runtime's sizes maps 1 GB before it can set them. If that just fits, the
 * runtime aborts at its next step. With this much left, both steps fit.
 */
const ROOM_FOR_COMMAND_BYTES = 1200 * 1024 * 1024;

/** Returns no finding unless the host has strict overcommit. */
export function examineOvercommit(): readonly HostFinding[] {
  const finding = unlessGoneOrHidden(() =>
    readFileSync("/proc/sys/vm/overcommit_memory", "utf8").trim() === "2"
      ? judgeCommitLimit(readFileSync("/proc/meminfo", "utf8"))
      : null,
  );
  return finding === null ? [] : [finding];
}

/** @param meminfo the contents of `/proc/meminfo`. */
export function judgeCommitLimit(meminfo: string): HostFinding {
  const bytesOf = (name: string) => 1024 * Number(new RegExp(`^${name}: +(\\d+)`, "m").exec(meminfo)?.[1]);
  const limitBytes = bytesOf("CommitLimit");
  const leftBytes = Math.max(0, limitBytes - bytesOf("Committed_AS"));
  const subject = "memory";
  const detail = `vm.overcommit_memory is 2, and ${renderBytes(leftBytes)} of the limit of ${renderBytes(limitBytes)} are left`;
  if (leftBytes >= ROOM_FOR_COMMAND_BYTES) return { subject, state: "good", detail, hint: null };
  const sizes = Object.entries(MEMBER_RUNTIME_SIZES_ENV).map(([name, value]) => `${name}=${value}`);
  return {
    subject,
    state: "doubtful",
    detail: `${detail}: queries and WAL archiving can run out of memory`,
    hint: `Raise vm.overcommit_ratio, or add swap. With about 1.1 GB left, guacamole's commands abort unless your shell exports ${sizes.join(" and ")}.`,
  };
}
