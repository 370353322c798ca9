/**
 * Implements `guacamole helm-hook`, which the chart's hooks run (`templates/hooks.yaml`). It only reads. Helm
 * fails only if this program exits with the exit code of a refusal.
 */
import { readFile } from "node:fs/promises";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import { isBeforePreviousRelease } from "../../base/previous-release.ts";
import { EXIT } from "../../cli/client/exit-code.ts";
import { OLDER_RELEASE_REMEDY } from "../../cluster/feature-level.ts";
import { apiAddressIn } from "../../config/kubernetes-config.ts";
import { decideRollout, type RolloutView } from "../../decision/kubernetes/decide-rollout.ts";
import {
  decideSpecWait,
  newSpecWaitState,
  type SpecObservation,
} from "../../decision/kubernetes/decide-spec-wait.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { whyChartSpecMalformed } from "../members/read-plan.ts";
import { kubernetesApi } from "./kubernetes-api.ts";
import { HelmReleaseReader } from "./release-reader.ts";

/** The path at which the hook's pod mounts the spec of the revision that Helm is about to install. */
const NEXT_SPEC_PATH = "/etc/guacamole/next/spec.yaml";
const POLL_INTERVAL_MS = 1_000;

interface HookContext {
  readonly name: string;
  readonly namespace: string;
  readonly reader: HelmReleaseReader;
  readonly clock: Clock;
  readonly print: (line: string) => void;
}

/**
 * The checks, by the name of the hook. Each returns the text of its refusal, or null to let Helm continue.
 */
const HOOK_CHECKS: Readonly<Record<string, (hook: HookContext) => Promise<string | null>>> = {
  async check(hook) {
    const refusal =
      (await whyPodsAreTooOld(hook)) ??
      (await whySpecIsRefused(hook)) ??
      whyRolloutIsRefused(hook, await readRollout(hook));
    // The hint is printed now because, with --wait, Helm runs no later hook and prints no notes until the
    // pods are ready.
    if (refusal === null) hook.print(`If the pods do not become ready, ${statusCommand(hook)} says why.`);
    return (
      refusal &&
      `${refusal}\nNothing was changed. To continue anyway, add --no-hooks, or set the value skipChecks.`
    );
  },
  async rollback(hook) {
    return withRollbackAdvice(hook, whyRolloutIsRefused(hook, await readRollout(hook)));
  },
  /**
   * This hook also refuses if Kubernetes does not answer, because a rollback that stops all pods repairs
   * nothing.
   */
  async "rollback-to-recover"(hook) {
    if ((await readRollout(hook))?.replicas === 0) return null;
    const why = `That revision has the value 'recover', which stops all pods. 'helm -n ${hook.namespace} history ${hook.name}' lists the others.`;
    return withRollbackAdvice(hook, why);
  },
  spec: awaitSpecVerdict,
};

/** Runs the hook that the first argument names. @returns the exit code. */
export async function runHelmHook(
  [hookName = "", namespace = "", name = "", members = "", templateHash = ""]: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
  clock: Clock,
  print: HookContext["print"],
): Promise<number> {
  const run = Object.hasOwn(HOOK_CHECKS, hookName) ? HOOK_CHECKS[hookName] : undefined;
  if (run === undefined || !/^\d{1,2}$/.test(members) || !env["KUBERNETES_SERVICE_HOST"]) {
    print("Nothing is checked: this is for the hooks of the Helm chart of the same release.");
    return EXIT.usage;
  }
  const api = kubernetesApi({ apiAddress: apiAddressIn(env) });
  const reader = new HelmReleaseReader(api, { prefix: name, count: Number(members) }, templateHash);
  const refusal = await run({ name, namespace, reader, clock, print });
  if (refusal === null) return EXIT.ok;
  // Helm 4 prints all lines as one quoted string, so the message says how to read them again.
  print(`${refusal}\n'kubectl -n ${namespace} logs job/${name}-${hookName}' shows this again.`);
  return EXIT.refused;
}

/**
 * Returns why this release cannot replace the pods one after another, or null. A hook has no token for the
 * members' API, so it goes by the tags of their images.
 */
async function whyPodsAreTooOld({ reader, print }: HookContext): Promise<string | null> {
  const images = await reader.memberImages().catch((error: unknown) => {
    print(`The pods' releases are not checked: ${messageOf(error)}.`);
    return [];
  });
  const olderImage = images.find(isImageOfOlderRelease);
  return olderImage === undefined
    ? null
    : `A pod runs ${olderImage}, which cannot work beside this release. ${OLDER_RELEASE_REMEDY}. The value 'recover' stops the pods for that: see docs/reference/kubernetes.md.`;
}

