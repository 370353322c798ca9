/**
 * Handles the settings whose values the sender of a spec has read from files. They are treated as secrets,
 * whatever their names are.
 */
import { parseParameterName } from "../../cluster/parameters/parameters.ts";
import { isSecretSetting } from "../../cluster/spec/secrets.ts";
import { includesScope } from "../http/access.ts";
import { conflictingValueProblem, type SpecCall } from "./section.ts";

const SETTINGS_FROM_FILES_MAX = 1_000;

/**
 * Reads the query parameter `fromFiles`. Returns the field to add to the Raft command (`change`), the
 * recorded and the new names together (`all`), and notices for the sender.
 * @throws {ApiProblem} 422 if there would be too many names.
 */
export function parseFromFilesQuery({ state, caller: { scopes } }: SpecCall, sent = "") {
  const sentNames = new Set(sent.split(",").flatMap((name) => parseParameterName(name) ?? []));
  const newNames = [...sentNames].filter((name) => !isSecretSetting(state, name));
  const allNames = [...(state.fromFiles ?? []), ...newNames];
  // A caller with only the scope `viewer` may send a spec for comparison, but must not change the list of
  // secrets.
  if (newNames.length === 0 || !(includesScope(scopes, "operator") || includesScope(scopes, "access")))
    return { change: {}, all: allNames, notices: [] };
  if (allNames.length > SETTINGS_FROM_FILES_MAX)
    throw conflictingValueProblem(
      newNames.join(", "),
      `at most ${SETTINGS_FROM_FILES_MAX} names can have values from files`,
    );
  const notice = `Values that are read from files count as secrets, and are masked from now on: ${newNames.join(", ")}.`;
  return { change: { fromFiles: newNames }, all: allNames, notices: [notice] };
}
