/**
 * Produces the files of a support bundle on a running member: the member's view of the cluster, and its
 * host's files.
 */

import { describeEvent } from "../../api/history/describe-event.ts";
import { isVisibleToViewers } from "../../api/history/event-pages.ts";
import { parseJson } from "../../base/nesting.ts";
import type { Consensus, StoredEvent } from "../../cluster/consensus.ts";
import { parameterForBundle, specForBundle } from "../../cluster/monitoring/spec-for-bundle.ts";
import type { SupportFile, SupportFileName } from "../../cluster/monitoring/support-files.ts";
import { secretsOf } from "../../cluster/monitoring/without-secrets.ts";
import type { ServerSetting } from "../../cluster/parameters/server-settings.ts";
import { MASK, masked, SPEC_LAYOUT } from "../../cluster/spec/secrets.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { Probe } from "../../postgres/probe.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import type { MemberProcessOptions } from "../member-options.ts";
import type { SupervisorLink } from "../supervisor-link.ts";
import { ABSENT_ON_WITNESS, hostBundleSources } from "./host-sources.ts";
import { createSupportFile, type FileContent, type FileSource } from "./support-file.ts";

const EVENTS_MAX = 2_000;
const ASK_DEADLINE_MS = 3_000;

export interface RunningMember {
  readonly consensus: Consensus;
  /** Null on a witness, as is `probe`. */
  readonly supervisor: SupervisorLink | null;
  readonly probe: Probe | null;
  /** Sends a GET request to the member's own API. */
  readonly getFromOwnApi: (path: string) => Promise<Response>;
}

/**
 * Produces one file of the bundle. It never rejects: after a failure, the returned file says why its content
 * is missing.
 */
export function createMemberBundleFile(
  name: SupportFileName,
  options: MemberProcessOptions,
  { consensus, supervisor, probe, getFromOwnApi: view }: RunningMember,
): Promise<SupportFile> {
  const host = hostBundleSources({ ...options, configPath: options.configPath ?? null });
  const readApiText = async (path: string): Promise<string> => {
    const response = await view(path);
    const text = await response.text();
    if (!response.ok) throw new Error(`GET ${path} was answered with ${response.status}: ${text}`);
    return text;
  };
  // Checks whether a setting has had a value that was read from a file. The bundle shows only values that are
  // known to be harmless, which such a value never is.
  const isFromFile = (name: string) => consensus.state.fromFiles?.includes(name.toLowerCase()) === true;
  const documentAt = (path: string) => async () => ({ document: parseJson(await readApiText(path)) });
  const sources: Readonly<Record<SupportFileName, FileSource>> = {
    ...host.sources,
    "status.json": documentAt("/v1/cluster"),
    "consensus.json": documentAt("/v1/consensus"),
    "explain.json": documentAt("/v1/explain"),
    "upgrade.json": documentAt("/v1/upgrade"),
    "slots.json": documentAt("/v1/replication/slots"),
    "metrics.txt": async () => ({ text: await readApiText("/metrics") }),
    "spec.json": async () => ({
      document: specForBundle(masked(consensus.state.spec, SPEC_LAYOUT, isFromFile) as ClusterSpec),
    }),
    "spec-history.json": documentAt("/v1/spec/history?limit=200"),
    "failovers.json": documentAt("/v1/history"),
    "operations.json": documentAt("/v1/operations"),
    "events.jsonl": () => latestEvents(consensus),
    "member.log": async () => ({
      log: options.recentLog?.() ?? "",
      note: "the latest lines since the member's start, from its memory",
    }),
    "supervisor.json": async () => {
      if (supervisor === null) return ABSENT_ON_WITNESS;
      const answer = await ask(supervisor, { kind: "look", isPatient: true });
      // The values from `ALTER SYSTEM` are left out. The settings are in a separate file of the bundle, which
      // masks the values of applications.
      const { altered: _altered, ...document } = answer.look;
      // The hash of the environment is left out, because it would let a password in the environment be
      // guessed.
      const { startedWith: _, ...supervisorFields } = answer.look.supervisor ?? {};
      return { document: { ...document, supervisor: supervisorFields } };
    },
    "postgresql-settings.txt": async () => {
      if (probe === null) return ABSENT_ON_WITNESS;
      const { settings } = await probe.settings(null, ASK_DEADLINE_MS);
      return { text: settings.map((each) => settingLine(each, isFromFile(each.name))).join("") };
    },
  };
  return createSupportFile(
    name,
    sources[name],
    [...host.secrets, ...secretsOf(consensus.state)],
    options.clock,
  );
}

async function latestEvents(consensus: Consensus): Promise<FileContent> {
  let latestStored: readonly StoredEvent[] = [];
  let count = 0;
  for (let afterId = 0; ;) {
    const page = await consensus.readEvents(afterId, EVENTS_MAX);
    const last = page.at(-1);
    if (last === undefined) break;
    const publicEvents = page.filter(isVisibleToViewers);
    latestStored = [...latestStored, ...publicEvents].slice(-EVENTS_MAX);
    count += publicEvents.length;
    afterId = last.id;
  }
  return {
    log: latestStored.map((event) => `${JSON.stringify(describeEvent(event))}\n`).join(""),
    note: count > EVENTS_MAX ? `the latest ${EVENTS_MAX} of ${count}` : undefined,
  };
}

function settingLine(
  { name, setting, unit, type, source, pendingRestart }: ServerSetting,
  isSecret: boolean,
): string {
  const value = isSecret ? MASK : type === "string" ? parameterForBundle(name, setting) : setting;
  const notes = [unit, source, pendingRestart ? "waits for a restart" : null].filter((note) => note !== null);
  return `${name} = ${JSON.stringify(value)}  # ${notes.join(", ")}\n`;
}
