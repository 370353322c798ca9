/**
 * The environment variables that limit the two areas which the Bun runtime maps when it starts: by default
 * 4 GB for the shapes of objects, and 1 GB for compiled code. With `vm.overcommit_memory = 2` the kernel
 * charges both in full against the host's commit limit, and PostgreSQL cannot have that memory.
 *
 * Without room for compiled code, the runtime interprets the rest. Without room for shapes it aborts. Each
 * distinct key of a small object takes a shape, and the size of that area must be a power of two.
 *
 * The systemd units and the images set the same values, so that their first process is small, too.
 */

/** The sizes for all processes but the member. 64 MB is the runtime's minimum, and holds 200,000 shapes. */
export const RUNTIME_SIZES_ENV = {
  BUN_JSC_structureHeapSizeInKB: String(64 * 1024),
  BUN_JSC_jitMemoryReservationSize: String(16 * 1024 * 1024),
} as const;

/** A member has room for 800,000 shapes, because one request may have 200,000 keys besides the spec's. */
export const MEMBER_RUNTIME_SIZES_ENV = {
  ...RUNTIME_SIZES_ENV,
  BUN_JSC_structureHeapSizeInKB: String(128 * 1024),
} as const;
