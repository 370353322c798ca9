/** Whoever sets a cluster up with Compose, and chooses nothing, gets right results. */
import { describeDefaults } from "../support/defaults/describe-defaults.ts";
import { BY_COMPOSE } from "../support/defaults/routes/by-compose.ts";

describeDefaults(BY_COMPOSE);
