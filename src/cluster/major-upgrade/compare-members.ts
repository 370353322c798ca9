/**
 * Compares the data checksums and PostgreSQL builds of the members before a major upgrade. A standby that
 * takes part combines the primary's new control file with its own data pages, and must run the result with
 * its own binaries.
 */
import type { UpgradeFacts } from "./major-upgrade.ts";

/** One member that takes part in the upgrade. */
export interface ComparedMember {
  readonly name: string;
  /** Whether the member's data has checksums. Null if that is not known. */
  readonly hasChecksums: boolean | null;
  readonly build: UpgradeFacts["build"];
}

/**
 * Returns objections and notes, each as a clause. An objection refuses the upgrade, and includes its remedy.
 * A note says what is lost, or what is not known.
 */
export function compareMembers(
  to: number,
  primary: ComparedMember,
  standbys: readonly ComparedMember[],
): { readonly objections: readonly string[]; readonly notes: readonly string[] } {
  const [objections, notes]: [string[], string[]] = [[], []];
  for (const { name, hasChecksums, build } of standbys) {
    if (hasChecksums === false && primary.hasChecksums === true)
      objections.push(
        `${name} has no data checksums but ${primary.name} does, so ${name} could not read its tables after the upgrade. Run pg_checksums --enable on it, or have it cloned again with --clone ${name}`,
      );
    else if (hasChecksums === true && primary.hasChecksums === false)
      notes.push(`${name} loses its data checksums, since ${primary.name} has none`);
    else if (hasChecksums !== true && primary.hasChecksums !== false)
      notes.push(
        `the data checksums of ${name} and ${primary.name} are not compared, since a member does not report them. If SHOW data_checksums differs, ${name} needs --clone`,
      );
    const differences = Object.entries(build).flatMap(([property, value]) => {
      const primaryValue = primary.build[property] ?? value;
      return primaryValue === value
        ? []
        : [`'${property}' is ${value} there, and ${primaryValue} on ${primary.name}`];
    });
    if (differences.length > 0)
      objections.push(
        `PostgreSQL ${to} on ${name} could not run the new data: ${differences.join(", ")}. Install the same build on both`,
      );
  }
  return { objections, notes };
}
