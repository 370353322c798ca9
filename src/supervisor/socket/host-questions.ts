import { listForks } from "../../postgres/failover/forks.ts";
import { tryOwnTls } from "../../postgres/hba/access-trial.ts";
import { tryUpstream } from "../../postgres/replication/try-upstream.ts";
import type { Configuration } from "../configuration.ts";
import type { AccessRules } from "../hba/access-rules.ts";
import { machineFacts } from "../parameters/machine.ts";
import type { Programs } from "../programs.ts";
import { moveTold, readTrace } from "../roles/local-trace.ts";
import type { StatePaths } from "../state-directory.ts";
import type { ExistingData } from "../takeover/existing-data.ts";
import { readHostFacts } from "../takeover/host-facts.ts";
import type { SupervisorRequest, SupervisorResponse } from "./protocol.ts";
import { RequestRefused } from "./refused.ts";

const KINDS = [
  "list-forks",
  "try-access",
  "try-own-tls",
  "try-upstream",
  "describe-machine",
  "describe-existing",
  "describe-host",
  "list-local-access",
] as const;

export type HostQuestion = Extract<SupervisorRequest, { kind: (typeof KINDS)[number] }>;

/** Whether a request is answered by `HostQuestions`. */
export function isHostQuestion(request: SupervisorRequest): request is HostQuestion {
  return (KINDS as readonly string[]).includes(request.kind);
}

export interface HostQuestionsOptions {
  readonly paths: StatePaths;
  readonly installation: Programs;
  readonly configuration: Configuration;
  readonly access: AccessRules;
  readonly existing: ExistingData;
}

type Answers = Partial<Omit<Extract<SupervisorResponse, { ok: true }>, "ok" | "look">>;

/** Answers what is asked about this host and its PostgreSQL, beside all other work: nothing is changed. */
export class HostQuestions {
  readonly #options: HostQuestionsOptions;

  constructor(options: HostQuestionsOptions) {
    this.#options = options;
  }

  async answer(request: HostQuestion): Promise<Answers> {
    const { paths, installation, access, existing } = this.#options;
    switch (request.kind) {
      case "list-forks":
        return { forks: await listForks(paths.forkedDirectory, installation.binDirectory) };
      case "try-access":
        return { trial: await access.try(request.lines) };
      case "try-own-tls": {
        const { binDirectory, version } = installation;
        const place = { ...paths, binDirectory, version, workDirectory: paths.stateDirectory };
        const refusal = await tryOwnTls(place, request.own);
        if (refusal !== null) throw new RequestRefused("program-failed", refusal);
        return {};
      }
      case "try-upstream": {
        const source = this.#options.configuration.connection(request.source, "guacamole", null);
        const upstreamProblem = await tryUpstream(installation.binDirectory, source);
        return upstreamProblem === null ? {} : { upstreamProblem };
      }
      case "describe-machine":
        return { machine: machineFacts(paths.dataDirectory) };
      case "describe-existing":
        return { existing: await existing.describe() };
      case "describe-host":
        return { host: await readHostFacts(existing, this.#options, request) };
      case "list-local-access":
        if (request.told.length > 0) moveTold(paths.localAccessDirectory, new Set(request.told));
        return { localAccess: readTrace(paths.localAccessDirectory) };
    }
  }
}
