/** Whoever sets a cluster up with `adopt`, and chooses nothing, gets right results. */
import { describeDefaults } from "../../support/defaults/describe-defaults.ts";
import { BY_ADOPTION } from "../../support/defaults/routes/by-adoption.ts";

describeDefaults(BY_ADOPTION);
