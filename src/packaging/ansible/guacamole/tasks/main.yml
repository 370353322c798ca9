- name: Make a cluster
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
        guacamole_was_member: "{{ guacamole_status.rc == 0 }}"
        guacamole_was_ready: "{{ guacamole_is_ready | bool }}"

    - name: Set up one host after another, first those that are not ready
      ansible.builtin.include_tasks: host.yml
      loop: "{{ ansible_play_batch }}"
      loop_control:
        loop_var: guacamole_turn
      when: guacamole_turn == inventory_hostname and not guacamole_was_ready

    - name: Set up one host after another, then the ready ones
      ansible.builtin.include_tasks: host.yml
      loop: "{{ ansible_play_batch }}"
      loop_control:
        loop_var: guacamole_turn
      when: guacamole_turn == inventory_hostname and guacamole_was_ready

    # Only now: a new cluster forms when all its hosts run.
    - name: Wait for the cluster
      ansible.builtin.import_tasks: wait.yml
      when: not ansible_check_mode

    - name: Apply the spec
      ansible.builtin.import_tasks: apply-the-spec.yml
      # A check has nobody to ask where no cluster is yet.
      when:
        - guacamole_spec_file != ""
        - inventory_hostname in (guacamole_ready_hosts if ansible_check_mode else ansible_play_batch)[:1]
