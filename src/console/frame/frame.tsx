import { useEffect, useRef } from "preact/hooks";
import type { SessionDocument } from "../../api/console/session-documents.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { ActionPermission } from "../acting/action-button.tsx";
import { ActionDialog } from "../acting/action-dialog.tsx";
import { whyActionsAreDisabled } from "../acting/plans.ts";
import { type Timestamp, wallMs } from "../client/clock.ts";
import { notice, signOut } from "../client/session.ts";
import { openConsoleAt } from "../client/transfer-session.ts";
import { usePolledRoute } from "../client/use-read.ts";
import { writeAvailabilityOf } from "../now/verdict.ts";
import { Note, Status, WhenLoaded } from "../parts/blocks.tsx";
import { formatCount } from "../parts/format-text.ts";
import { Icon } from "../parts/icon.tsx";
import { AbsoluteTime, RelativeTime } from "../parts/time.tsx";
import { SCREENS, screen } from "./screens.ts";
import { ThemeButton } from "./theme.tsx";

/**
 * The header, navigation and footer around the current screen. It polls the cluster's status for all screens.
 */
export function Frame({ session }: { readonly session: SessionDocument }) {
  const read = usePolledRoute("GET /v1/cluster", {}, { everyMs: 1_000, deadlineMs: 4_000 });
  const { value: cluster, asked, isStale } = read;
  const { id, title, View } = screen.value;
  const verdict = cluster === null ? null : writeAvailabilityOf(cluster, isStale);
  const heading = useRef<HTMLHeadingElement>(null);
  const shownId = useRef(id);

  useEffect(() => {
    const titlePrefix = verdict === null || verdict.tone === "good" ? [] : [verdict.headline];
    document.title = [...titlePrefix, title, cluster?.name ?? "guacamole"].join(" · ");
    // When the screen changes, the focus moves to the heading, as it would after a link to another page.
    if (shownId.current !== id) heading.current?.focus();
    shownId.current = id;
  }, [id, verdict?.headline, cluster?.name]);

  const permission = {
    mayAct: session.scope === "operator",
    whyNot: cluster === null ? null : whyActionsAreDisabled(cluster, isStale),
  };
  return (
    <ActionPermission value={permission}>
      <div class="frame">
        <header>
          <button type="button" class="button skip" onClick={() => heading.current?.focus()}>
            Skip to the content
          </button>
          <p class="brand">
            <img src="/swagger/icon.svg" alt="" />
            guacamole
          </p>
          <div class="cluster">
            <strong>{cluster?.name}</strong>
            <span role="status">
              {verdict !== null && <Status tone={verdict.tone}>{verdict.headline}</Status>}
            </span>
            {!isStale && Boolean(cluster?.warnings.length) && (
              <a href="#/now">
                <Status tone={cluster?.warnings[0]?.severity === "critical" ? "bad" : "warn"}>
                  {formatCount(cluster?.warnings.length ?? 0, "warning")}
                </Status>
              </a>
            )}
          </div>
          <nav aria-label="Screens">
            {SCREENS.map((each) => (
              <a key={each.id} href={`#/${each.id}`} aria-current={each.id === id ? "page" : undefined}>
                <Icon name={each.id} />
                {each.title}
              </a>
            ))}
          </nav>
        </header>
        <main>
          <div class="screen-head">
            <h1 ref={heading} tabIndex={-1}>
              {title}
            </h1>
            {cluster !== null && !isStale && (
              <p class="quiet live">Live, as {cluster.freshness.answeredBy} sees it</p>
            )}
          </div>
          {notice.value !== null && <Note tone="plain">{notice.value}</Note>}
          {cluster === null || asked === null ? (
            <WhenLoaded read={read}>{() => null}</WhenLoaded>
          ) : (
            <>
              {isStale && <StaleBanner cluster={cluster} asked={asked} session={session} />}
              <div class={isStale ? "stack screen stale" : "stack screen"}>
                <View cluster={cluster} isStale={isStale} />
              </div>
              <ActionDialog cluster={cluster} />
            </>
          )}
        </main>
        <footer>
          <p>
            <bdi>{session.name ?? session.by}</bdi>
            <span class="quiet">{permission.mayAct ? "may operate" : "may only read"}</span>
          </p>
          <ThemeButton />
          <button type="button" class="button bare" onClick={() => void signOut()}>
            Sign out
          </button>
        </footer>
      </div>
    </ActionPermission>
  );
}

interface StaleBannerProps {
  readonly cluster: ClusterDocument;
  readonly asked: Timestamp;
  readonly session: SessionDocument;
}

/**
 * Warns that the screen shows stale data, and offers to open the console on the other members, which may have
 * current data.
 */
function StaleBanner({ cluster, asked, session }: StaleBannerProps) {
  const { answeredBy } = cluster.freshness;
  return (
    <div class="silence">
      <Note tone="warn">
        <p>
          <strong>
            {answeredBy} has not answered for <RelativeTime at={asked.at} />.
          </strong>{" "}
          This is how it was at <AbsoluteTime at={asked.at} />. Another member may know more.
        </p>
        {wallMs.value > Date.parse(session.expiresAt) && (
          <p>The session could not be renewed meanwhile, so you have to sign in there.</p>
        )}
        <div class="tools">
          {cluster.members
            .filter(({ name }) => name !== answeredBy)
            .map(({ name, apiAddress }) => (
              <button
                key={name}
                type="button"
                class="button"
                onClick={() => openConsoleAt(apiAddress, session.ticket)}
              >
                Open on {name}
              </button>
            ))}
        </div>
      </Note>
    </div>
  );
}
