/** Searches the backup storage for the data of an earlier cluster, while this host belongs to no cluster. */
import { messageOf } from "../../base/message-of.ts";
import type { StorageLocations } from "../../bootstrap/former-cluster.ts";
import type { StorageFinding } from "../../cluster/backup/storage-finding.ts";
import type { PostgresConfig } from "../../config/config.ts";
import { majorOfData } from "../../postgres/data-directory.ts";
import { findFormerData } from "../../supervisor/backup/former-data.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import { connectSupervisor } from "../../supervisor/socket/client.ts";
import { howToStartSupervisor } from "../local-postgres.ts";
import type { MemberProcessOptions } from "../member-options.ts";

/** How long the result of a probe is reused. Each probe may be a request to an object store. */
const PROBE_INTERVAL_MS = 5_000;

/** Probes the storage in the background, one probe at a time, because the storage may hang. */
export class BackupStorageProbe {
  readonly #options: MemberProcessOptions;
  #lastResult: {
    readonly key: string;
    readonly findings: readonly StorageFinding[];
    readonly atMs: number;
  } | null = null;
  #isProbing = false;

  constructor(options: MemberProcessOptions) {
    this.#options = options;
  }

  /**
   * Returns the findings of the last probe of these locations, and starts a new probe if one is due. Null if
   * no probe of them has finished yet.
   */
  findingsIn(locations: StorageLocations): readonly StorageFinding[] | null {
    const { config, clock } = this.#options;
    if (config.postgres === null || locations.directories.length + locations.stanzas.length === 0) return [];
    const key = JSON.stringify(locations);
    const last = this.#lastResult?.key === key ? this.#lastResult : null;
    if (!this.#isProbing && (last === null || clock.nowMs() - last.atMs >= PROBE_INTERVAL_MS)) {
      this.#isProbing = true;
      const { isGuess, ...searched } = locations;
      void this.#probe(config.postgres, searched)
        .then((findings) => findings.filter((each) => isGuess !== true || "has" in each))
        .catch((error: unknown) => [{ place: "the storage", problem: messageOf(error) }])
        .then((findings) => {
          [this.#lastResult, this.#isProbing] = [{ key, findings, atMs: clock.nowMs() }, false];
        });
    }
    return last?.findings ?? null;
  }

  async #probe(postgres: PostgresConfig, locations: StorageLocations): Promise<readonly StorageFinding[]> {
    const { config, clock } = this.#options;
    // If this host has PostgreSQL data, the storage may rightly hold the backups of that server, which is to
    // be adopted. No new data is created anyway while a host has some.
    if (majorOfData(postgres.dataDir) !== null) return [];
    // Where the member starts its own supervisor, it searches the storage itself. A supervisor that was
    // started for this purpose would outlive the member, with the state of a disk that may only be mounted
    // later.
    if (howToStartSupervisor(this.#options, postgres) !== null)
      return findFormerData(locations, postgres.dataDir);
    // In a pod, only the supervisor's container has the storage and the backup tool.
    const supervisor = await connectSupervisor({ socketPath: config.supervisorSocket, clock });
    if (!supervisor.ok) throw new Error(supervisor.error);
    try {
      return (await ask(supervisor.value, { kind: "find-former-data", ...locations })).findings;
    } finally {
      supervisor.value.close();
    }
  }
}
