/** The logs that take too long for `beside-releases.test.ts`. */
import { describeBesideReleases } from "./beside-releases.ts";

describeBesideReleases("slow");
