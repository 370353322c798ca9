/**
 * The part of an adoption's plan that checks what the hosts need for the primary's data: PostgreSQL's
 * programs, the packages of extensions, directories for tablespaces, and readable files.
 */
import type { ExistingServer } from "./existing-server.ts";
import type { AdoptionHost, AdoptionInput, DataRequirements } from "./host.ts";
import type { PlanPart } from "./part.ts";

/** Returns the server's major version and the directories of its tablespaces. */
export function dataRequirementsOf({ version, tablespaces }: ExistingServer): DataRequirements {
  const directories = tablespaces.flatMap((each) => / \((\/.*)\)$/.exec(each)?.[1] ?? []);
  return { major: Number.parseInt(version, 10), directories };
}

/**
 * Reports each missing prerequisite as an obstacle. An extension that the primary's host lacks too is no
 * obstacle, because it does not work before the adoption either.
 */
export function planPrerequisites({ server, primary, others }: AdoptionInput): PlanPart {
  const neededExtensions = server.extensions.filter(
    (name) => primary.facts.equipment.extensions?.includes(name) ?? true,
  );
  const obstacles = others.flatMap(({ member, data, facts: { equipment } }) => {
    const missingExtensions = neededExtensions.filter(
      (name) => equipment.extensions?.includes(name) === false,
    );
    const unwritableDirectories = data === null ? equipment.closedDirectories : [];
    return [
      ...(equipment.whyNoPrograms === null ? [] : [`On ${member.name}, ${equipment.whyNoPrograms}.`]),
      ...(missingExtensions.length === 0
        ? []
        : [
            `${member.name} lacks the extensions ${missingExtensions.join(", ")}, which would fail there. Install their packages.`,
          ]),
      ...(unwritableDirectories.length === 0
        ? []
        : [
            `${member.name} cannot keep its copies of the tablespaces in ${unwritableDirectories.join(", ")}. Create each directory there, for PostgreSQL's system user.`,
          ]),
    ];
  });
  const unreadableObstacles = [primary, ...others].flatMap(({ member, facts: { equipment } }) =>
    equipment.unreadable.length === 0
      ? []
      : [
          `On ${member.name}, PostgreSQL's system user cannot read ${equipment.unreadable.slice(0, 10).join(", ")}, so clones, rewinds and backups would fail. Move that out of the data directory, or give it to that user.`,
        ],
  );
  return {
    warnings: separateWalWarnings(primary, others),
    obstacles: [...obstacles, ...unreadableObstacles],
  };
}

/** Warns that a clone does not get the primary's separate WAL directory, which is usually a disk of its own. */
function separateWalWarnings(primary: AdoptionHost, others: readonly AdoptionHost[]): readonly string[] {
  const { walDirectory } = primary.facts;
  const clones = others.filter(({ data }) => data === null).map(({ member }) => member.name);
  return walDirectory === undefined || clones.length === 0
    ? []
    : [
        `${primary.member.name} has its WAL in ${walDirectory}, but on ${clones.join(", ")} it will be inside the data directory, whose disk needs room for it, unless their files have [postgres] wal-disk.`,
      ];
}
