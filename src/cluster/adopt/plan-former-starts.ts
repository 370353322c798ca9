/** The part of an adoption's plan that disables the former methods of starting PostgreSQL. */
import { describeHazard, describeUnknownUnits, hazardsNeedingAdministrator } from "./former-starts.ts";
import type { AdoptionHost, AdoptionInput } from "./host.ts";
import type { PlannedChange, PlanPart } from "./part.ts";

/**
 * Lists the files that guacamole changes on each host. Whatever only an administrator can disable is an
 * obstacle.
 */
export function planFormerStarts({ primary, others }: AdoptionInput): PlanPart {
  const hosts = [primary, ...others];
  return {
    changes: [...hosts.flatMap(startMethodChangesOn), BASE_FILE_CHANGE],
    warnings: hosts.flatMap(({ member, facts: { former } }) =>
      former.whyNoUnits === null ? [] : [`On ${member.name} ${describeUnknownUnits(former.whyNoUnits)}.`],
    ),
    obstacles: hosts.flatMap(({ member, data, facts: { former } }) =>
      // On a host with data, the part that checks the servers reports another HA manager, so it is not
      // reported twice.
      hazardsNeedingAdministrator(data == null ? former : { ...former, manager: null }).map(
        (hazard) => `On ${member.name}, ${describeHazard(hazard)}`,
      ),
    ),
  };
}

const BASE_FILE_CHANGE: PlannedChange = {
  member: null,
  subject: "postgresql.conf in the data directory",
  before: "starts a server",
  after: "starts none without guacamole",
  why: "pg_ctl or an old service would start a second primary. Copies from backups and pg_upgrade still start. Hosts that join later get the same protection, start.conf included",
};

function startMethodChangesOn({ member, facts: { former } }: AdoptionHost): readonly PlannedChange[] {
  return former.configurations.flatMap(({ file, isGuarded, isWritable, start }) => [
    ...(start === null || start.mode === "disabled" || !start.isWritable
      ? []
      : [
          {
            member: member.name,
            subject: start.file,
            before: start.mode,
            after: "disabled",
            why: "Debian's service and pg_ctlcluster would start a second primary. 'guacamole release' reverts this",
          },
        ]),
    ...(isGuarded || !isWritable
      ? []
      : [
          {
            member: member.name,
            subject: file,
            before: "starts a server",
            after: "is not read, and starts none",
            why: "Changes to it and to the files beside it have no effect any more, and Debian's tools no longer reach the data: pg_lsclusters says 'down'. It gets a note at its top, and one line at its end",
          },
        ]),
  ]);
}