/** Checks whether the tag of a member's image names a release before the previous one. */
export function isImageOfOlderRelease(image: string): boolean {
  return isBeforePreviousRelease(/:([^:/@]+)-sidecar(?:@|$)/.exec(image)?.[1] ?? "");
}

/**
 * Returns why the next revision's spec is refused, or null. Only its form is checked, because everything else
 * may depend on the new pods. An unchanged spec is not checked, so that it cannot block another change.
 */
async function whySpecIsRefused({ name, reader, print }: HookContext): Promise<string | null> {
  const text = await unlessMissing(readFile(NEXT_SPEC_PATH, "utf8"));
  if (text === null) return null;
  const currentText = await reader.specText().catch((error: unknown) => {
    print(`The spec is not checked: ${messageOf(error)}.`);
    return text;
  });
  const why = currentText === text ? null : await whyChartSpecMalformed(text, name);
  return why && `The spec is refused: ${why}.`;
}

function readRollout({ reader, print }: HookContext): Promise<RolloutView | null> {
  return reader.rollout().catch((error: unknown) => {
    print(`The pods are not checked: ${messageOf(error)}.`);
    return null;
  });
}

function whyRolloutIsRefused({ name, namespace }: HookContext, view: RolloutView | null): string | null {
  const decision = view && decideRollout(view);
  if (decision?.reason !== "takes-majority") return null;
  const { ending, down } = decision;
  const kubectl = `kubectl -n ${namespace}`;
  const consequence = `would lose the Raft quorum, and stop all writes. Not ready: ${down.join(", ")}. Bring those pods back first.`;
  if (ending === null) return `Scaling down ${consequence}`;
  const patchStrategyCommand = (type: string) =>
    `${kubectl} patch statefulset ${name} -p 'spec: {updateStrategy: {type: ${type}, rollingUpdate: null}}'`;
  return `The restart of ${ending} ${consequence}
If this change is what repairs them, apply it to them first:
  ${patchStrategyCommand("OnDelete")}
  (the same helm command again, without --wait)
  ${kubectl} delete pod ${down.join(" ")}
  ${kubectl} wait --for=condition=Ready --timeout=1h pod ${down.join(" ")}
  ${patchStrategyCommand("RollingUpdate")}`;
}

/**
 * Appends to a refusal how to continue anyway, and how to remove a refused rollback, which Helm keeps as
 * pending.
 */
function withRollbackAdvice({ name, namespace }: HookContext, refusal: string | null): string | null {
  if (refusal === null) return null;
  return `${refusal}
Nothing was changed. To continue anyway, add --no-hooks.
Helm keeps a refused rollback as pending, and refuses upgrades until you remove it:
  kubectl -n ${namespace} delete secret -l owner=helm,name=${name},status=pending-rollback`;
}

function statusCommand({ name, namespace }: HookContext): string {
  return `'kubectl -n ${namespace} exec ${name}-0 -c postgres -- guacamole status'`;
}

/**
 * Waits until the members have applied, accepted or refused the chart's spec, or until the wait times out.
 * Returns the text of a refusal, or null.
 */
async function awaitSpecVerdict(hook: HookContext): Promise<string | null> {
  const { reader, clock, print } = hook;
  const statusHint = statusCommand(hook);
  const printedLines = new Set<string>();
  const printOnce = (line: string) => {
    if (!printedLines.has(line)) print(line);
    printedLines.add(line);
    return null;
  };
  let watch = newSpecWaitState(clock.nowMs());
  for (
    let observation: SpecObservation = { isApplied: false, verdict: null, pods: [] };
    ;
    await clock.sleep(POLL_INTERVAL_MS)
  ) {
    try {
      observation = await reader.observeSpec();
    } catch (error) {
      printOnce(`The release cannot be read: ${messageOf(error)}.`);
    }
    const step = decideSpecWait(watch, observation, clock.nowMs());
    switch (step.reason) {
      case "applied":
        return printOnce("The spec is applied.");
      case "accepted":
        return printOnce(
          `The spec is accepted. The cluster waits for another site or server: see ${statusHint}.`,
        );
      case "not-known":
        return printOnce(`It is not known whether the members accept the spec: see ${statusHint}.`);
      case "refused":
        return `The spec is refused: ${step.why}\nThe members keep retrying it. Correct the value 'spec', and run 'helm upgrade'.`;
      case "waits":
        watch = step.watch;
        if (observation.verdict !== null)
          printOnce(`The spec is tried again, after this answer: ${observation.verdict.refusal}`);
    }
  }
}
