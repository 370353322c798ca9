/** File systems that are frozen, as for a snapshot: reads go on, and writes wait. */
import { ROLES } from "../scene.ts";
import { atMoment, lasting, leadingTo, MOMENTS, PAUSES, silence } from "../strike.ts";
import { action, type Subject } from "../subject.ts";

const freezeDisk = action({
  name: "freeze-disk",
  kind: "trouble",
  weight: 7,
  choices: {
    on: ["primary", "primary", "primary", ...ROLES],
    disk: ["data", "data", "own", "both"],
    // The longest outlasts the time for which `status` may be wrong.
    seconds: [...PAUSES, "30"],
    when: MOMENTS,
  },
  company: ({ when }) => leadingTo(when),
  causes: ({ cast }, chosen) => silence([cast[chosen.on]], chosen),
  run: (scene, { on, disk, seconds, when }) =>
    atMoment(scene, when, () => {
      const disks = disk === "both" ? (["data", "own"] as const) : [disk];
      return lasting(seconds, ...disks.map((each) => scene.cast[on].freezeDisk(each)));
    }),
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [freezeDisk] });
