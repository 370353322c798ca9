- name: Make a cluster
  # What breaks one host is not tried on the next.
  any_errors_fatal: true
  block:
    - name: Set up one host after another
      ansible.builtin.include_tasks: host.yml
      loop: "{{ ansible_play_batch }}"
      loop_control:
        loop_var: guacamole_turn
      when: guacamole_turn == inventory_hostname

    # Only now: a new cluster forms when all its hosts run.
    - name: Wait for the cluster
      ansible.builtin.import_tasks: wait.yml
      when: not ansible_check_mode

    - name: Apply the spec
      ansible.builtin.import_tasks: spec.yml
      run_once: true
      # A check has nobody to ask where no cluster is yet.
      when: guacamole_spec_file != "" and (guacamole_was_ready or not ansible_check_mode)
