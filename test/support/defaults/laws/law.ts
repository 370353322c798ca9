import type { DefaultCluster } from "../default-cluster.ts";

/** Declares the tests of one subject. They judge by what an application gets, and leave a cluster whose members all run. */
export type Laws = (
  law: (sentence: string, check: (cluster: DefaultCluster) => Promise<void>) => void,
) => void;
