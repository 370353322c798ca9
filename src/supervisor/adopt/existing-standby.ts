import { readdirSync } from "node:fs";
import { join } from "node:path";
import { assert } from "../../base/assert.ts";
import type { ClusterId } from "../../base/ids.ts";
import {
  KEPT_AS_IT_IS,
  type StandbyToBe,
  TO_HAVE_IT_CLONED,
  whyNoStandby,
} from "../../cluster/adopt/existing-data.ts";
import { MEMBER_DATABASES } from "../../cluster/hba/hba-own.ts";
import { renameDurably } from "../../disk/durable-file.ts";
import { installBaseFiles, stageBaseFiles } from "../../postgres/adopt/base-file.ts";
import { askPrimary, type PrimaryAnswer, readStandby } from "../../postgres/adopt/existing-standby.ts";
import { markDataDirectory } from "../../postgres/data-directory.ts";
import { refusePledged, withWal } from "../failover/fencing-state.ts";
import { closeFormerWays, prepareClosing } from "../former-service/closing.ts";
import type { Parts } from "../parts.ts";
import { RequestRefused, refuseIf, unavailable } from "../socket/refused.ts";
import { managerOf } from "./other-manager.ts";

/** A restartpoint may take long. */
const STOP_MS_MAX = 60_000;

/**
 * Makes a standby that ran before guacamole the cluster's, without a copy. Its server is stopped only once the primary has let this host in,
 * and has shown that the standby's WAL is its own (E1, E2).
 *
 * Interrupted, it leaves data that is either unmarked, and looked at again, or the cluster's.
 *
 * @param configFile that of the running server, if it says.
 * @throws {RequestRefused} with the reason. The data stays as it is.
 */
export async function takeOverStandby(
  parts: Parts,
  clusterId: ClusterId,
  standby: StandbyToBe,
  configFile: string | undefined,
): Promise<void> {
  const { paths, data, postmaster, fencing, configuration, task, log } = parts;
  const { dataDirectory } = paths;
  refuseIf(refusePledged(fencing.current, standby.epoch));
  configuration.requireCertificates();
  const manager = managerOf(dataDirectory);
  if (manager !== null)
    throw new RequestRefused(
      "foreign",
      `${manager} still manages the PostgreSQL in ${dataDirectory}: stop and disable it`,
    );
  await task.run(standby.epoch, async ({ signal }) => {
    const { files } = await requireSameHistory(parts, standby, signal);
    await prepareClosing(paths, configFile);
    if (signal.aborted) throw new RequestRefused("pledged", "it was cancelled");
    if (!(await postmaster.endStranger(STOP_MS_MAX)))
      throw new RequestRefused("running", "the standby that runs there does not shut down");
    // It may have received more, or have been promoted.
    await requireSameHistory(parts, standby, signal);
    // From here on nothing comes in between.
    refuseIf(refusePledged(fencing.current, standby.epoch));
    assert(postmaster.strangerPid === null, "only data on which no server works changes hands");
    stageBaseFiles(paths, files);
    dropSlots(dataDirectory, standby.staleSlots ?? []);
    // First: marked data of no epoch would be cloned.
    fencing.keep(withWal(fencing.current, standby));
    markDataDirectory(dataDirectory, clusterId);
    installBaseFiles(paths);
    data.forgetControl();
    data.forgetNoted();
    log.info("supervisor.standby.taken-over", { epoch: standby.epoch });
    await closeFormerWays(parts);
  });
}

async function requireSameHistory(
  { paths, installation, configuration }: Parts,
  standby: StandbyToBe,
  signal: AbortSignal,
): Promise<PrimaryAnswer> {
  const { binDirectory } = installation;
  const kept = (why: string) =>
    new RequestRefused("foreign", `${paths.dataDirectory} ${KEPT_AS_IT_IS}: ${why}. ${TO_HAVE_IT_CLONED}`);
  const read = await readStandby(binDirectory, paths.dataDirectory);
  if (read === null) throw kept("its control file or its WAL cannot be read");
  const why = whyNoStandby(read.data, standby);
  if (why !== null) throw kept(why);
  const [database] = MEMBER_DATABASES;
  const connection = configuration.connection(standby.source, "guacamole_take_over", database);
  const answer = await askPrimary(binDirectory, connection, read, signal);
  if (!answer.ok) throw unavailable(`the primary could not be queried: ${answer.error}`);
  if (!answer.value.hasWal)
    throw kept("the cluster's primary does not have its newest WAL, or has it no longer");
  return answer.value;
}

/** SQL cannot drop a slot that PostgreSQL has copied. At its start PostgreSQL removes those whose directories end in `.tmp`. */
function dropSlots(dataDirectory: string, names: readonly string[]): void {
  const slots = join(dataDirectory, "pg_replslot");
  for (const name of readdirSync(slots).filter((each) => names.includes(each)))
    renameDurably(join(slots, name), join(slots, `${name}.tmp`));
}
