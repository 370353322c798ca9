/** Whoever sets a cluster up with `init = "auto"`, and chooses nothing, gets right results. */
import { describeDefaults } from "../../support/defaults/describe-defaults.ts";
import { BY_BOOTSTRAP } from "../../support/defaults/routes/by-bootstrap.ts";

describeDefaults(BY_BOOTSTRAP);
