import { useSignal } from "@preact/signals";
import type { ExplanationDocument } from "../../api/failover/failover-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { clusterFingerprintOf } from "../client/cluster-fingerprint.ts";
import { usePolledRoute } from "../client/use-read.ts";
import { Card, WhenLoaded } from "../parts/blocks.tsx";
import { Command, TextWithCommands } from "../parts/command.tsx";
import { formatList } from "../parts/format-text.ts";
import { Icon } from "../parts/icon.tsx";
import { MemberState } from "../parts/member-state.tsx";
import { Table } from "../parts/table.tsx";
import { consequencesOf, summarizeOutcome } from "./outcomes.ts";

/**
 * The screen on which the user selects members to lose. The prediction comes from the same code that would
 * decide a real failover.
 */
export function WhatIfScreen({ cluster }: { readonly cluster: ClusterDocument }) {
  const { members } = cluster;
  const selectedNames = useSignal<readonly string[]>([]);
  const lost = members.map(({ name }) => name).filter((name) => selectedNames.value.includes(name));
  const zones = [...new Set(members.flatMap(({ tags }) => tags.zone ?? []))].toSorted();
  const toggle = (name: string) => {
    selectedNames.value = lost.includes(name) ? lost.filter((each) => each !== name) : [...lost, name];
  };
  const tools = zones.map((zone) => (
    <button
      key={zone}
      type="button"
      class="button"
      onClick={() =>
        (selectedNames.value = members.filter(({ tags }) => tags.zone === zone).map(({ name }) => name))
      }
    >
      Zone {zone}
    </button>
  ));
  return (
    <>
      <Card title="Choose members to lose" tools={tools}>
        <p class="quiet">This is only a prediction. Nothing happens to the cluster.</p>
        <fieldset class="losses">
          <legend class="unseen">Lost members</legend>
          {members.map((member) => (
            <label key={member.name}>
              <input
                type="checkbox"
                checked={lost.includes(member.name)}
                onChange={() => toggle(member.name)}
              />
              <strong>{member.name}</strong>
              <span class="quiet">
                {member.role}
                {member.tags.zone !== null && `, zone ${member.tags.zone}`}
              </span>
              <MemberState member={member} />
            </label>
          ))}
        </fieldset>
      </Card>
      <div class="stack" aria-live="polite">
        {lost.length === 0 ? (
          <SingleLossTable cluster={cluster} />
        ) : (
          <ChosenLoss cluster={cluster} lost={lost} />
        )}
      </div>
    </>
  );
}

function SingleLossTable({ cluster }: { readonly cluster: ClusterDocument }) {
  return (
    <Card title="If one member is lost">
      <Table
        rows={cluster.ifLost ?? []}
        columns={[
          ["Member", ({ member }) => member],
          ["Then", ({ sentence }) => sentence],
        ]}
      />
    </Card>
  );
}

function ChosenLoss({
  cluster,
  lost,
}: {
  readonly cluster: ClusterDocument;
  readonly lost: readonly string[];
}) {
  const read = usePolledRoute(
    "GET /v1/explain",
    { query: { lost: lost.join() } },
    { everyMs: 10_000, version: clusterFingerprintOf(cluster), isPrediction: true },
  );
  return <WhenLoaded read={read}>{(explained) => <PredictedOutcome explained={explained} />}</WhenLoaded>;
}

function PredictedOutcome({ explained }: { readonly explained: ExplanationDocument }) {
  const { lost, sentence, wayOut } = explained;
  const { tone, summary: words } = summarizeOutcome(explained);
  return (
    <>
      <section class={`verdict ${tone}`} aria-labelledby="outcome">
        <Icon name={tone} />
        <div>
          <p class="since">Without {formatList(lost)}</p>
          <h2 id="outcome">{words}</h2>
          {sentence !== `${words}.` && <p>{sentence}</p>}
          <ul class="points">
            {consequencesOf(explained).map((each) => (
              <li key={each}>{each}</li>
            ))}
          </ul>
          {wayOut !== null && (
            <div class="way-out">
              <h3>How to fix it</h3>
              <p>
                <TextWithCommands text={wayOut} />
              </p>
            </div>
          )}
        </div>
      </section>
      <p class="quiet">
        In the terminal: <Command text={`guacamole explain --lost ${lost.join()}`} />
      </p>
    </>
  );
}
