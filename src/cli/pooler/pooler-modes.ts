/** The modes of pooling on the command line. */
import type { PoolerDocument } from "../../api/pooler/pooler-documents.ts";
import { describeModeChange, TRANSACTION_POOLING_BREAKS } from "../../cluster/pooler/mode-notices.ts";
import { DEFAULT_POOLER, type PoolerSpec, type PoolMode } from "../../cluster/pooler/pooler-spec.ts";

type Settings = PoolerDocument["settings"];

/** A mode for the cluster, or with `role` for that role. Null takes a role's own mode back. */
export type ModeChoice =
  | { readonly mode: PoolMode; readonly role?: undefined }
  | { readonly mode: PoolMode | null; readonly role: string };

/** The part of the request. Only a member that shows `isModeChosen` knows that field. */
export function bodyOfChoice({ mode, role }: ModeChoice, { isModeChosen }: Settings) {
  if (role !== undefined) return { roles: { [role]: { mode } } };
  return { mode, ...(isModeChosen === false ? { isModeChosen: true } : {}) };
}

/** What the choice will do, before it is sent. The answer has the same, from the cluster as it is then. */
export function foresee({ mode, role }: ModeChoice, { settings, hosts }: PoolerDocument): string[] {
  const before = modesOf(settings);
  const after: PoolerSpec =
    role === undefined
      ? { ...before, mode }
      : { ...before, roles: { ...before.roles, [role]: mode === null ? {} : { mode } } };
  const notices = describeModeChange(
    before,
    after,
    hosts.flatMap(({ pools }) => pools ?? []),
  );
  return [...new Set([...notices, ...(mode === "transaction" ? [TRANSACTION_POOLING_BREAKS] : [])])];
}

/** For the first line of `pooler show`. */
export function renderMode({ mode, isModeChosen }: Settings): string {
  return `${mode} pooling${isModeChosen === false ? " (not chosen)" : ""}`;
}

/** A line for each mode that roles have as their own. */
export function renderOwnModes(settings: Settings): string[] {
  const own = Object.entries(settings.roles ?? {}).filter(([, { mode }]) => mode !== undefined);
  return [...Map.groupBy(own, ([, { mode }]) => mode)].map(
    ([mode, roles]) =>
      `${mode} pooling for ${roles
        .map(([role]) => role)
        .toSorted()
        .join(", ")}`,
  );
}

function modesOf({ mode, isModeChosen, roles = {} }: Settings): PoolerSpec {
  const own = Object.entries(roles).flatMap(([role, { mode }]) =>
    mode === undefined ? [] : [[role, { mode }]],
  );
  return {
    ...DEFAULT_POOLER,
    mode,
    ...(isModeChosen === true ? { isChosen: true } : {}),
    roles: Object.fromEntries(own),
  };
}
