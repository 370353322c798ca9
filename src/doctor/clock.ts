import type { HostFinding } from "../cli/members/host-finding.ts";
import { isClockKept } from "../supervisor/process/libc.ts";

/**
 * Checks whether a time service synchronizes the wall clock. Failovers use monotonic time, but certificates,
 * expiry times and the history depend on the wall clock.
 */
export function examineClock(isSynchronized: boolean | null = isClockKept()): HostFinding {
  const subject = "clock";
  if (isSynchronized === true)
    return { subject, state: "good", detail: "synchronized by a time service", hint: null };
  return {
    subject,
    state: "doubtful",
    detail:
      isSynchronized === null ? "the kernel does not report whether it is synchronized" : "not synchronized",
    hint: "Certificates, expiry times and the history depend on the clock (failovers do not): install chrony or systemd-timesyncd.",
  };
}
