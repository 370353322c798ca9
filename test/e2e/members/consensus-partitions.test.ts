/** What clients of a group of three see while its network is cut, in one direction or both. */

import { afterAll, test } from "bun:test";
import { networkFaults } from "../../support/consensus/group-faults.ts";
import { repeatTrials } from "../../support/consensus/group-trial.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";

const refusal = NamespaceNetwork.refusal();
const network = refusal === null ? new NamespaceNetwork(3) : null;
afterAll(() => network?.remove());

test.skipIf(network === null)(
  `what clients see through partitions is linearizable, and no acknowledged write is lost${refusal === null ? "" : ` (${refusal})`}`,
  () =>
    repeatTrials((seed) => {
      if (network === null) throw new Error("there is a network");
      return { seed, hosts: network.hosts, faults: networkFaults(network) };
    }),
);
