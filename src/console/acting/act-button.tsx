/** The buttons that change something. Each only opens the dialog. */
import { signal } from "@preact/signals";
import { type ComponentChildren, createContext } from "preact";
import { useContext } from "preact/hooks";
import type { Act } from "./plans.ts";

/** Whether the session's scope may change anything, and why that is impossible now. */
export const Acting = createContext<{ readonly mayAct: boolean; readonly whyNot: string | null }>({
  mayAct: false,
  whyNot: null,
});

/** The wish that the dialog shows. Null: it is closed. */
export const wish = signal<Act | null>(null);

interface Props {
  readonly act: Act;
  /** The member that it stands beside, for screen readers. */
  readonly of?: string;
  readonly isSmall?: boolean;
  readonly children: ComponentChildren;
}

/** Nothing for a session that may only read. */
export function ActButton({ act, of, isSmall = false, children }: Props) {
  const { mayAct, whyNot } = useContext(Acting);
  if (!mayAct) return null;
  return (
    <button
      type="button"
      class={isSmall ? "button small" : "button"}
      disabled={whyNot !== null}
      title={whyNot ?? undefined}
      onClick={() => (wish.value = act)}
    >
      {children}
      {of !== undefined && <span class="unseen"> {of}</span>}
    </button>
  );
}
