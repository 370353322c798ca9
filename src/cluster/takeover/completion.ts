/** What a takeover by release 0.3.0 left undone: settings that only the data directories have, and former ways to start the servers. */
import type { ExistingSetting } from "../existing-server.ts";
import { USED_BY_GUACAMOLE } from "../parameter-rules.ts";
import { namesOf, type ParameterLayers, type Parameters } from "../parameters.ts";
import { planFormerWays } from "./former-ways.ts";
import { serverOn, type Takeover } from "./host.ts";
import { shownSetting } from "./parameters.ts";
import type { PlannedChange, PlanPart } from "./part.ts";
import { adoptedLayers, type ReadServer, runsWith, textOf } from "./settings.ts";

export interface Completion extends Required<Pick<PlanPart, "changes" | "warnings" | "obstacles">> {
  /** They go into the spec. */
  readonly parameters: ParameterLayers;
}

/** That release wrote what a session on the Unix socket is shown, in place of the former value. */
function isMisread({ name, value }: ExistingSetting): boolean {
  return name === "archive_command" ? value === "(disabled)" : name.startsWith("tcp_") && value === "0";
}

/** Nothing that the spec says already is changed. */
export function planCompletion(takeover: Takeover): Completion {
  const { state, primary, others } = takeover;
  const inSpec = new Set(namesOf(state.spec.postgres?.parameters ?? {}));
  const isLeft = (setting: ExistingSetting) => !inSpec.has(setting.name);
  const left = (member: ReadServer["member"], server: ReadServer["server"]): ReadServer => ({
    member,
    server: {
      ...server,
      slots: [],
      settings: server.settings.filter((each) => isLeft(each) && !isMisread(each)),
    },
  });
  const standbys = others.flatMap((host) => {
    const server = serverOn(host);
    return server === null ? [] : [left(host.member, server)];
  });
  const parameters = adoptedLayers(left(primary.member, takeover.server), standbys);
  const misread = takeover.server.settings.filter((each) => isLeft(each) && isMisread(each));
  const former = planFormerWays(takeover);
  const isGuarded = [primary, ...others].every(({ facts }) => facts.isGuarded);
  return {
    parameters,
    changes: [
      ...intoSpec(null, parameters.cluster),
      ...[primary, ...others].flatMap(({ member }) => intoSpec(member.name, parameters.members?.[member.id])),
      ...standbys.flatMap((standby) => asOnPrimary(standby, parameters)),
      ...(former.changes ?? []).filter(({ member }) => member !== null || !isGuarded),
    ],
    warnings: [
      ...(misread.length === 0
        ? []
        : [
            `The takeover may have lost the values of ${misread.map(({ name }) => name).join(", ")}. Look them up in the former configuration, and set them with 'guacamole config set'.`,
          ]),
      ...(former.warnings ?? []),
      ...(isGuarded || [primary, ...others].some(({ facts }) => facts.former.configurations.length > 0)
        ? []
        : [
            "No former configuration is in /etc/postgresql. If the server had one elsewhere outside its data directory, rename that file: it still starts a server.",
          ]),
    ],
    obstacles: [
      ...others.flatMap(({ member, facts: { server } }) =>
        server.ok ? [] : [`The settings of ${member.name} cannot be read: ${server.error}.`],
      ),
      ...(former.obstacles ?? []),
    ],
  };
}

function intoSpec(member: string | null, parameters: Parameters = {}): readonly PlannedChange[] {
  return Object.entries(parameters).map(([name, value]) => ({
    member,
    subject: name,
    before: "in the data directory",
    after: `in the spec: ${shownSetting(name, value)}`,
    why:
      name === USED_BY_GUACAMOLE
        ? "it was never used; guacamole runs it when a member needs WAL from the archive"
        : "the value stays; 'guacamole config set' changes it, and ALTER SYSTEM of it is undone",
  }));
}

/** ALTER SYSTEM on the primary does not reach a standby. */
function asOnPrimary(
  { member, server }: ReadServer,
  { cluster, members }: ParameterLayers,
): readonly PlannedChange[] {
  return Object.entries(cluster ?? {}).flatMap(([name, value]) => {
    const isOwn = members?.[member.id]?.[name] !== undefined;
    if (isOwn || name === USED_BY_GUACAMOLE || runsWith(server, name, value)) return [];
    const running = server.parameters?.find((each) => each.name === name);
    const before = shownSetting(name, running === undefined ? "" : textOf(running)) || "(none)";
    return [
      {
        member: member.name,
        subject: name,
        before,
        after: shownSetting(name, value),
        why: "as on the primary",
      },
    ];
  });
}
