/**
 * Reads the bootstrap plan of a cluster from its spec file, which is `[cluster] spec-file`, or the value
 * `spec` of the Helm chart.
 */

import { dirname } from "node:path";
import { CHART_SECRETS_DIRECTORY, secretValueOf } from "../../agent/kubernetes/chart-secret.ts";
import type { KubernetesObject } from "../../agent/kubernetes/kubernetes-port.ts";
import { SPEC_FILE_VALIDATOR } from "../../api/spec/spec-form.ts";
import { SPEC_BYTES_MAX } from "../../api/spec/spec-size.ts";
import { hashJson } from "../../base/json-hash.ts";
import { isRecord, mapValues } from "../../base/records.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { ResolvedSiteSpec, SpecReadScope } from "../../bootstrap/bootstrapper-options.ts";
import { CliError, EXIT } from "../../cli/client/exit-code.ts";
import { parseSpecFile, type SpecFile, type SpecSections } from "../../cli/spec/read-spec.ts";
import { requireValidSites, type SiteSpec, specOfSite } from "../../cli/spec/spec-of-site.ts";
import type { MemberConfig } from "../../config/config.ts";
import { readTextFile } from "../../disk/text-file.ts";
import { kubernetesApi } from "../kubernetes/kubernetes-api.ts";

const CHART_SPEC_NAME = "the chart's spec";

/**
 * The cached result of parsing the last spec file, which may be an error. A large file takes seconds to
 * parse, and a member needs it repeatedly.
 */
let parseCache: { readonly text: string; readonly name: string; readonly file: Promise<SpecFile> } | null =
  null;

/**
 * Reads this cluster's plan from the spec file. The value is null if this host has no spec file. An error
 * gives the line and the remedy, and has no final full stop.
 */
export async function readBootstrapPlan(
  { founding, kubernetes }: Pick<MemberConfig, "founding" | "kubernetes">,
  cluster: string,
  part: SpecReadScope = "all",
): Promise<Result<ResolvedSiteSpec | null, string>> {
  if (founding === null) return ok(null);
  const { specFile: path, secret } = founding;
  if (path !== undefined) {
    const text = readTextFile(path, SPEC_BYTES_MAX);
    if (!text.ok)
      return err(`${text.error}. [cluster] spec-file must name a file that guacamole's user can read`);
    return catchCliError(async () =>
      bootstrapPlanOf(await parseCached(text.value, path, dirname(path), part), cluster, secret),
    );
  }
  if (kubernetes?.wantedSecret == null) return ok(null);
  const found = await kubernetesApi(kubernetes).get("Secret", kubernetes.wantedSecret);
  if (!found.ok) return err(`${CHART_SPEC_NAME} cannot be read: ${found.error.why}`);
  return readBootstrapPlanFromSecret(found.value, cluster, secret, part);
}

/** Does the same as `readBootstrapPlan` for the Secret in which the Helm chart stores its spec. */
export async function readBootstrapPlanFromSecret(
  specSecret: KubernetesObject,
  cluster: string,
  secret: string,
  part: SpecReadScope = "all",
): Promise<Result<ResolvedSiteSpec | null, string>> {
  const text = secretValueOf(specSecret, "spec.yaml");
  return text === null
    ? ok(null)
    : catchCliError(async () =>
        bootstrapPlanOf(
          await parseCached(text, CHART_SPEC_NAME, CHART_SECRETS_DIRECTORY, part),
          cluster,
          secret,
        ),
      );
}

/**
 * Reads the Helm chart's spec for a cluster that is already initialized.
 * @param readFile reads a key of the chart's `specSecret`. Without it, the mounted files are read.
 */
export function readChartSpec(
  text: string,
  cluster: string,
  readFile?: SpecFile["readFile"],
): Promise<Result<SiteSpec, string>> {
  return catchCliError(async () => {
    const file = parseSpecFile(text, CHART_SPEC_NAME, CHART_SECRETS_DIRECTORY);
    return specOfSite({ ...file, readFile }, SPEC_FILE_VALIDATOR, cluster);
  });
}

