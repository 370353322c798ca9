/**
 * The environment variables that limit the two areas which the Bun runtime maps when it starts: by default
 * 4 GB for the shapes of objects, and 1 GB for compiled code. With `vm.overcommit_memory = 2` the kernel
 * charges both in full against the host's commit limit, and PostgreSQL cannot have that memory.
 *
 * The systemd unit and the images set the same values, so that their first process is small, too.
 */
export const RUNTIME_SIZES_ENV = {
  BUN_JSC_structureHeapSizeInKB: String(128 * 1024),
  BUN_JSC_jitMemoryReservationSize: String(32 * 1024 * 1024),
} as const;
