import type { SpecChangeDocument } from "../../api/spec/spec-documents.ts";

/** The list is limited because one version may declare thousands of roles. */
const CHANGES_SHOWN_MAX = 100;
const CHARACTERS_SHOWN_MAX = 4_000;

/** Shows what one version of the spec has removed and added. */
export function SpecDifference({ changes }: { readonly changes: readonly SpecChangeDocument[] }) {
  if (changes.length === 0) return <p class="quiet">No setting differs.</p>;
  return (
    <>
      <ul class="difference">
        {changes.slice(0, CHANGES_SHOWN_MAX).map(({ path, at, before, after }) => (
          <li>
            <code>{at === null ? path : `${path}[${at}…]`}</code>
            <DiffSide word="before" value={before} />
            <DiffSide word="after" value={after} />
          </li>
        ))}
      </ul>
      {changes.length > CHANGES_SHOWN_MAX && (
        <p class="quiet">And {changes.length - CHANGES_SHOWN_MAX} more.</p>
      )}
    </>
  );
}

function DiffSide({ word, value }: { readonly word: "before" | "after"; readonly value: unknown }) {
  if (value === null || value === undefined || (Array.isArray(value) && value.length === 0)) return null;
  const text = typeof value === "string" ? value : JSON.stringify(value, null, 2);
  return (
    <div class={word}>
      <span aria-hidden="true">{word === "before" ? "−" : "+"}</span>
      <span class="unseen">{word}:</span>
      <bdi>{text.length > CHARACTERS_SHOWN_MAX ? `${text.slice(0, CHARACTERS_SHOWN_MAX)}…` : text}</bdi>
    </div>
  );
}
