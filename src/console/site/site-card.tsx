import type { SiteDocument } from "../../api/site/site-documents.ts";
import { LabelledLine } from "../now/member-card.tsx";
import { Status } from "../parts/blocks.tsx";
import { formatTimeSpan } from "../parts/format-text.ts";
import { renderLag } from "../parts/member-state.tsx";

/** The card that represents the other site, or the remote primary, in the diagram of the members. */
export function SiteCard({ site }: { readonly site: SiteDocument }) {
  const { other, source, head, hosts, isStreaming, lagBytes, heardAgoMs, problem } = site;
  const tone = isStreaming === true ? "good" : isStreaming === null ? "unknown" : "bad";
  return (
    <div class={`member is-${tone}`}>
      <div class="member-head">
        <h3>{other ?? "Source"}</h3>
        <span class="tag">{head === null ? "standby cluster" : "remote primary"}</span>
        <Status tone={tone}>
          {isStreaming === null ? "unknown" : isStreaming ? "streaming" : "not streaming"}
        </Status>
      </div>
      <dl class="facts">
        <LabelledLine label={source === null ? "Servers" : "Address"}>
          {source ?? hosts.join(", ")}
        </LabelledLine>
        <LabelledLine label="Lag">{renderLag(lagBytes)}</LabelledLine>
        {problem !== null && heardAgoMs !== null && (
          <LabelledLine label="Last contact">{formatTimeSpan(heardAgoMs)} ago</LabelledLine>
        )}
        {problem !== null && <LabelledLine label="Problem">{problem}</LabelledLine>}
      </dl>
    </div>
  );
}
