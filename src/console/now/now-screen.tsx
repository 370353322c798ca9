import { useContext, useRef } from "preact/hooks";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { ActionButton, ActionPermission } from "../acting/action-button.tsx";
import { wallMs } from "../client/clock.ts";
import { clusterFingerprintOf, outageFingerprintOf } from "../client/cluster-fingerprint.ts";
import { usePolledRoute } from "../client/use-read.ts";
import { Card, Status, WhenLoaded } from "../parts/blocks.tsx";
import { TextWithCommands } from "../parts/command.tsx";
import { formatCount, withLocalTimes } from "../parts/format-text.ts";
import { Icon } from "../parts/icon.tsx";
import { AbsoluteTime, RelativeTime } from "../parts/time.tsx";
import { Warnings } from "../parts/warnings.tsx";
import { PausesAndOperations } from "./attention.tsx";
import { Connectivity } from "./connectivity.tsx";
import { MembersDiagram } from "./members-diagram.tsx";
import { FailureReadinessTiles } from "./safety.tsx";
import { statusBannerOf } from "./verdict.ts";

/**
 * The overview screen. It first shows what is down and whether writes are accepted, and if not, since when,
 * why, and the remedy. That banner speaks only of the present, so the last failover has a card of its own.
 */
export function OverviewScreen({
  cluster,
  isStale,
}: {
  readonly cluster: ClusterDocument;
  readonly isStale: boolean;
}) {
  const hosts = usePolledRoute(
    "GET /v1/hosts",
    {},
    { everyMs: 3_000, version: clusterFingerprintOf(cluster) },
  );
  const usage = usePolledRoute(
    "GET /v1/postgres/usage",
    {},
    { everyMs: 15_000, version: clusterFingerprintOf(cluster) },
  );
  const { mayAct, whyNot } = useContext(ActionPermission);
  const { tone, headline, reason, since } = statusBannerOf(cluster, isStale);
  const warningsSection = useRef<HTMLElement>(null);
  const tools = cluster.isInitialized && (
    <>
      {cluster.reign !== null && (
        <ActionButton act={{ kind: "switchover", to: null, interrupt: false }}>Switch over</ActionButton>
      )}
      <ActionButton act={{ kind: "restart", onlyIfPending: false }}>Rolling restart</ActionButton>
      {cluster.reign !== null && (
        <ActionButton act={{ kind: "pause", reason: "" }}>Pause failover</ActionButton>
      )}
    </>
  );
  return (
    <>
      <section class={`verdict ${tone}`} aria-labelledby="verdict">
        <Icon name={tone} />
        <div>
          <h2 id="verdict">{withLocalTimes(headline)}</h2>
          {since !== null && (
            <p class="since">
              {cluster.isCutOff
                ? "It has seen no write accepted since"
                : since.isExact
                  ? "Since"
                  : "At least since"}{" "}
              <AbsoluteTime at={since.at} />, for <RelativeTime at={since.at} />
            </p>
          )}
          <p>
            <TextWithCommands text={reason} />
          </p>
          {(!cluster.isWritable || cluster.isWritableUnknown) &&
            cluster.isInitialized &&
            tone !== "good" &&
            !isStale && <Remedy cluster={cluster} />}
        </div>
        {cluster.warnings.length > 0 && (
          <button type="button" class="button" onClick={() => warningsSection.current?.focus()}>
            <Status tone="warn">{formatCount(cluster.warnings.length, "warning")}</Status>
          </button>
        )}
      </section>
      <PausesAndOperations cluster={cluster} />
      {cluster.reign !== null && (
        <FailureReadinessTiles cluster={cluster} primary={cluster.reign.primary} isStale={isStale} />
      )}
      {cluster.recentFailover != null && (
        <Card title="Last failover">
          <p>
            <RelativeTime at={cluster.recentFailover.at} /> ago:{" "}
            <TextWithCommands text={cluster.recentFailover.text} /> <a href="#/history">Details</a>
          </p>
        </Card>
      )}
      <Card title="Members" tools={tools}>
        {mayAct && whyNot !== null && <p class="quiet">{whyNot}</p>}
        <MembersDiagram
          cluster={cluster}
          hosts={(hosts.isStale && !isStale ? null : hosts.value) ?? []}
          usage={(usage.isStale ? null : usage.value) ?? []}
        />
      </Card>
      {cluster.warnings.length > 0 && (
        <section class="attention" aria-label="Warnings" ref={warningsSection} tabIndex={-1}>
          <Warnings warnings={cluster.warnings} />
        </section>
      )}
      {cluster.members.length > 1 && (
        <Card title="Connectivity">
          <WhenLoaded read={hosts}>{(value) => <Connectivity cluster={cluster} hosts={value} />}</WhenLoaded>
        </Card>
      )}
      {cluster.advice.length > 0 && (
        <Card title="Recommendations">
          {cluster.advice.map(({ text, hint }) => (
            <p key={text}>
              {text}{" "}
              <span class="quiet">
                <TextWithCommands text={hint} />
              </span>
            </p>
          ))}
        </Card>
      )}
    </>
  );
}

/**
 * A remedy from `GET /v1/explain` is shown only after this delay. An ordinary failover has finished by then,
 * and advice would only tempt the user to interfere with it.
 */
const ADVICE_AFTER_MS = 5_000;

/**
 * Shows what the Raft leader is waiting for, and what a person can do. Without a leader, the explanation
 * comes from the member that serves the page.
 */
function Remedy({ cluster }: { readonly cluster: ClusterDocument }) {
  const { decision } = cluster;
  // The answer stays until the next one replaces it, so that the remedy does not vanish while it is being read.
  const { value: explanation } = usePolledRoute(
    "GET /v1/explain",
    {},
    { everyMs: 10_000, version: outageFingerprintOf(cluster) },
  );
  const { at, isExact = false } = cluster.unwritableSince ?? {};
  const isRecentOutage = isExact && wallMs.value - Date.parse(at ?? "") < ADVICE_AFTER_MS;
  const remedy = decision?.wayOut ?? (isRecentOutage ? null : explanation?.wayOut) ?? null;
  const waitsFor =
    decision !== null && decision.reason !== "steady" ? decision.text : explanation?.reasonText;
  return (
    <>
      {waitsFor != null && <p>{waitsFor}</p>}
      {remedy !== null && (
        <div class="way-out">
          <h3>How to fix it</h3>
          <p>
            <TextWithCommands text={remedy} />
          </p>
        </div>
      )}
    </>
  );
}
