/** The handler of each question in `questions.ts`. They run beside all other work, unless they join the queue of `task`. */

import { join } from "node:path";
import { toolIn } from "../../cluster/backup/backup-tool.ts";
import { formOf } from "../../postgres/control-data.ts";
import { listForks } from "../../postgres/failover/forks.ts";
import { tryOwnTls } from "../../postgres/hba/access-trial.ts";
import { tryUpstream } from "../../postgres/replication/try-upstream.ts";
import { endsWithShutdown } from "../../postgres/wal/last-record.ts";
import type { Backups } from "../backup/backups.ts";
import type { Expiring } from "../backup/expiring.ts";
import type { InheritedWal } from "../backup/inherited-wal.ts";
import type { Rehearsing } from "../backup/rehearsing.ts";
import type { Restoring } from "../backup/restoring.ts";
import type { Configuration } from "../configuration.ts";
import type { CurrentTask } from "../current-task.ts";
import type { DataWatch } from "../failover/data-watch.ts";
import type { AccessRules } from "../hba/access-rules.ts";
import type { HostJobs } from "../host-jobs.ts";
import type { LocalData } from "../local-data.ts";
import type { Upgrading } from "../major/upgrading.ts";
import { machineFacts } from "../parameters/machine.ts";
import type { PoolerKeeper } from "../pooler/pooler-keeper.ts";
import type { Postmaster } from "../postmaster.ts";
import type { Programs } from "../programs.ts";
import { moveTold, readTrace } from "../roles/local-trace.ts";
import { askAboutSource, askForLikeness } from "../site/ask-about-source.ts";
import type { StatePaths } from "../state-directory.ts";
import type { ExistingData } from "../takeover/existing-data.ts";
import { readHostFacts } from "../takeover/host-facts.ts";
import type { Answers, Question, QuestionKind } from "./questions.ts";
import { RequestRefused } from "./refused.ts";

/** The parts of the supervisor that handlers use. */
export interface AnsweringParts {
  readonly paths: StatePaths;
  readonly installation: Programs;
  readonly configuration: Configuration;
  readonly data: LocalData;
  readonly postmaster: Postmaster;
  readonly jobs: HostJobs;
  readonly task: CurrentTask;
  readonly watch: DataWatch;
  readonly access: AccessRules;
  readonly existing: ExistingData;
  readonly inherited: InheritedWal;
  readonly backups: Backups;
  readonly expiring: Expiring;
  readonly restoring: Restoring;
  readonly rehearsing: Rehearsing;
  readonly upgrading: Upgrading;
  readonly pooler: PoolerKeeper;
}

type Handlers = {
  readonly [Kind in QuestionKind]: (parts: AnsweringParts, question: Question<Kind>) => Promise<Answers>;
};

