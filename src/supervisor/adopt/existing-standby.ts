/** Adopts an existing standby, after verifying that its WAL is a prefix of the primary's. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { assert } from "../../base/assert.ts";
import type { ClusterId } from "../../base/ids.ts";
import {
  CLONE_INSTEAD_REMEDY,
  DATA_UNCHANGED_PHRASE,
  type EpochToFollow,
  whyDataCannotFollowPrimary,
} from "../../cluster/adopt/existing-data.ts";
import { REWIND_DATABASES } from "../../cluster/hba/hba-own.ts";
import { renameDurably } from "../../disk/durable-file.ts";
import { installStagedConfigFiles, stageAdoptedConfigFiles } from "../../postgres/adopt/base-file.ts";
import {
  askPrimaryForWalAndConfig,
  type PrimaryAnswer,
  readStandbyWal,
} from "../../postgres/adopt/existing-standby.ts";
import { markDataDirectory } from "../../postgres/data-directory.ts";
import type { SupervisorComponents } from "../components.ts";
import {
  disableFormerStartMethods,
  recordFormerStartMethods,
} from "../former-service/disable-start-methods.ts";
import { refusePledged, withWalEpoch } from "../safety/fencing-state.ts";
import { RequestRefused, refuseIf, unavailable } from "../socket/refused.ts";
import { findOtherHaManager } from "./other-manager.ts";

/** The timeout for the standby's shutdown, whose restartpoint may take long. */
const STOP_MS_MAX = 60_000;

/**
 * Makes an existing standby the cluster's, without a clone. Its server is stopped only after the primary has
 * accepted this host's login and has shown that it has the standby's WAL (E1 and E2 in
 * `roadmap/0018-existing-servers.md`).
 *
 * If the function is interrupted, the data either has no marker file and is checked again, or already belongs
 * to the cluster.
 *
 * @param configFile the running server's `config_file`, if it is known.
 * @throws {RequestRefused} with the reason. Data that cannot be adopted stays as it is.
 */
export async function adoptStandby(
  parts: SupervisorComponents,
  clusterId: ClusterId,
  standby: EpochToFollow,
  configFile: string | undefined,
): Promise<void> {
  const { paths, data, postmaster, fencing, configuration, task, log } = parts;
  const { dataDirectory } = paths;
  refuseIf(refusePledged(fencing.current, standby.epoch));
  configuration.requireCertificates();
  const manager = findOtherHaManager(dataDirectory);
  if (manager !== null)
    throw new RequestRefused(
      "foreign",
      `${manager} still manages the PostgreSQL in ${dataDirectory}: stop and disable it`,
    );
  await task.run(standby.epoch, async ({ signal }) => {
    const { files } = await requireSameHistory(parts, standby, signal);
    await recordFormerStartMethods(paths, configFile);
    if (signal.aborted) throw new RequestRefused("pledged", "it was cancelled");
    if (!(await postmaster.stopForeignServer(STOP_MS_MAX)))
      throw new RequestRefused("running", "the standby that runs there does not shut down");
    // The history is checked again, because the standby may have received more WAL or been promoted before it
    // stopped.
    await requireSameHistory(parts, standby, signal);
    // There is no `await` between this check and the marker file, so no pledge can come in between.
    refuseIf(refusePledged(fencing.current, standby.epoch));
    assert(postmaster.foreignServerPid === null, "only data on which no server works changes hands");
    stageAdoptedConfigFiles(paths, files);
    dropSlots(dataDirectory, standby.staleSlots ?? []);
    // The epoch is recorded first, because data that has the marker file but no epoch would be cloned.
    fencing.save(withWalEpoch(fencing.current, standby));
    markDataDirectory(dataDirectory, clusterId);
    installStagedConfigFiles(paths);
    data.invalidateControl();
    data.removeDataRecord();
    log.info("supervisor.standby.taken-over", { epoch: standby.epoch });
    await disableFormerStartMethods(parts);
  });
}

async function requireSameHistory(
  { paths, installation, configuration }: SupervisorComponents,
  standby: EpochToFollow,
  signal: AbortSignal,
): Promise<PrimaryAnswer> {
  const { binDirectory } = installation;
  const permanentRefusal = (why: string) =>
    new RequestRefused(
      "foreign",
      `${paths.dataDirectory} ${DATA_UNCHANGED_PHRASE}: ${why}. ${CLONE_INSTEAD_REMEDY}`,
    );
  const standbyWal = await readStandbyWal(binDirectory, paths.dataDirectory);
  if (standbyWal === null) throw permanentRefusal("its control file or its WAL cannot be read");
  const why = whyDataCannotFollowPrimary(standbyWal.data, standby);
  if (why !== null) throw permanentRefusal(why);
  const [database] = REWIND_DATABASES;
  const connection = configuration.connection(standby.source, "guacamole_take_over", database);
  const answer = await askPrimaryForWalAndConfig(binDirectory, connection, standbyWal, signal);
  if (!answer.ok) throw unavailable(`the primary could not be queried: ${answer.error}`);
  if (!answer.value.hasWal)
    throw permanentRefusal("the cluster's primary does not have its newest WAL, or has it no longer");
  return answer.value;
}

/**
 * Drops slots of a stopped server by renaming their directories, because SQL cannot drop a slot that
 * PostgreSQL has synchronized. At startup PostgreSQL removes the slots whose directories end in `.tmp`.
 */
function dropSlots(dataDirectory: string, names: readonly string[]): void {
  const slotsDirectory = join(dataDirectory, "pg_replslot");
  for (const name of readdirSync(slotsDirectory).filter((each) => names.includes(each)))
    renameDurably(join(slotsDirectory, name), join(slotsDirectory, `${name}.tmp`));
}
