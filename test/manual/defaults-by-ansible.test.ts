/** Whoever sets a cluster up with the Ansible role, and chooses nothing, gets right results. */
import { describeDefaults } from "../support/defaults/describe-defaults.ts";
import { BY_ANSIBLE } from "../support/defaults/routes/by-ansible.ts";

describeDefaults(BY_ANSIBLE);
