/** Each kind of job meets a full disk, and a kill after each of its records. `host-jobs.test.ts` does the same to a backup. */
import { beforeAll, describe } from "bun:test";
import { JOBS, type JobKind } from "../../src/supervisor/job-kinds.ts";
import { JOB_CASES } from "../support/postgres/job-cases.ts";
import type { TestServer } from "../support/postgres/postgres-farm.ts";
import { DISK_MEGABYTES, hostFor, testTroubles, useJobHosts } from "./job-hosts.ts";

useJobHosts();

describe.each((Object.keys(JOBS) as JobKind[]).filter((kind) => kind !== "backup"))(
  "the job '%s'",
  (kind) => {
    let host: TestServer;

    beforeAll(async () => {
      host = await hostFor(JOB_CASES[kind], DISK_MEGABYTES);
    });

    testTroubles(kind, () => host);
  },
);
