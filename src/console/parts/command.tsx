/** Components that show command lines with a button to copy them. */
import { useSignal } from "@preact/signals";
import { Icon } from "./icon.tsx";
import { splitAdvice } from "./words.ts";

const TOLD_MS = 2_000;

/** Shows one command line with its copy button. */
export function Command({ text, isBlock = false }: { readonly text: string; readonly isBlock?: boolean }) {
  const told = useSignal("");
  const tell = (words: string) => {
    told.value = words;
    setTimeout(() => (told.value = ""), TOLD_MS);
  };
  const copy = () =>
    navigator.clipboard.writeText(text).then(
      () => tell("Copied"),
      () => tell("Not copied: select it"),
    );
  return (
    <span class={isBlock ? "command block" : "command"}>
      <code>{text}</code>
      <button type="button" aria-label={`Copy ${text}`} onClick={() => void copy()}>
        <Icon name={told.value === "Copied" ? "copied" : "copy"} />
      </button>
      <span class={told.value === "Copied" ? "unseen" : ""} aria-live="polite">
        {told.value}
      </span>
    </span>
  );
}

/** Shows a text from the API, with each quoted command in it rendered as a `Command`. */
export function Advice({ text }: { readonly text: string }) {
  return (
    <>{splitAdvice(text).map((part, at) => (at % 2 === 0 ? part : <Command key={part} text={part} />))}</>
  );
}
