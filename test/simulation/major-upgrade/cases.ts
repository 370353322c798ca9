/** What is enumerated: in which cluster, at which moment of an upgrade, what befalls whom. */
import type { Change } from "../../../src/cluster/command.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";

interface Shape {
  readonly size: number;
  readonly isAsync?: true;
  /** What its last member is. One that is absent is named in `clone`. */
  readonly last?: "witness" | "absent";
  readonly hasWayBack: boolean;
}

const SHAPES = {
  quorum: { size: 3, hasWayBack: true },
  async: { size: 3, isAsync: true, hasWayBack: true },
  alone: { size: 1, hasWayBack: false },
  witness: { size: 3, last: "witness", hasWayBack: false },
  "async-witness": { size: 3, isAsync: true, last: "witness", hasWayBack: true },
  absent: { size: 5, last: "absent", hasWayBack: true },
} as const satisfies Record<string, Shape>;

const OF_WAY_BACK = ["way-back", "finished", "ending", "rolled-back"] as const;
const MOMENTS = [
  ...(["checking", "stopping", "upgrading", "relinking", "undoing", "committed", "completing"] as const),
  ...OF_WAY_BACK,
];
export type Moment = (typeof MOMENTS)[number];

const HARMS = ["power-cut", "member-killed", "supervisor-killed", "cut-off"] as const;
const VICTIMS = ["primary", "standby", "kept", "leader"] as const;
export type Harm = (typeof HARMS)[number];
export type Victim = (typeof VICTIMS)[number];
/** `storm`: all faults of `../control-plane`, one after the other. `rollback`: an operator asks for it as soon as there is a way back. */
export type Fault = `${Harm} ${Victim}` | "all-power-cut" | "cancel" | "rollback" | "storm";

export interface Case {
  readonly shape: keyof typeof SHAPES;
  readonly moment: Moment;
  readonly fault: Fault;
}

export const shapeOf = ({ shape }: Pick<Case, "shape">): Shape => SHAPES[shape];

function casesOf(shape: Case["shape"]): readonly Case[] {
  const { size, last, hasWayBack } = shapeOf({ shape });
  const standbys = size - 1 - Number(last !== undefined) - Number(hasWayBack);
  const isThere = { primary: true, standby: standbys > 0, kept: hasWayBack, leader: size > 1 };
  const harms = VICTIMS.filter((each) => isThere[each]).flatMap((victim) =>
    HARMS.map((harm) => `${harm} ${victim}` as const),
  );
  const moments = MOMENTS.filter((moment) => hasWayBack || !OF_WAY_BACK.some((each) => each === moment));
  return moments.flatMap((moment) => {
    const mayRollBack = hasWayBack && (moment === "committed" || moment === "completing");
    const faults: readonly Fault[] = [
      ...harms,
      "all-power-cut",
      "cancel",
      "storm",
      ...(mayRollBack ? (["rollback"] as const) : []),
    ];
    return faults.map((fault) => ({ shape, moment, fault }));
  });
}

export const CASES = (Object.keys(SHAPES) as Case["shape"][]).flatMap(casesOf);

export const nameOf = ({ shape, moment, fault }: Case): string => `${shape} ${moment} ${fault}`;

/** The moment that begins with this change. */
export function momentAfter(change: Change, { upgrade, wayBack }: ClusterState): Moment | null {
  if (change.kind === "end-way-back") return "finished";
  if (upgrade == null) return wayBack == null ? null : "way-back";
  if (upgrade.phase === "starting") return upgrade.goal === "rollback" ? "rolled-back" : "committed";
  return upgrade.phase === "rehearsing" ? null : upgrade.phase;
}
