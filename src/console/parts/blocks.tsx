/** The basic components from which every screen is built. */
import type { ComponentChildren } from "preact";
import { useId } from "preact/hooks";
import type { PolledAnswer } from "../client/use-read.ts";
import type { Tone } from "./format-text.ts";
import { Icon } from "./icon.tsx";
import { AbsoluteTime } from "./time.tsx";

interface WithChildren {
  readonly children: ComponentChildren;
}

/**
 * Shows a state as a short text, with the icon and the colour of its `tone` (good, warning, bad and so on).
 */
export function Status({ tone, children }: WithChildren & { readonly tone: Tone }) {
  return (
    <span class={`status ${tone}`}>
      <Icon name={tone} />
      <span>{children}</span>
    </span>
  );
}

/** A titled section of a screen. The controls in `tools` are shown beside the title. */
export function Card({
  title,
  tools,
  children,
}: WithChildren & { readonly title: string; readonly tools?: ComponentChildren }) {
  const id = useId();
  return (
    <section class="card" aria-labelledby={id}>
      <div class="card-head">
        <h2 id={id}>{title}</h2>
        {tools !== undefined && <div class="tools">{tools}</div>}
      </div>
      {children}
    </section>
  );
}

/** A highlighted message that the user should read. */
export function Note({ tone, children }: WithChildren & { readonly tone: Tone }) {
  return (
    <div class={`note ${tone}`}>
      <Icon name={tone} />
      <div>{children}</div>
    </div>
  );
}

/** One labelled value in a list with the CSS class `tiles`. */
export function Tile({
  label,
  value,
  children,
}: Partial<WithChildren> & { readonly label: string; readonly value: ComponentChildren }) {
  return (
    <div class="tile">
      <dt>{label}</dt>
      <dd class="tile-value">{value}</dd>
      <dd class="quiet">{children}</dd>
    </div>
  );
}

/**
 * A progress bar. It is hidden from screen readers, because a text beside it says the same.
 * @param share the filled fraction, from 0 to 1.
 */
export function ProgressBar({
  share,
  from = 0,
  tone = "plain",
}: {
  readonly share: number;
  readonly from?: number;
  readonly tone?: Tone;
}) {
  const percent = (part: number) => `${100 * Math.min(1, Math.max(0, part))}%`;
  return (
    <span class={`bar ${tone}`} aria-hidden="true">
      <span style={{ marginLeft: percent(from), width: percent(share) }} />
    </span>
  );
}

/**
 * Shows the value of a polled read. A missing value is shown as loading or as an error, and a stale value is
 * labelled as stale, so that neither looks current.
 */
export function WhenLoaded<Value>({
  read,
  children,
}: {
  readonly read: PolledAnswer<Value>;
  readonly children: (value: Value) => ComponentChildren;
}) {
  const { value, asked, failure, isStale } = read;
  if (value === null && failure === null) return <p class="quiet asking">Asking…</p>;
  const isOutdated = failure !== null || isStale;
  return (
    <>
      {isOutdated && (
        <div class={value === null ? undefined : "overdue"}>
          <Note tone="unknown">
            {failure?.text ?? "The member has not answered yet."}
            {asked !== null && (
              <>
                {" "}
                This is how it was at <AbsoluteTime at={asked.at} />.
              </>
            )}
          </Note>
        </div>
      )}
      {value !== null && <div class={isOutdated ? "stack stale" : "stack"}>{children(value)}</div>}
    </>
  );
}
