# guacamole and pgBackRest reread these automatically, so none of them needs a restart.
- name: Make the directory for secrets
  ansible.builtin.file:
    path: /etc/guacamole/secrets
    state: directory
    owner: root
    group: postgres
    mode: "0750"
  when: guacamole_secrets != []

- name: Copy certificates, keys and passwords
  ansible.builtin.copy:
    src: "{{ guacamole_secrets_dir }}/{{ item }}"
    dest: /etc/guacamole/secrets/{{ item }}
    owner: root
    group: postgres
    mode: "0640"
  loop: "{{ guacamole_secrets }}"
  register: guacamole_secret_copies
  # Its result has each file's checksum.
  no_log: true
  diff: false

- name: Copy the spec
  ansible.builtin.copy:
    src: "{{ guacamole_spec_file }}"
    dest: /etc/guacamole/spec.yaml
    owner: root
    group: postgres
    mode: "0640"
  # It may hold passwords.
  diff: false
  when: guacamole_spec_file != ""

- name: Write pgBackRest's file
  ansible.builtin.template:
    src: pgbackrest.conf.j2
    dest: "{{ guacamole_config.backup['config-file'] | default('/etc/pgbackrest.conf') }}"
    owner: root
    group: postgres
    mode: "0640"
  # It may hold the keys of a store.
  diff: false
  when: guacamole_pgbackrest != {} and guacamole_config.backup.stanza is defined
