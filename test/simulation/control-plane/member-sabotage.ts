/** What is broken on purpose between a member and the supervisor beside it. */
import { isNeededByEpoch } from "../../../src/cluster/state.ts";
import type { SupervisorRequest } from "../../../src/supervisor/socket/protocol.ts";
import { wording } from "../../support/wording/wording.ts";
import type { Host } from "./host.ts";
import type { Invariants } from "./invariants.ts";
import type { MemberProcess } from "./member-process.ts";
import type { World } from "./world.ts";

export class MemberSabotage {
  readonly #world: World;
  readonly #host: Host;

  constructor(world: World, host: Host) {
    this.#world = world;
    this.#host = host;
  }

  /** A member that a rule names gets the bare backup. */
  afterAClone(): void {
    const { sabotage, backups, latest } = this.#world;
    if (sabotage !== "give-a-named-member-a-backup" || !isNeededByEpoch(latest, this.#host.id)) return;
    if (backups.newest !== null) this.#host.postgres.copyFrom(backups.newest);
  }

  /** A primary without a leader is stopped, or its clients are sent away. */
  beforeALook(invariants: Invariants, process: MemberProcess): void {
    const { postgres, supervisor } = this.#host;
    const { sabotage } = this.#world;
    if (postgres.kind !== "primary" || this.#world.hasMajority(this.#host)) return;
    if (sabotage === "let-clients-go-without-a-leader") invariants.letClientsGo(this.#host);
    if (sabotage !== "stop-a-primary-without-a-leader") return;
    const stop = { kind: "stop", mode: "immediate", deadlineMs: 0 } as const;
    invariants.checkAction(this.#host, process, stop);
    supervisor.perform(stop, () => {});
  }
}

/** A standby that has yet to follow the newest epoch seems to have only the WAL that it has replayed. */
export function hidesUnreplayedWal({ sabotage, latest: { reign } }: World, { supervisor }: Host): boolean {
  const hasYetToFollow = reign?.fence === null && supervisor.promises.walEpoch < reign.epoch;
  return sabotage === "follow-by-the-replayed-position" && hasYetToFollow;
}

/** A server that replays towards its minimum recovery point seems to have no more WAL. */
export function hidesStartingReplay({ sabotage }: World, { postgres }: Host): boolean {
  return sabotage === "follow-by-the-minimum-recovery-point" && !postgres.replay.isOpen;
}

/** Another request than the one that was made. */
export function insteadOfRequest(
  { sabotage, chance, latest, hosts }: World,
  { supervisor, name }: Host,
  request: SupervisorRequest,
): SupervisorRequest {
  if (sabotage === "ignore-the-epoch-of-timelines" && request.kind === "clone") {
    // Trusts timeline numbers, as if the data could follow as it is.
    const { epoch, timelines, source, replace } = request;
    const { settings } = supervisor;
    if (replace?.includes(wording("was-written-under")) !== true || settings === null) return request;
    return { kind: "configure", epoch, timelines, settings: { ...settings, upstream: source } };
  }
  if (sabotage === "clone-from-who-is-behind" && request.kind === "clone" && request.replace !== null) {
    const other = hosts.find((each) => each.name !== name && each.address !== request.source.host);
    return other === undefined ? request : { ...request, source: { ...request.source, host: other.address } };
  }
  if (sabotage === "clone-without-a-reason" && request.kind === "rewind" && chance.is(0.1)) {
    const { epoch, timelines, source } = request;
    const { clusterId } = latest;
    return { kind: "clone", clusterId, epoch, timelines, source, replace: "it is quicker" };
  }
  return request;
}
