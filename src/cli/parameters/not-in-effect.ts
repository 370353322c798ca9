/**
 * Checks whether a change of parameters has taken effect on the members that are running and have answered.
 */
import type { ParametersDocument } from "../../api/parameters/parameter-documents.ts";
import { CliError, EXIT } from "../client/exit-code.ts";

type MemberParameter = ParametersDocument["parameters"][number]["members"][number];

/** Selects the members that a change is for. Without `role` and `member`, the change is for all members. */
export interface Layer {
  readonly role?: "primary" | "standby" | undefined;
  readonly member?: string | undefined;
}

/** The reason why one parameter is not in effect on one member. */
interface Obstacle {
  readonly name: string;
  readonly member: string;
  /** True if waiting will not help, so that somebody has to act. */
  readonly isLasting: boolean;
  readonly why: string;
  readonly hint: string;
}

/**
 * Returns an error that explains why values are not in effect. Its exit code is `failed` if somebody has to
 * act, and `unknown` if the values may still take effect. Returns null if each value is in effect, or only
 * waits for a restart.
 */
export function notInEffectErrorOf(document: ParametersDocument, layer: Layer): CliError | null {
  const obstacles = document.parameters.flatMap(({ name, members }) =>
    members
      .filter(({ member, role }) => (layer.member ?? member) === member && (layer.role ?? role) === role)
      .flatMap((value) => {
        const obstacle = obstacleOf(document, name.toLowerCase(), value);
        return obstacle === null ? [] : [{ name, member: value.member, ...obstacle }];
      }),
  );
  const first = obstacles.find(({ isLasting }) => isLasting) ?? obstacles[0];
  if (first === undefined) return null;
  const sentences = [...Map.groupBy(obstacles, ({ name, why }) => `${name} ${why}`).values()].map(
    describeObstacles,
  );
  const message = `The change is committed, but ${sentences.join("; ")}.`;
  return new CliError(first.isLasting ? EXIT.failed : EXIT.unknown, message, first.hint);
}

function describeObstacles(obstaclesWithSameReason: readonly Obstacle[]): string {
  return `${obstaclesWithSameReason[0]?.name} is not in effect on ${obstaclesWithSameReason.map(({ member }) => member).join(", ")}: ${obstaclesWithSameReason[0]?.why}`;
}

function obstacleOf(
  { drift, alterSystem = [], fileErrors, unapplied = [] }: ParametersDocument,
  name: string,
  { member, desired, source, pendingRestart, isDrifting }: MemberParameter,
): Omit<Obstacle, "name" | "member"> | null {
  const isRemovedButActive = desired === null && source === "guacamole" && !pendingRestart;
  if (!isDrifting && !isRemovedButActive) return null;
  const isAltered =
    source === "alter-system" || alterSystem.some((each) => each.member === member && each.name === name);
  if (isDrifting && isAltered && drift === "report")
    return {
      isLasting: true,
      why: "ALTER SYSTEM overrides it, also after a restart",
      hint: `Run ALTER SYSTEM RESET ${name} on ${member}, and then 'guacamole member reload ${member}'. Or have all such values reverted: 'guacamole config drift correct'.`,
    };
  const hint =
    "The value takes effect automatically afterwards. 'guacamole status' shows what members wait for.";
  const laggingMember = unapplied.find((each) => each.member === member);
  if (laggingMember !== undefined)
    return { isLasting: false, why: `it is not applied yet (${laggingMember.why})`, hint };
  if (!isDrifting) return null;
  if (isAltered)
    return { isLasting: false, why: "the value set with ALTER SYSTEM is not reverted yet", hint };
  const fileError = fileErrors.find((each) => each.member === member);
  // Without an error in the files, PostgreSQL has read the value and merely shows a derived one, such as a
  // size for `wal_buffers = -1`.
  if (fileError === undefined) return null;
  return {
    isLasting: true,
    why: `PostgreSQL rejects ${fileError.file}:${fileError.line} (${fileError.error})`,
    hint: `Correct that line, and then run 'guacamole member reload ${member}'.`,
  };
}
