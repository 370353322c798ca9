/**
 * Names the libraries that a change takes out of `shared_preload_libraries`. A new value replaces the whole
 * list, so somebody who adds one library easily drops the others.
 */
import type { ClusterState } from "../state.ts";
import { type ServerAnswer, SHARED_PRELOAD_LIBRARIES, settingNamed } from "./check-parameters.ts";
import { type ParameterLayers, parametersOf } from "./parameters.ts";
import { librariesInSetting } from "./setting-list.ts";

const NOTICE_PREFIX = `${SHARED_PRELOAD_LIBRARIES}: this removes `;

export function isRemovedLibrariesNotice(notice: string): boolean {
  return notice.startsWith(NOTICE_PREFIX);
}

/**
 * Returns one notice for each group of members that lose the same libraries.
 * @param servers the running servers, which also know the libraries that `postgresql.conf` lists.
 */
export function describeRemovedLibraries(
  { members, spec }: Pick<ClusterState, "members" | "spec">,
  after: ParameterLayers,
  servers: readonly ServerAnswer[],
): readonly string[] {
  const losses = members.flatMap(({ id, name, kind, isLeaving }) => {
    const [oldValue, newValue] = [spec.postgres?.parameters, after].map(
      (layers) => parametersOf(layers, id, "standby")?.[SHARED_PRELOAD_LIBRARIES],
    );
    if (kind !== "data" || isLeaving === true || oldValue === newValue) return [];
    const answer = servers.find(({ memberId }) => memberId === id)?.answer;
    const loaded = answer && settingNamed(answer, SHARED_PRELOAD_LIBRARIES)?.setting;
    const removed = librariesIn(oldValue).union(librariesIn(loaded)).difference(librariesIn(newValue));
    const libraries = [...removed].join(", ");
    const isUnknown = oldValue === undefined && answer === undefined;
    if (removed.size === 0 && !isUnknown) return [];
    const what = isUnknown ? "any other library that postgresql.conf lists" : libraries;
    // Without a value in the spec, the one in `postgresql.conf` applies again, and no server reports that one.
    const exception = newValue === undefined ? ", unless postgresql.conf lists them" : "";
    return [{ name, text: `${what} at the next start${exception}` }];
  });
  return [...Map.groupBy(losses, ({ text }) => text)].map(
    ([text, group]) =>
      `${NOTICE_PREFIX}${text} (on ${group.map(({ name }) => name).join(", ")}). An extension that needs a removed library makes statements fail, so drop it first, or keep its library in the list.`,
  );
}

/** Returns the libraries of a value. `$libdir/pgaudit.so` and `pgaudit` are the same library. */
function librariesIn(value = ""): ReadonlySet<string> {
  return new Set(librariesInSetting(value).map((name) => name.replace(/^\$libdir\/|\.so$/g, "")));
}
