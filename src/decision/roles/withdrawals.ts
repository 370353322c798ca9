/** Decides which planned steps take access away, so that their failure is never taken for a minor one. */
import type {
  CatalogStatement,
  DeclaredProblem,
  ObservedCatalog,
  ObservedRole,
  RoleAttributes,
} from "../../cluster/roles/catalog.ts";
import { ROLE_FLAGS } from "../../cluster/roles/declared.ts";

/** Returns the field `isWithdrawal` for the problem that keeps these steps from being carried out. */
export function withdrawalFieldOf(
  steps: readonly { readonly statement: CatalogStatement }[],
  observed: ObservedCatalog,
): Pick<DeclaredProblem, "isWithdrawal"> {
  return steps.some(({ statement }) => isWithdrawal(statement, observed)) ? { isWithdrawal: true } : {};
}

function isWithdrawal(statement: CatalogStatement, { roles }: ObservedCatalog): boolean {
  switch (statement.kind) {
    case "alter-role": {
      const role = roles.get(statement.role);
      return role !== undefined && restricts(statement.attributes, role);
    }
    case "inherit-role":
      return !statement.inherits;
    case "limit-database":
      return statement.connectionLimit === 0;
    default:
      return statement.kind === "drop-role" || statement.kind.startsWith("revoke-");
  }
}

/** Checks whether attributes that differ from the role's take something from it. */
function restricts(changed: RoleAttributes, role: ObservedRole): boolean {
  const { password, validUntil, connectionLimit } = changed;
  return (
    ROLE_FLAGS.some((flag) => changed[flag] === false) ||
    connectionLimit === 0 ||
    (password !== undefined && role.password !== null) ||
    (typeof validUntil === "string" && (role.validUntil === null || validUntil < role.validUntil))
  );
}
