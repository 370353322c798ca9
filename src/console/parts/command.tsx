/** Components that show command lines with a button to copy them. */
import { useSignal } from "@preact/signals";
import { splitProseAndCommands, withLocalTimes } from "./format-text.ts";
import { Icon } from "./icon.tsx";

const FEEDBACK_DURATION_MS = 2_000;

/** Shows one command line with its copy button. */
export function Command({ text, isBlock = false }: { readonly text: string; readonly isBlock?: boolean }) {
  const feedback = useSignal("");
  const showFeedback = (message: string) => {
    feedback.value = message;
    setTimeout(() => (feedback.value = ""), FEEDBACK_DURATION_MS);
  };
  const copy = () =>
    navigator.clipboard.writeText(text).then(
      () => showFeedback("Copied"),
      () => showFeedback("Not copied: select it"),
    );
  return (
    <span class={isBlock ? "command block" : "command"}>
      <code>{text}</code>
      <button type="button" aria-label={`Copy ${text}`} onClick={() => void copy()}>
        <Icon name={feedback.value === "Copied" ? "copied" : "copy"} />
      </button>
      <span class={feedback.value === "Copied" ? "unseen" : ""} aria-live="polite">
        {feedback.value}
      </span>
    </span>
  );
}

/** Shows a text from the API, with each quoted command in it rendered as a `Command`. */
export function TextWithCommands({ text }: { readonly text: string }) {
  return (
    <>
      {splitProseAndCommands(text).map((part, at) =>
        at % 2 === 0 ? withLocalTimes(part) : <Command key={part} text={part} />,
      )}
    </>
  );
}
