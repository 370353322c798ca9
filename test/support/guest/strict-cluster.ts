/**
 * Three members in a guest with 2 GB and no swap. m1 has the guest's commit limit to itself, as on a host of its own with
 * `vm.overcommit_memory = 2`: m2 and m3 start before that setting, and the limit grows by what they are charged by then.
 */
import { mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { ClusterStory } from "../cluster-story.ts";
import { fetchPostgres } from "../postgres/fetch-postgres.ts";
import { remember, removed } from "../runner/left-behind.ts";
import { ROOT } from "../source-tree.ts";
import { testedBinary } from "../tested-binary.ts";
import { Guest } from "./guest.ts";
import { GUEST_BASE } from "./guest-root.ts";

/** Of the guest's clock, for one script. Only what hangs takes so long. */
const SECONDS_MAX = 400;
/** Of this machine. Some three times what it takes. */
const PROCESSOR_SECONDS = 10 * 60;

/** conda-forge's PostgreSQL brings its libraries, but finds its time zones only at the path of its installation. */
const RECIPE = `
cp -a "$BASE/root" root
cp -r "$INSIDE" root/guest
install -m 755 "$PROGRAM" root/usr/local/bin/guacamole
cp -a "$POSTGRES" root/opt/postgres
prefix=$("$POSTGRES/bin/pg_config" --configure | sed "s/.*'--prefix=\\([^']*\\).*/\\1/")
mkdir -p "root$(dirname "$prefix")"
ln -s /opt/postgres "root$prefix"
chmod 755 root/root
chroot root useradd --system postgres
mke2fs -q -t ext4 -E lazy_itable_init=0,lazy_journal_init=0 -d root disk 8G
rm -r root
`;

export class StrictCluster extends ClusterStory {
  readonly #directory = mkdtempSync(join(tmpdir(), "guacamole-strict-"));
  #guest: Guest | null = null;

  constructor() {
    super();
    remember(this);
  }

  boot(): void {
    const POSTGRES = realpathSync(dirname(fetchPostgres("18", join(ROOT, ".tools"))));
    const paths = {
      BASE: GUEST_BASE,
      INSIDE: join(import.meta.dir, "inside"),
      PROGRAM: testedBinary(),
      POSTGRES,
    };
    const done = Bun.spawnSync(["sh", "-euc", RECIPE], {
      cwd: this.#directory,
      env: { ...process.env, ...paths },
    });
    if (!done.success) throw new Error(`making the guest's disk: ${done.stderr.toString().slice(-2000)}`);
    this.#guest = new Guest(this.#directory, join(this.#directory, "disk"), PROCESSOR_SECONDS, "2G");
  }

  /** As root, with the functions of `inside/members.sh`. @throws {Error} if it fails. */
  async run(script: string): Promise<string> {
    if (this.#guest === null) throw new Error("the guest was not booted");
    const { exitCode, output } = await this.#guest.shell(`. /guest/members.sh\n${script}`, SECONDS_MAX);
    if (process.env["SHOW"] === "1") process.stdout.write(`${script}\n${output}\n`);
    if (exitCode !== 0) throw new Error(`${script}\nended with ${exitCode}: ${output}`);
    return output.trim();
  }

  async seenByAny(): Promise<ClusterDocument | null> {
    if (this.#guest?.isRunning !== true) return null;
    const { exitCode, output } = await this.#guest.shell(
      ". /guest/members.sh; g 3 status -o json",
      SECONDS_MAX,
    );
    return exitCode === 0 ? JSON.parse(output) : null;
  }

  protected async printLogs(part: string): Promise<void> {
    if (this.#guest?.isRunning !== true) return;
    const logs =
      "grep Commit /proc/meminfo; tail -n 25 /srv/m?/log /srv/m?/data.guacamole/*.log | cut -c -400";
    const { output } = await this.#guest.shell(logs, SECONDS_MAX);
    process.stdout.write(`\n'${part}' failed:\n${output}\n`);
  }

  protected async removeCluster(): Promise<void> {
    await this.#guest?.stop();
    rmSync(this.#directory, { recursive: true, force: true });
    removed(this);
  }
}
