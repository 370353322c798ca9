import type { FoundWarning } from "../../decision/monitoring/watched-warnings.ts";
import type { ClusterDocument } from "./cluster-documents.ts";

/** A warning of `status`. */
export type Warning = FoundWarning<ClusterDocument["warnings"][number]["code"]>;
