/** Whoever sets a cluster up with the Helm chart, and chooses nothing, gets right results. */
import { describeDefaults } from "../support/defaults/describe-defaults.ts";
import { lateServiceLaws } from "../support/defaults/laws/late-service.ts";
import { BY_CHART } from "../support/defaults/routes/by-chart.ts";

describeDefaults(BY_CHART, lateServiceLaws);
