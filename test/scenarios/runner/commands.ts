/** What a scenario may say after `> `. */
import type { RestartStrategy } from "../../../src/cluster/members/restart.ts";
import type { EpochState } from "../../../src/cluster/safety/epoch-state.ts";
import { endMember, type Host } from "../../simulation/control-plane/host.ts";
import type { Story } from "./story.ts";

type Command = (story: Story, args: readonly string[]) => void;

/** How long a member may take in a planned restart. */
const RESTART_MS_MAX = 60_000;

export const COMMANDS: Readonly<Record<string, Command>> = {
  initialize: onEach((story, { id: memberId }) => {
    const options = { encoding: "UTF8", locale: "C.UTF-8" };
    story.ask({ kind: "initialize", memberId, operationId: story.world.newOperationId(), options });
  }),
  switchover: onEach((story, { id: targetId }) => {
    const { epoch } = reignOf(story);
    story.ask({ kind: "begin-switchover", targetId, operationId: story.world.newOperationId(), epoch });
  }),
  // A member's name, and in how many seconds.
  schedule: (story, [name = "", seconds]) =>
    story.ask({
      kind: "schedule-switchover",
      scheduleId: story.world.newOperationId(),
      primaryId: reignOf(story).primaryId,
      targetId: story.host(name).id,
      dueAtMs: story.world.nowMs + 1_000 * Number(seconds),
    }),
  unschedule: (story) => {
    const scheduleId = story.world.latest.scheduledSwitchover?.id ?? "";
    story.ask({ kind: "cancel-switchover", scheduleId, reason: null });
  },
  restart: restart("auto"),
  "restart-in-place": restart("in-place"),
  steer: (story, [word]) => {
    const operationId = story.world.latest.restart?.operationId ?? "";
    story.ask({
      kind: "steer-restart",
      operationId,
      wish: word === "pause" || word === "resume" ? word : "cancel",
    });
  },
  // What every configuration says of `max_connections` from now on; running servers keep what they have.
  "want-connections": ({ world }, [count]) => {
    for (const { postgres } of world.hosts) postgres.maxConnections.wanted = Number(count);
  },
  // Every how many seconds the maintenance window opens, and for how many.
  window: (story, [every, seconds]) => {
    const { spec, generation } = story.world.latest;
    const maintenance = {
      schedule: `every ${every}s`,
      durationMs: 1_000 * Number(seconds),
      restartPending: true,
    };
    story.ask({ kind: "change-spec", generation, spec: { ...spec, maintenance } });
  },
  // Seconds by which every host's wall clock jumps.
  "shift-clocks": ({ world }, [seconds]) => {
    for (const host of world.hosts) host.wallOffsetMs += 1_000 * Number(seconds);
  },
  // Words that say why.
  pause: (story, words) => story.ask({ kind: "pause", reason: words.join(" ") }),
  resume: (story) => story.ask({ kind: "resume", reason: null }),
  reinitialize: operation("reinitialize-member"),
  stop: operation("stop-member"),
  start: operation("start-member"),
  remove: operation("remove-member"),
  join: (story, [name = ""]) => story.join(name),
  replace: onEach((story, host) => story.join(host.name, host)),
  // A member's name, and what is wanted of its vote.
  vote: (story, [name = "", word]) => {
    const voting = word === "voter" || word === "learner" ? word : "auto";
    story.ask({ kind: "set-member-voting", memberId: story.host(name).id, voting });
  },
  // A leader that is wrong about a healthy primary.
  "fence-needlessly": (story) =>
    story.ask(
      { kind: "fence", epoch: reignOf(story).epoch, reason: "member-lost", preferredId: null },
      "a mistake",
    ),
  "kill-postmaster": onEach((_, { postgres }) => postgres.crash()),
  "power-off": onEach((story, host) => story.powerOff(host)),
  boot: onEach((story, host) => story.boot(host)),
  "kill-member": onEach((_, host) => endMember(host)),
  "start-member": onEach((story, host) => story.startMember(host)),
  // The first is cut from all that follow.
  cut: (story, [name = "", ...others]) =>
    story.cut(
      story.host(name),
      others.map((other) => story.host(other)),
    ),
  "cut-off": onEach((story, host) => story.cut(host, story.world.hosts)),
  heal: ({ world }) => world.network.mendAll(),
  stall: onEach((story, host) => story.stalled.add(host)),
  unstall: onEach((story, host) => story.stalled.delete(host)),
  "break-disk": onEach((_, { postgres }) => {
    postgres.isDiskStuck = true;
    postgres.crash();
  }),
  "mend-disk": onEach((_, { postgres }) => {
    postgres.isDiskStuck = false;
  }),
  occupy: onEach((_, { supervisor }) => {
    supervisor.isOccupied = true;
  }),
  // A number of commits.
  write: (story, [count]) => story.write(Number(count)),
  // Milliseconds.
  run: (story, [durationMs]) => story.run(Number(durationMs)),
  settle: (story) => story.settle(),
  // Words of a line.
  until: (story, words) => story.until(words.join(" ")),
  show: (story) => story.show(),
  "show-group": ({ narrator }) => narrator.showGroup(),
};

/** A command that takes members' names. */
function onEach(act: (story: Story, host: Host) => void): Command {
  return (story, names) => {
    if (names.length === 0) throw new Error("this command needs a member's name");
    for (const name of names) act(story, story.host(name));
  };
}

function operation(kind: "reinitialize-member" | "stop-member" | "start-member" | "remove-member"): Command {
  return onEach((story, { id }) =>
    story.ask({ kind, memberId: id, operationId: story.world.newOperationId() }),
  );
}

/** Takes members' names; none: all. */
function restart(strategy: RestartStrategy): Command {
  return (story, names) => {
    const hosts = names.length === 0 ? story.world.hosts : names.map((name) => story.host(name));
    const targets = hosts.map(({ id, postgres }) => ({ memberId: id, instance: `${postgres.server}-0` }));
    const how = { strategy, isPendingOnly: false, mayStall: false, timeoutMs: RESTART_MS_MAX };
    story.ask({ kind: "plan-restart", operationId: story.world.newOperationId(), targets, ...how });
  };
}

function reignOf({ world }: Story): EpochState {
  const { reign } = world.latest;
  if (reign === null) throw new Error("this command needs a primary");
  return reign;
}
