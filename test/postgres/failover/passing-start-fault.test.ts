/** A start that fails for a reason of its own is not repeated without the module that holds cancel requests back. */
import { expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { compileLibrary } from "../../support/postgres/test-library.ts";

/** The library ends the first server that creates its shared memory, which comes after the libraries, like the port. */
const failingOnce = (markFile: string): string => `
  extern void (*shmem_startup_hook)(void);
  extern int mkdir(const char *, unsigned);
  extern void _exit(int);
  static void fail_once(void) { if (mkdir("${markFile}", 0700) == 0) _exit(1); }
  void _PG_init(void) { shmem_startup_hook = fail_once; }`;

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d has the module after a fault that has passed",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const server = await farm.addPrimary("m1");
      await server.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      const markFile = join(dirname(server.paths.dataDirectory), "failed-once");
      const file = join(dirname(server.paths.dataDirectory), "once.so");
      const parameters = { shared_preload_libraries: compileLibrary(file, failingOnce(markFile)) };
      const settings = { ...server.settings({ parameters }), holdsCancels: true } as const;
      await server.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings });

      // Whether the first request fails depends on whether other parameters are left to try.
      await Promise.allSettled([server.ask({ kind: "start", epoch: epoch(1) })]);
      expect(existsSync(markFile)).toBe(true);
      await server.ask({ kind: "start", epoch: epoch(1) });
      await server.probed("standby");
      expect((await server.look()).cancelHold).toEqual({ isLoaded: true });
    } finally {
      await farm.remove();
    }
  },
);
