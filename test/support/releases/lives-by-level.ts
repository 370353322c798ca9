/** The lives that the previous release can live through. */
import type { Life } from "../first-release/life.ts";
import { livesOfFirstRelease } from "../first-release/lives.ts";
import { livesOfLevel5, livesOfLevel6 } from "./later-lives.ts";
import { livesOfLevel7 } from "./level-7-lives.ts";
import { livesOfLevel8 } from "./level-8-lives.ts";
import { livesOfLevel9 } from "./level-9-lives.ts";
import { livesOfLevel10 } from "./level-10-lives.ts";
import { livesOfLevel11 } from "./level-11-lives.ts";

/** The name of a life is also the path of its recorded log. */
function inFolder(folder: string, lives: Readonly<Record<string, Life>>): Readonly<Record<string, Life>> {
  return Object.fromEntries(Object.entries(lives).map(([name, life]) => [`${folder}/${name}`, life]));
}

/** Together they have each kind of change that the previous release knows. */
export function allLives(): Readonly<Record<string, Life>> {
  return {
    ...livesOfFirstRelease(),
    ...livesOfLevel5(),
    ...livesOfLevel6(),
    ...inFolder("level-7", livesOfLevel7()),
    ...inFolder("level-8", livesOfLevel8()),
    ...inFolder("level-9", livesOfLevel9()),
    ...inFolder("level-10", livesOfLevel10()),
    ...inFolder("level-11", livesOfLevel11()),
  };
}
