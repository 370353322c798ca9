/** Compiles small libraries for PostgreSQL. They borrow the magic block of guacamole's module, so they need no headers. */
import { ROOT } from "../source-tree.ts";

/** @param source C code that defines `_PG_init`. @returns `file`. */
export function compileLibrary(file: string, source: string): string {
  const stdin = Buffer.from(
    `#define _PG_init unused_init\n#include "hold-cancel.c"\n#undef _PG_init\n${source}`,
  );
  const flags = ["-shared", "-fPIC", "-DNEWEST_TESTED_MAJOR=99", `-I${ROOT}/src/postgres/failover`];
  const { success, stderr } = Bun.spawnSync(["cc", ...flags, "-o", file, "-xc", "-"], { stdin });
  if (!success) throw new Error(stderr.toString());
  return file;
}
