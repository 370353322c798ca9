- name: Wait until the member is ready ('journalctl -u guacamole' says what it waits for)
  ansible.builtin.command: "{{ guacamole_status_command }}"
  register: guacamole_status
  until: guacamole_is_ready | bool
  retries: "{{ guacamole_retries }}"
  delay: 2
  changed_when: false
