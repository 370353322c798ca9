name: Bug report
description: guacamole does something wrong, or not what its manual says.
body:
  - type: markdown
    attributes:
      value: >-
        This report is public. Report a vulnerability privately, as `SECURITY.md` describes.
  - type: textarea
    id: what-happened
    attributes:
      label: What happened
      description: Give the commands that you ran, their output, and what you expected. For an incident, give its time with the time zone.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Version
      description: Paste the output of `guacamole version`. If the members run different releases, name each.
    validations:
      required: true
  - type: input
    id: environment
    attributes:
      label: Environment
      description: Name PostgreSQL's version, the operating system, and how you installed guacamole.
      placeholder: PostgreSQL 18, Debian 13, the .deb package
    validations:
      required: true
  - type: textarea
    id: support-bundle
    attributes:
      label: Support bundle
      description: >-
        Run `sudo guacamole support-bundle incident.tar.gz` on a member's host, and also on each host whose member is down. It collects the
        members' state, settings and logs, with passwords, keys and SQL statements redacted.
        **Read the archive before you attach it here, where anybody can download it.** It still has addresses, paths, and the names of hosts,
        databases, roles, tables and people. A secret may remain in free text, such as the reason for a change or another program's error
        message. If you cannot share it, paste what you can of `guacamole status`.
