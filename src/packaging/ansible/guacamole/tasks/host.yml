# Also after an earlier run that broke a host, or with one that Ansible does not reach.
- name: Require that all members are ready, since this one may restart (guacamole_force goes on without)
  ansible.builtin.command: "{{ guacamole_status_command }}"
  register: guacamole_status
  until: guacamole_are_all_ready | bool
  retries: "{{ guacamole_retries }}"
  delay: 2
  changed_when: false
  when: guacamole_was_ready and not ansible_check_mode and not guacamole_force | bool

- name: Read the present guacamole.toml, if there is one
  ansible.builtin.slurp:
    src: /etc/guacamole/guacamole.toml
  register: guacamole_present
  no_log: true
  failed_when: false

# Members use it only when a host joins, so a wrong one would show much later.
- name: Refuse another secret
  ansible.builtin.fail:
    msg: guacamole_secret is not the one in this member's file. To change it, run on all hosts with -e guacamole_force=true
  when:
    - guacamole_was_member and not guacamole_force | bool
    - (guacamole_present.content | default('') | b64decode) is search('(?m)^secret = ')
    - (guacamole_present.content | b64decode) is not search('(?m)^secret = .' ~ (guacamole_secret | string | to_json(ensure_ascii=false))[1:-1] | regex_escape ~ '[\x22\x27]')

# An upgrade of the package restarts guacamole.
- name: Install the package
  ansible.builtin.import_tasks: package.yml

# The package is accepted beside a stopped cluster, whose member would then fail at each start.
- name: Refuse to start a member that needs 'guacamole upgrade migrate'
  ansible.builtin.command: runuser -u postgres -- guacamole upgrade migrate --check
  register: guacamole_migration
  changed_when: false
  # Any other failure is for the later steps to report.
  failed_when: guacamole_migration.rc == 3
  when: guacamole_present.content is defined and not guacamole_was_member and not ansible_check_mode

- name: Copy what guacamole.toml refers to
  ansible.builtin.import_tasks: files.yml

# The directory is not created, because its disk may not be mounted.
- name: Give the WAL disk to PostgreSQL's user
  ansible.builtin.file:
    path: "{{ guacamole_config.postgres['wal-disk'] }}"
    owner: postgres
  when: guacamole_config.postgres['wal-disk'] is defined and not ansible_check_mode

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

# A member keeps its old certificate if the new one is unusable, so the fault would show only when the old one expires.
- name: Require that the copied files are usable
  ansible.builtin.command: guacamole doctor
  changed_when: false
  when: guacamole_secrets != [] and guacamole_was_ready and guacamole_file is not changed and not ansible_check_mode

# A run may have ended between the file and the restart.
- name: Look whether the file is newer than the process
  ansible.builtin.shell: >-
    started=$(systemctl show --value --property=ExecMainStartTimestamp guacamole);
    test "$(stat --format=%Y /etc/guacamole/guacamole.toml)" -gt "$(date --date="$started" +%s)"
  environment: { TZ: UTC, LC_ALL: C }
  register: guacamole_newer
  check_mode: false
  changed_when: false
  failed_when: false

- name: Start guacamole, or restart it for a changed file
  ansible.builtin.systemd:
    name: guacamole
    enabled: true
    state: "{{ 'restarted' if guacamole_file is changed or guacamole_newer.rc == 0 else 'started' }}"
  # In check mode the unit has not been installed.
  when: not (ansible_check_mode and guacamole_file is changed)

- name: Wait before the next host
  ansible.builtin.import_tasks: wait.yml
  when: guacamole_was_ready and not ansible_check_mode

# Wait even in a cluster that accepts no writes: the next restart must not lose the quorum.
- name: Wait until the member is with a majority again
  ansible.builtin.command: "{{ guacamole_status_command }}"
  register: guacamole_status
  until: guacamole_status.rc == 0
  retries: "{{ guacamole_retries }}"
  delay: 2
  changed_when: false
  when: guacamole_was_member and not guacamole_was_ready and not ansible_check_mode
