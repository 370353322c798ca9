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

/** The sizes for the supervisor and `guacamole wal`. 64 MB is the runtime's minimum, and holds 200,000 shapes. */
export const RUNTIME_SIZES_ENV = {
  BUN_JSC_structureHeapSizeInKB: String(64 * 1024),
  BUN_JSC_jitMemoryReservationSize: String(16 * 1024 * 1024),
} as const;

/** A member and a command have room for 800,000 shapes, because they parse whole specs. */
export const MEMBER_RUNTIME_SIZES_ENV = {
  ...RUNTIME_SIZES_ENV,
  BUN_JSC_structureHeapSizeInKB: String(128 * 1024),
} as const;

const SHAPES_KB = Number(process.env["BUN_JSC_structureHeapSizeInKB"] ?? 4 * 1024 * 1024);

/** The most keys that this process may parse at once. The runtime needs 48 MB itself, and 1 KB holds ten shapes. */
export const KEYS_MAX = Math.max(0, SHAPES_KB - 48 * 1024) * 6;
