/** Whoever sets a cluster up with `init = "auto"`, and chooses nothing, gets right results. */
import { describeDefaults } from "../../support/defaults/describe-defaults.ts";
import { unlistedHostLaws } from "../../support/defaults/laws/strange-hosts.ts";
import { BY_BOOTSTRAP, CLUSTER_SECRET } from "../../support/defaults/routes/by-bootstrap.ts";

describeDefaults(BY_BOOTSTRAP, unlistedHostLaws(CLUSTER_SECRET));
