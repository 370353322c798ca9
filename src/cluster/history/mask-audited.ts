/** Below feature level 6 the audit trail stores commands and connection strings in clear (`audit.ts`). They are masked for whoever reads. */
import type { AuditedValue } from "../command.ts";
import { isCarrier, MASK } from "../spec/secrets.ts";

/** The name at the end of a parameter's path. It may have dots of its own. */
const PARAMETER =
  /^spec\.(?:postgres\.parameters\.(?:cluster|primary|standby|members\.[^.]+)|declared\..+?\.(?:settings|databaseSettings\.[^.]+))\.(.+)$/;
/** A name with a text as its value, in JSON that may be cut off anywhere. */
const NAMED_TEXT = /"([\w.$]+)":"(?:[^"\\]|\\.)*"?/g;

/** The value as it is stored from feature level 6 on. */
export function maskAudited({ path, before, after }: AuditedValue): AuditedValue {
  const isHidden = isCarrier(PARAMETER.exec(path)?.[1] ?? "");
  const mask = (json: string | null) => {
    if (json === null) return null;
    if (isHidden) return JSON.stringify(MASK);
    return json.replace(NAMED_TEXT, (all, name: string) => (isCarrier(name) ? `"${name}":"${MASK}"` : all));
  };
  return { path, before: mask(before), after: mask(after) };
}
