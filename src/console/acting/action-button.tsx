/** The buttons that change the cluster. A button only opens the confirmation dialog. */
import { signal } from "@preact/signals";
import { type ComponentChildren, createContext } from "preact";
import { useContext } from "preact/hooks";
import type { ConsoleAction } from "./plans.ts";

/**
 * `mayAct` says whether the session's scope allows changes. `whyNot` says why no change is possible at the
 * moment, and is null otherwise.
 */
export const ActionPermission = createContext<{ readonly mayAct: boolean; readonly whyNot: string | null }>({
  mayAct: false,
  whyNot: null,
});

/** The action that the dialog shows, or null if the dialog is closed. */
export const dialogAction = signal<ConsoleAction | null>(null);

interface Props {
  readonly act: ConsoleAction;
  /** The name of the member that the button belongs to, for screen readers. */
  readonly of?: string;
  readonly isSmall?: boolean;
  readonly children: ComponentChildren;
}

/** Renders nothing for a read-only session. */
export function ActionButton({ act, of, isSmall = false, children }: Props) {
  const { mayAct, whyNot } = useContext(ActionPermission);
  if (!mayAct) return null;
  return (
    <button
      type="button"
      class={isSmall ? "button small" : "button"}
      disabled={whyNot !== null}
      title={whyNot ?? undefined}
      onClick={() => (dialogAction.value = act)}
    >
      {children}
      {of !== undefined && <span class="unseen"> {of}</span>}
    </button>
  );
}
