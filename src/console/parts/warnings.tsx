import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { Note } from "./blocks.tsx";
import { TextWithCommands } from "./command.tsx";
import { withLocalTimes } from "./format-text.ts";

/** Shows the warnings of `guacamole status`, each with its remedy. */
export function Warnings({ warnings }: Pick<ClusterDocument, "warnings">) {
  return (
    <>
      {warnings.map(({ code, severity, text, hint }) => (
        <Note key={text} tone={severity === "critical" ? "bad" : "warn"}>
          <p>{withLocalTimes(text)}</p>
          <p class="quiet">
            <TextWithCommands text={hint} /> <a href={`/remedies#${code}`}>More on {code}</a>
          </p>
        </Note>
      ))}
    </>
  );
}
