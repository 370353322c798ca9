/**
 * Creates the component that bootstraps the cluster: it finds an existing cluster or forms a new one. It acts
 * only through the member's own API, so it can do what a person on this host can do, and no more.
 */

import type { ProblemDocument } from "../api/http/problem.ts";
import type { Api } from "../api/server/create-api.ts";
import { parseJson } from "../base/nesting.ts";
import { err, ok } from "../base/result.ts";
import { Bootstrapper } from "../bootstrap/bootstrapper.ts";
import type { BootstrapHold, BootstrapperOptions } from "../bootstrap/bootstrapper-options.ts";
import {
  holdIfDiskIsMissing,
  holdIfStorageWasUsed,
  type StorageLocations,
  storageLocationsOf,
} from "../bootstrap/former-cluster.ts";
import { loadMemberConfig } from "../config/config-file.ts";
import {
  fileWithPlaceholderPassphrase,
  PLACEHOLDER,
  PLACEHOLDER_SECRET_PROBLEM,
} from "../config/placeholder.ts";
import { whyNotMounted } from "../disk/mount-point.ts";
import { resolveLinks } from "../disk/resolve-links.ts";
import { recordBootstrapVerdict } from "../host/kubernetes/bootstrap-verdict.ts";
import { holdIfServiceWasUsed } from "../host/kubernetes/former-cluster.ts";
import type { MemberProcessOptions } from "../host/member-options.ts";
import { BackupStorageProbe } from "../host/members/storage-probe.ts";
import { newId } from "../system/system-random.ts";

/**
 * Returns null if the host's configuration file does not enable automatic bootstrap, so that a person has to
 * form or join the cluster.
 */
export function bootstrapperOf(
  options: MemberProcessOptions,
  api: Api,
  member: BootstrapperOptions["member"],
): Bootstrapper | null {
  const { config, clock, log } = options;
  const { founding: bootstrapConfig, kubernetes, postgres } = config;
  if (bootstrapConfig === null) return null;
  const storage = new BackupStorageProbe(options);
  const clusterName = () => {
    const currentMember = member();
    return currentMember === null || currentMember === "entering"
      ? bootstrapConfig.clusterName
      : currentMember.consensus.state.name;
  };
  return new Bootstrapper({
    config: bootstrapConfig,
    readListedHosts() {
      const current = loadMemberConfig(options.configPath ?? null, options.environment);
      return current.ok ? (current.value.founding?.members ?? []) : null;
    },
    name: config.name,
    address: config.api.advertise,
    instance: newId(),
    clock,
    log,
    member,
    async formerCluster(plan) {
      const locations = storageLocationsOf(postgres?.backupTool ?? null, plan, bootstrapConfig.clusterName);
      const dataDirectories = [config.dataDir, ...(postgres === null ? [] : [postgres.dataDir])];
      const realPaths = await Promise.all(dataDirectories.map(resolveLinks));
      return (
        holdIfDiskIsMissing(whyNotMounted([...dataDirectories, ...realPaths])) ??
        holdIfStorageWasUsed(bootstrapConfig, storage.findingsIn(locations)) ??
        holdIfPlaceholder(bootstrapConfig.secret, locations) ??
        (kubernetes === null ? null : holdIfServiceWasUsed(kubernetes))
      );
    },
    reportVerdict: (plan, refusal) => recordBootstrapVerdict(options, clusterName(), plan, refusal),
    asOwner: localApiClientOf(api, 'init = "auto"'),
    readPlan: async (part) =>
      (await import("../host/members/read-plan.ts")).readBootstrapPlan(config, clusterName(), part),
    siteRoute: config.siteRoute,
  });
}

/** Keeps a new cluster from forming with a public secret. Joining a cluster that has one is not prevented. */
function holdIfPlaceholder(secret: string, { stanzas, isGuess }: StorageLocations): BootstrapHold | null {
  if (secret === PLACEHOLDER) return { kind: "ask", why: PLACEHOLDER_SECRET_PROBLEM };
  const [file] = isGuess === true ? [] : stanzas.flatMap((each) => fileWithPlaceholderPassphrase(each) ?? []);
  const why = `the passphrase in ${file} is the manual's placeholder: run 'openssl rand -hex 32' once, and put its output there on every host`;
  return file === undefined ? null : { kind: "ask", why };
}

/**
 * Returns a function that sends requests to the member's own API, with all rights.
 * @param defaultReason the reason in the audit trail, unless a request gives its own.
 */
export function localApiClientOf(api: Api, defaultReason: string): BootstrapperOptions["asOwner"] {
  return async (method, path, body, reason = defaultReason, ifGeneration) => {
    const condition = ifGeneration === undefined ? {} : { "if-match": `"${ifGeneration}"` };
    const request = new Request(`http://localhost${path}`, {
      method,
      headers: { "content-type": "application/json", "x-reason": reason, ...condition },
      body: body === undefined ? null : JSON.stringify(body),
    });
    const response = await api.handle(request, "local");
    const answer = parseJson(await response.text());
    if (response.ok) return ok(answer as Readonly<Record<string, unknown>>);
    const { code, detail, hint, errors = [] } = answer as ProblemDocument;
    return err({
      status: response.status,
      code,
      why: hint === undefined ? detail : `${detail} ${hint}`,
      errors,
    });
  };
}
