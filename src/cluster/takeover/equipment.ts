/** What the other hosts need for the primary's data: packages of extensions, and places for tablespaces. */
import type { ExistingServer } from "../existing-server.ts";
import type { Takeover } from "./host.ts";
import type { PlanPart } from "./part.ts";

/** Where the server's tablespaces lie. */
export function tablespaceDirectories({ tablespaces }: ExistingServer): readonly string[] {
  return tablespaces.flatMap((each) => / \((\/.*)\)$/.exec(each)?.[1] ?? []);
}

/** An extension that the primary's own host lacks works nowhere, and is no obstacle. */
export function planEquipment({ server, primary, others }: Takeover): PlanPart {
  const needed = server.extensions.filter(
    (name) => primary.facts.equipment.extensions?.includes(name) ?? true,
  );
  const obstacles = others.flatMap(({ member, data, facts: { equipment } }) => {
    const missing = needed.filter((name) => equipment.extensions?.includes(name) === false);
    const closed = data === null ? equipment.closedDirectories : [];
    return [
      ...(missing.length === 0
        ? []
        : [
            `${member.name} lacks the extensions ${missing.join(", ")}, which would fail there. Install their packages.`,
          ]),
      ...(closed.length === 0
        ? []
        : [
            `${member.name} cannot keep its copies of the tablespaces in ${closed.join(", ")}. Create each directory there, for PostgreSQL's system user.`,
          ]),
    ];
  });
  return { obstacles };
}
