/** Waits for the roles and databases of a spec that was just applied, and reports those that have failed. */
import { DECLARED_WAIT_MS_MAX, type DeclaredDocument } from "../client/await-declared.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines, withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { waitUntil } from "../client/wait.ts";

const PROBLEMS_LISTED_MAX = 10;

interface Declaration extends DeclaredDocument {
  readonly noun: "role" | "database";
  readonly name: string;
  readonly isChanged: boolean;
  readonly isWithdrawal: boolean;
}

/**
 * Waits while the primary makes progress with the changed declarations, and warns of each that is not in effect.
 * An unchanged withdrawal that has failed counts too, because this may be the repetition of a failed `apply`.
 *
 * @param paths the sections or paths that were sent. Nothing is awaited unless `declared` is among them.
 * @param generation the version of the spec that the command has created, or null if it has changed nothing.
 * @throws {CliError} `failed` if the primary cannot carry out a declaration that takes access away.
 */
export async function awaitDeclarationsOfSpec(
  ports: CliPorts,
  client: Client,
  paths: readonly string[],
  generation: number | null,
): Promise<void> {
  if (!paths.some((path) => /^declared(\.|$)/.test(path))) return;
  // An unchanged declaration is pending too if an earlier command has given up waiting for it.
  const pendingIn = (all: readonly Declaration[]) =>
    all.filter(({ state, isChanged, isWithdrawal }) => state === "pending" && (isChanged || isWithdrawal));
  const unmet = await waitUntil(
    ports,
    DECLARED_WAIT_MS_MAX,
    () => readUnmetDeclarations(client, generation),
    (all) => pendingIn(all).length === 0,
    (all) => `${pendingIn(all).length} ${pendingIn(all)[0]?.reason}`,
  );
  const hasFailed = ({ state, isWithdrawal }: Declaration) => state === "impossible" && isWithdrawal;
  ports.terminal.err(renderLines(describeAll(unmet.filter((each) => each.isChanged && !hasFailed(each)))));
  const [first, ...others] = describeAll(unmet.filter(hasFailed));
  if (first === undefined) return;
  throw new CliError(
    EXIT.failed,
    `The spec is saved, but access that it takes away remains. ${first}`,
    "The primary tries again until it works, or until you change the spec.",
    null,
    others,
  );
}

async function readUnmetDeclarations(client: Client, generation: number | null): Promise<Declaration[]> {
  const { roles } = await client.get("/v1/access/roles");
  const { databases } = await client.get("/v1/access/databases");
  return [
    // A drop that was ordered with `role drop` is no part of a spec file.
    ...roles.filter(({ isOnce }) => isOnce !== true).map((each) => ({ ...each, noun: "role" as const })),
    ...databases.map((each) => ({ ...each, noun: "database" as const })),
  ]
    .filter(({ state }) => state !== "in-force")
    .map(({ noun, name, state, reason, wish, hasUnmetWithdrawal, generation: since }) => ({
      noun,
      name,
      state,
      reason,
      isChanged: since === generation,
      // The primary marks only what it has tried, but a role's drop is always a withdrawal.
      isWithdrawal: hasUnmetWithdrawal === true || (noun === "role" && wish.state === "absent"),
    }));
}

function describeAll(declarations: readonly Declaration[]): string[] {
  const lines = declarations.slice(0, PROBLEMS_LISTED_MAX).map(({ noun, name, state, reason }) => {
    const outcome = state === "impossible" ? "cannot be applied in full" : "is not confirmed by the primary";
    return withoutControls(`The ${noun} ${name} ${outcome}: ${reason ?? state}`);
  });
  const more = declarations.length - lines.length;
  return more === 0
    ? lines
    : [...lines, `There are ${more} more: see 'guacamole role list' and 'guacamole database list'.`];
}
