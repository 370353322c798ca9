/**
 * The part of an adoption's plan that checks whether the existing servers can become the cluster's primary
 * and its standbys.
 */
import type { ExistingServer } from "./existing-server.ts";
import { type AdoptionHost, type AdoptionInput, addressOf, standbyHosts } from "./host.ts";
import type { PlanPart } from "./part.ts";

/** Checks the servers on all hosts, and lists the standbys that are not on a member's host. */
export function planServers(adoption: AdoptionInput): PlanPart {
  const { server, others } = adoption;
  const standbys = standbyHosts(adoption);
  const externalStandbyNames = server.standbys
    .filter(({ address }) => !others.some((host) => host.data !== null && addressOf(host) === address))
    .map(({ name }) => name);
  return {
    changes: [
      {
        member: null,
        subject: "timeline",
        before: "the primary's",
        after: "the next one",
        why: "every primary starts as a standby, and is promoted. Standbys elsewhere need recovery_target_timeline = latest",
      },
    ],
    toDo: [
      ...(externalStandbyNames.length === 0
        ? []
        : [
            `These replicas are not on a member's host: ${externalStandbyNames.join(", ")}. They keep streaming as long as pg_hba.conf and the port allow it, but will not follow a new primary after a failover`,
          ]),
    ],
    obstacles: [
      ...(adoption.state.systemIdentifier === null ? [] : ["This cluster already has PostgreSQL data."]),
      ...primaryAdoptionObstacles(server),
      ...others.flatMap((host) => existingDataObstaclesOn(host, standbys.includes(host))),
    ],
  };
}

/** Returns a sentence for each other member that will be cloned, or whose standby will be adopted. */
export function describeOtherMembers(adoption: AdoptionInput): readonly string[] {
  const standbys = standbyHosts(adoption);
  return adoption.others.flatMap((host) => {
    const { name } = host.member;
    if (host.data === null) return [`${name} is cloned from the primary`];
    return standbys.includes(host) ? [`${name}: its standby is taken over as it is, and restarted once`] : [];
  });
}

function existingDataObstaclesOn(
  { member: { name }, data }: AdoptionHost,
  hasPrimarysData: boolean,
): readonly string[] {
  if (data === null) return [];
  if (data === undefined || !hasPrimarysData)
    return [`The data directory of ${name} has other files, which are never overwritten: rename it.`];
  if (data.serves === "primary")
    return [
      `The PostgreSQL on ${name} is a primary, too, and may have replaced this one. Find out which one has the commits that you need, and take that one over. Stop the other, and rename its data directory.`,
    ];
  return data.manager === null ? [] : [describeOtherManager(name, data.manager)];
}

function describeOtherManager(hostName: string, manager: string): string {
  const firstStep = manager.startsWith("patroni") ? "'patronictl pause --wait', then " : "";
  return `${manager} still manages the PostgreSQL on ${hostName === "" ? "this host" : hostName}, and would work against guacamole: ${firstStep}stop and disable its service.`;
}

/**
 * Returns the reasons why this server cannot become the cluster's primary. The supervisor checks them again
 * before it stops the server.
 */
export function primaryAdoptionObstacles({
  isStandby,
  hasSuperuser,
  settings,
  manager,
}: ExistingServer): readonly string[] {
  const walLevel = settings.find(({ name }) => name === "wal_level")?.value;
  return [
    ...(isStandby ? ["It is a standby. Take over its primary instead."] : []),
    ...(manager === null ? [] : [describeOtherManager("", manager)]),
    ...(hasSuperuser
      ? []
      : ["It has no superuser 'postgres' that can log in. Create it: CREATE ROLE postgres SUPERUSER LOGIN"]),
    ...(walLevel === "minimal"
      ? ["Its wal_level is minimal, which no standby can follow. Set it to replica, and restart it once."]
      : []),
  ];
}
