/** Whoever sets a cluster up with `form`, `join` and `init`, and chooses nothing, gets right results. */
import { describeDefaults } from "../../support/defaults/describe-defaults.ts";
import { copyLaws } from "../../support/defaults/laws/copy.ts";
import { BY_COMMANDS } from "../../support/defaults/routes/by-commands.ts";

describeDefaults(BY_COMMANDS, copyLaws);