/**
 * Returns what is wrong with the structure of the Helm chart's spec, or null if nothing is. The files that
 * the spec refers to are not read.
 */
export async function whyChartSpecMalformed(text: string, cluster: string): Promise<string | null> {
  const read = await catchCliError(async () =>
    requireValidSites(parseSpecFile(text, CHART_SPEC_NAME), SPEC_FILE_VALIDATOR, cluster, true),
  );
  return read.ok ? null : read.error;
}

/** Parses a spec file, or takes it from the cache. @throws {CliError} if it cannot be parsed. */
async function parseCached(
  text: string,
  name: string,
  directory: string,
  part: SpecReadScope,
): Promise<SpecFile> {
  if (parseCache?.text !== text || parseCache.name !== name)
    parseCache = { text, name, file: Promise.try(parseSpecFile, text, name, directory) };
  const file = await parseCache.file;
  return part === "all" ? file : { ...file, content: onlyFollowSections(file.content) };
}

/** Reduces a spec to its `follow` sections, which describe the links between sites. */
function onlyFollowSections(block: unknown): SpecSections {
  const { follow, sites } = isRecord(block) ? block : {};
  return {
    ...(follow !== undefined && { follow }),
    ...(isRecord(sites) && { sites: mapValues(sites, onlyFollowSections) }),
  };
}

/** Runs `read`, and turns a `CliError` into an error text without a final full stop. */
async function catchCliError<Value>(read: () => Promise<Value>): Promise<Result<Value, string>> {
  try {
    return ok(await read());
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    const sentences = [error.message, ...error.furtherErrors, ...(error.hint === null ? [] : [error.hint])];
    return err(sentences.map((each) => each.replace(/\.$/, "")).join(". "));
  }
}

/** Extracts the plan for one cluster from a spec file. @throws {CliError} if the spec is not valid. */
async function bootstrapPlanOf(
  file: SpecFile,
  cluster: string,
  clusterSecret: string,
): Promise<ResolvedSiteSpec> {
  const spec = specOfSite(file, SPEC_FILE_VALIDATOR, cluster, true);
  const lineOf = (...paths: readonly (readonly string[])[]) =>
    `${file.name}: line ${paths.map(file.find).toSorted((a, b) => a.lacking - b.lacking)[0]?.line}`;
  const locationOf = (part: string, site = cluster) => lineOf(["sites", site, part], [part]);
  const withLinkSecret = ({ site, readSecret }: SiteSpec["followers"][number], follower: string) => {
    const secret = readSecret();
    if (secret !== clusterSecret) return { site, secret };
    throw new CliError(
      EXIT.refused,
      `${locationOf("follow", follower)}: the link's secret is also [cluster] secret, so the other site could add members here`,
      "Make another one with 'openssl rand -hex 32'.",
    );
  };
  const { sections, hasPasswords, initialize, follow } = spec;
  // A linked standby cluster copies `access` and `declared` from the other site, and the access rules may
  // name members that only that site has.
  const { access: _access, declared: _declared, ...siteOwnSections } = sections;
  const requested = {
    sections: follow?.kind === "site" ? siteOwnSections : sections,
    hasPasswords,
    initialize,
    follow:
      follow?.kind === "site"
        ? { ...withLinkSecret(follow, cluster), hosts: follow.hosts }
        : follow && { source: await follow.readSource() },
    followers: spec.followers.map((each) => withLinkSecret(each, each.site)),
  };
  return {
    ...requested,
    mark: hashJson(requested),
    fromFiles: spec.fromFiles,
    files: spec.files,
    explainRefusal(part, { why, errors = [] }) {
      if (part === "sections") return `${spec.locationOf({ detail: why, errors })}: ${why}`;
      return part === "initialize" && Object.keys(initialize).length === 0
        ? why
        : `${locationOf(part)}: ${why}`;
    },
  };
}