const HANDLERS: Handlers = {
  "list-forks": async ({ paths, installation }) => ({
    forks: await listForks(paths.forkedDirectory, installation.binDirectory),
  }),
  "try-access": async ({ access }, { lines }) => ({ trial: await access.try(lines) }),
  "try-own-tls": async ({ paths, installation: { binDirectory, version } }, { own }) => {
    const place = { ...paths, binDirectory, version, workDirectory: paths.stateDirectory };
    const refusal = await tryOwnTls(place, own);
    if (refusal !== null) throw new RequestRefused("program-failed", refusal);
    return {};
  },
  "try-upstream": async ({ configuration, installation }, { source }) => {
    const connection = configuration.connection(source, "guacamole", null);
    const upstreamProblem = await configuration.logins.during(source, () =>
      tryUpstream(installation.binDirectory, connection),
    );
    return upstreamProblem === null ? {} : { upstreamProblem };
  },
  "look-at-source": askAboutSource,
  "compare-with-source": askForLikeness,
  "read-last-record": async ({ paths, data }, end) => {
    const control = await data.readControl();
    if (control === null)
      throw new RequestRefused("unavailable", "pg_controldata cannot read the data directory");
    return { isShutdown: endsWithShutdown(join(paths.dataDirectory, "pg_wal"), end, formOf(control)) };
  },
  "describe-machine": async ({ paths }) => ({ machine: machineFacts(paths.dataDirectory) }),
  "describe-existing": async ({ existing }) => ({ existing: await existing.describe() }),
  "describe-host": async (parts, needs) => ({ host: await readHostFacts(parts.existing, parts, needs) }),
  "list-local-access": async ({ paths }, { told }) => {
    if (told.length > 0) moveTold(paths.localAccessDirectory, new Set(told));
    return { localAccess: readTrace(paths.localAccessDirectory) };
  },
  "try-parameters": async ({ configuration, installation }, { major, parameters }) => {
    await configuration.try(installation.toTry(major), parameters);
    return {};
  },
  "close-former-ways": async ({ task, existing }) => {
    await task.enqueue(() => existing.closeFormerWays());
    return {};
  },

  "note-archive": async ({ inherited }, { archive }) => {
    inherited.note(archive);
    return {};
  },
  "list-inherited-wal": async ({ inherited }) => ({
    inheritedWal: { files: await inherited.list(), fromWal: inherited.fromWal },
  }),
  "mark-wal": async ({ inherited, postmaster }, question) => {
    inherited.mark(question);
    postmaster.reload();
    return {};
  },
  "ask-archive": async ({ inherited }, question) => ({ archived: await inherited.ask(question) }),
  "check-wal": async ({ inherited }, question) => ({ walProblem: await inherited.check(question) }),
  "list-unarchived-wal": async ({ inherited }) => ({ unarchivedWal: await inherited.unarchived.list() }),
  "archive-wal": async ({ inherited }, question) => ({
    archived: await inherited.unarchived.archive(question),
  }),
  "forget-wal": async ({ inherited: { unarchived }, configuration, postmaster }, { wal }) => {
    unarchived.forget(wal);
    if (!unarchived.isKept) configuration.apply();
    postmaster.reload();
    return {};
  },

  "make-backup": async ({ backups }, question) => {
    await backups.begin(question);
    return { backups: backups.progress(toolIn(question)) };
  },
  "list-backups": async ({ backups }, question) => ({
    backups: question.onlyProgress
      ? backups.progress(toolIn(question))
      : await backups.report(toolIn(question)),
  }),

  "describe-storage": async ({ expiring }, question) => ({ storage: await expiring.describe(question) }),
  "remove-old": async ({ expiring }, question) => ({ removal: await expiring.take(question) }),

  "begin-restore": async ({ restoring }, { restore }) => ({ restore: await restoring.begin(restore) }),
  "read-sealed-state": async ({ restoring }) => ({ sealedState: await restoring.lone.sealedState() }),
  "recover-lone": async ({ restoring }, { plan }) => {
    restoring.lone.goOn(plan);
    return {};
  },
  "describe-restore": async ({ restoring }, { withOutput }) => ({
    restore: await restoring.describe(withOutput),
  }),
  // Nothing may start, clone or rewind while the data changes places.
  "adopt-restored": ({ task, watch, restoring }, question) =>
    task.enqueue(async () => {
      await watch.lookAnew();
      return { restore: await restoring.adopt(question) };
    }),
  "forget-restore": async ({ restoring }) => ({ restore: await restoring.forget() }),

  "cancel-work": async ({ jobs }, { operationId }) => {
    jobs.cancel(operationId);
    return {};
  },

  "begin-rehearsal": async ({ rehearsing }, { rehearsal, place }) => {
    rehearsing.begin(rehearsal, place);
    return { rehearsal: rehearsing.report };
  },
  "describe-rehearsal": async ({ rehearsing }) => ({ rehearsal: rehearsing.report }),

  "begin-upgrade-step": async ({ upgrading }, question) => {
    await upgrading.begin(question);
    return {};
  },
  "switch-upgrade": async ({ task, upgrading }, question) => {
    await task.enqueue(() => upgrading.switch(question));
    return {};
  },
  "read-upgraded": async ({ upgrading }, question) => ({ piece: await upgrading.readPiece(question) }),
  "take-piece": async ({ upgrading }, question) => {
    const wantedPiece = await upgrading.takePiece(question);
    return wantedPiece === null ? {} : { wantedPiece };
  },
  "discard-upgrade": async ({ task, upgrading }, question) => {
    await task.enqueue(() => upgrading.discard(question));
    return {};
  },

  "keep-pooler": async ({ pooler }, question) => {
    pooler.keep(question);
    return { pooler: pooler.report };
  },
  "describe-pooler": async ({ pooler }) => ({ pooler: pooler.report }),
  "drain-pooler": async ({ pooler }, question) => ({ running: await pooler.drain(question) }),
  "end-pooler": async ({ pooler }) => {
    await pooler.end();
    return {};
  },
};

/** @throws {RequestRefused} with the reason. */
export function answerQuestion<Kind extends QuestionKind>(
  parts: AnsweringParts,
  question: Question<Kind>,
): Promise<Answers> {
  return HANDLERS[question.kind](parts, question);
}
