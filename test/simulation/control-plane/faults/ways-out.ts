/**
 * Hosts that are lost for good, and an operator who reads why the leader waits and does what is printed beside it. Whatever is printed must
 * end the wait (F10).
 */
import type { ClusterSpec } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { holdRemedyOf } from "../../../../src/decision/hold-remedies.ts";
import { isReason } from "../../../../src/decision/reasons.ts";
import type { Group } from "../group.ts";
import { type Host, isAlive } from "../host.ts";
import type { World } from "../world.ts";

/** So long somebody waits for what may continue, or be given up, by itself. */
const READING_MS = 40_000;
/** So long after it what was printed must have helped. */
const WAITED_MS_MAX = 80_000;
/** So long a loss stays accepted. */
const ACCEPTED_MS = 300_000;
const ASKED = "somebody follows what is printed";

/** A command that is printed, and what it does. @returns false where it is refused. */
type Commands = Readonly<Record<string, (leader: Host) => boolean>>;

export class WaysOut {
  readonly #world: World;
  readonly #group: Group;
  #reason = "";
  #waitedMs = 0;
  /** For how long each reason was shown since somebody followed it, with others between. */
  readonly #shownMs = new Map<string, number>();
  readonly #followed = new Set<string>();

  constructor(world: World, group: Group) {
    this.#world = world;
    this.#group = group;
  }

  /** By what stands in the text between the quotation marks. */
  readonly #commands: Commands = {
    "guacamole resume": () => this.#group.agree({ kind: "resume", reason: null }, ASKED),
    "guacamole failover": () => {
      const { reign } = this.#world.latest;
      if (reign === null) return false;
      const ended = { kind: "fence", epoch: reign.epoch, reason: "operator", preferredId: null } as const;
      return this.#group.agree(ended, ASKED);
    },
    "guacamole failover --accept-loss": (leader) => this.#acceptLoss(leader),
    "guacamole topology set --on-quorum-loss degrade": () =>
      this.#setDurability({ mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "degrade" }),
    "guacamole topology set --synchronous-standbys": () =>
      this.#setDurability({ mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "block" }),
    "guacamole member set NAME --failover yes": () =>
      this.#world.latest.members
        .filter(({ tags }) => tags.isNoFailover)
        .every(({ id }) =>
          this.#group.agree({ kind: "set-member-tags", memberId: id, tags: { isNoFailover: false } }, ASKED),
        ),
    "guacamole operation cancel": () => {
      const operationId = this.#world.latest.restart?.operationId;
      return (
        operationId !== undefined &&
        this.#group.agree({ kind: "steer-restart", operationId, wish: "cancel" }, ASKED)
      );
    },
    "guacamole switchover --cancel": () => {
      const scheduleId = this.#world.latest.scheduledSwitchover?.id;
      return (
        scheduleId !== undefined &&
        this.#group.agree({ kind: "cancel-switchover", scheduleId, reason: null }, ASKED)
      );
    },
  };

  /** Some time has passed since everything works again that is left. */
  run(passedMs: number): void {
    const { leader } = this.#world;
    const reason = this.#group.isLed && isAlive(leader) ? (leader.process.decision?.reason ?? "") : "";
    const wayOut = isReason(reason) ? holdRemedyOf(reason, true) : null;
    if (reason !== this.#reason) {
      this.#reason = reason;
      this.#waitedMs = 0;
    }
    if (wayOut === null) return;
    this.#waitedMs += passedMs;
    const shownMs = (this.#shownMs.get(reason) ?? 0) + passedMs;
    this.#shownMs.set(reason, shownMs);
    if (this.#waitedMs > WAITED_MS_MAX)
      this.#world.broken(
        "F10",
        `'${reason}' does not end${this.#followed.has(reason) ? " by what is printed" : ""}: ${wayOut}`,
      );
    if (shownMs > READING_MS) this.#follow(leader, reason, wayOut);
  }

  /** Of several commands somebody takes any. What starts with "Start" cannot be done: nobody is left to be started. */
  #follow(leader: Host, reason: string, wayOut: string): void {
    const printed = [...wayOut.matchAll(/'(guacamole [^']+)'/g)].map(([, command = ""]) => command);
    const known = printed.filter((command) => this.#commands[command] !== undefined);
    this.#followed.add(reason);
    this.#shownMs.set(reason, 0);
    if (known.length === 0) return;
    const command = this.#world.chance.pick(known);
    this.#world.note(`somebody follows '${reason}': ${command}`);
    if (this.#commands[command]?.(leader) !== true)
      this.#world.broken("F10", `'${command}' is printed for '${reason}', and is refused`);
  }

  #setDurability(durability: ClusterSpec["durability"]): boolean {
    const { spec, generation }: ClusterState = this.#world.latest;
    return this.#group.agree({ kind: "change-spec", generation, spec: { ...spec, durability } }, ASKED);
  }

  /** As `guacamole failover --accept-loss` does: it shows what could be lost, and accepts that. */
  #acceptLoss(leader: Host): boolean {
    const { process } = leader;
    const { reign } = this.#world.latest;
    if (process === null || reign === null) return false;
    const { offer } = process.explain();
    if (offer === null) {
      // With all data gone, only a backup helps.
      this.#world.isBeyondHelp = !this.#world.hosts.some((host) => this.#mayBecomePrimary(host));
      return this.#world.isBeyondHelp;
    }
    const { timeline, lsn } = offer.position;
    const loss = { epoch: reign.epoch, memberId: offer.memberId, position: { timeline, lsn } };
    const expiresAtMs = this.#world.wallMs(leader) + ACCEPTED_MS;
    return this.#group.agree({ kind: "accept-loss", ...loss, expiresAtMs }, ASKED);
  }

  #mayBecomePrimary({ id, isUp, postgres }: Host): boolean {
    const found = this.#world.latest.members.find((each) => each.id === id);
    return isUp && postgres.isOpen && found !== undefined && found.isLeaving !== true;
  }
}
