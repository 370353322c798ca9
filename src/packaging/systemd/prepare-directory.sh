# Both packages run this when they are installed or upgraded. Apache Guacamole uses /etc/guacamole too, so no package of ours owns that
# directory, an existing one stays as it is, and a new one is open to all users. Secrets in it are protected by the modes of their files.
[ -e /etc/guacamole ] || install -d -m 0755 /etc/guacamole || exit
if ! runuser -u postgres -- test -x /etc/guacamole; then
  echo "guacamole: the user postgres cannot enter /etc/guacamole, which was left as it is: run 'setfacl -m u:postgres:x /etc/guacamole'" >&2
fi
