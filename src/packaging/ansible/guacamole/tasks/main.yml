- name: Make each cluster of the play
  # What breaks one host is not tried on the next.
  any_errors_fatal: true
  block:
    - name: Ask the member, if there is one
      ansible.builtin.command: "{{ guacamole_status_command }}"
      register: guacamole_status
      # In the moment of a failover none is ready.
      until: guacamole_status.rc != 0 or guacamole_is_ready | bool or guacamole_status.attempts | default(1) >= 5
      retries: 6
      delay: 2
      check_mode: false
      changed_when: false
      failed_when: false

    - name: Note whether it is ready
      ansible.builtin.set_fact:
        # Ansible gives a missing program the code ENOENT. The same exit code of guacamole comes with a start time.
        guacamole_was_bare: "{{ guacamole_status.rc == 2 and guacamole_status.start is not defined }}"
        guacamole_was_member: "{{ guacamole_status.rc == 0 }}"
        guacamole_was_ready: "{{ guacamole_is_ready | bool }}"
        guacamole_cluster_name: "{{ guacamole_config.cluster.name | default('main') }}"

    - name: Ask the member for its release and its cluster's feature level
      ansible.builtin.command: guacamole {{ item }}
      loop: [--version, consensus --output json]
      register: guacamole_installed
      check_mode: false
      changed_when: false
      failed_when: false
      when: not guacamole_was_bare

    # The package would refuse too, but only when its host's turn has come.
    - name: Refuse a cluster from before 0.9.0, unless it is to run an earlier release
      ansible.builtin.fail:
        msg: >-
          This cluster has not finished an upgrade to 0.9.0. Nothing was changed. Either run the role with the package of each release up
          to 0.9.0 and then 'guacamole upgrade finish', or stop guacamole and PostgreSQL on all hosts, install the new package, and run
          'guacamole upgrade migrate' on each.
      when:
        - not guacamole_was_bare
        - guacamole_installed.results[1].rc == 0
        - (guacamole_installed.results[1].stdout | from_json).featureLevel < 11
        - guacamole_wanted_release is not search('(?<![0-9.])0[.][89][.]')

    - name: Require the files that are to be copied
      ansible.builtin.fail:
        msg: "{{ guacamole_secrets_dir }} lacks {{ guacamole_missing_secrets | join(', ') }}: this host's files name that in /etc/guacamole/secrets"
      when: guacamole_missing_secrets != []

    # Nothing runs there that could break.
    - name: Set up all hosts without guacamole at once
      ansible.builtin.include_tasks: host.yml
      when: guacamole_was_bare

    - name: Set up one host of each cluster after another, first those that are not ready
      ansible.builtin.include_tasks: turn.yml
      loop: "{{ range(guacamole_fellows | length) | list }}"
      loop_control:
        loop_var: guacamole_turn
      when: not guacamole_was_ready and not guacamole_was_bare

    - name: Set up one host of each cluster after another, then the ready ones
      ansible.builtin.include_tasks: turn.yml
      loop: "{{ range(guacamole_fellows | length) | list }}"
      loop_control:
        loop_var: guacamole_turn
      when: guacamole_was_ready

    # Only now: a new cluster forms when all its hosts run, and new sites wait for each other.
    - name: Wait for the cluster
      ansible.builtin.import_tasks: wait.yml
      when: not ansible_check_mode

    - name: Apply the spec
      ansible.builtin.import_tasks: apply-the-spec.yml
      when:
        - guacamole_spec_file != ""
        # In check mode there may be no cluster to ask yet.
        - inventory_hostname in (guacamole_ready_hosts if ansible_check_mode else guacamole_fellows)[:1]
        # In check mode the files that the spec may refer to have not been copied.
        - not (ansible_check_mode and guacamole_secret_copies is changed)
