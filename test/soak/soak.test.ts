/** The scripts in `scripts/` pass: each action once, and what the soak has found. */

import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { PGBACKREST } from "../support/backup/backup-tools.ts";
import { whyNoPgBouncer } from "../support/pooler/pgbouncer.ts";
import { shareOf } from "../support/share.ts";
import { failureOf } from "./failure-of.ts";
import { whyNoSoak } from "./world.ts";

const refusal = whyNoSoak();
const SCRIPTS = join(import.meta.dir, "scripts");

describe.skipIf(refusal !== null)(`the soak${refusal === null ? "" : ` (${refusal})`}`, () => {
  for (const name of shareOf(readdirSync(SCRIPTS).toSorted())) {
    const script = readFileSync(join(SCRIPTS, name), "utf8");
    const lack =
      (script.includes("archive=pgbackrest") ? PGBACKREST.refusal : null) ??
      (script.includes("pooler=yes") ? whyNoPgBouncer() : null);
    test.skipIf(lack !== null)(`finds nothing in ${name}${lack === null ? "" : ` (${lack})`}`, async () => {
      expect(await failureOf(script)).toBeNull();
    });
  }
});
