- name: Ask the member, if there is one
  ansible.builtin.command: "{{ guacamole_status_command }}"
  register: guacamole_status
  check_mode: false
  changed_when: false
  failed_when: false

- name: Note whether it is ready
  ansible.builtin.set_fact:
    guacamole_was_ready: "{{ guacamole_is_ready | bool }}"

# An upgrade of the package restarts guacamole.
- name: Install the package
  ansible.builtin.import_tasks: package.yml

- name: Write guacamole.toml
  ansible.builtin.template:
    src: guacamole.toml.j2
    dest: /etc/guacamole/guacamole.toml
    owner: root
    group: postgres
    mode: "0640"
    validate: guacamole doctor --config %s
  # It holds the secret.
  diff: false
  register: guacamole_file

- name: Start guacamole, or restart it for a changed file
  ansible.builtin.systemd:
    name: guacamole
    enabled: true
    state: "{{ 'restarted' if guacamole_file is changed else 'started' }}"
  # A check has not installed the unit.
  when: not (ansible_check_mode and guacamole_file is changed)

- name: Wait before the next host
  ansible.builtin.import_tasks: wait.yml
  when: guacamole_was_ready and not ansible_check_mode
