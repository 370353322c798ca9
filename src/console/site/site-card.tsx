import type { SiteDocument } from "../../api/site/site-documents.ts";
import { Fact } from "../now/member-card.tsx";
import { Status } from "../parts/blocks.tsx";
import { renderSpan } from "../parts/format-text.ts";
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
        <Fact label={source === null ? "Servers" : "Address"}>{source ?? hosts.join(", ")}</Fact>
        <Fact label="Lag">{renderLag(lagBytes)}</Fact>
        {problem !== null && heardAgoMs !== null && (
          <Fact label="Last contact">{renderSpan(heardAgoMs)} ago</Fact>
        )}
        {problem !== null && <Fact label="Problem">{problem}</Fact>}
      </dl>
    </div>
  );
}
