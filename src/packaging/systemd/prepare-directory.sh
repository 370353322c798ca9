# Both packages run this when they are installed or upgraded. Apache Guacamole uses /etc/guacamole too, so no package of ours owns that
# directory, and an existing one stays as it is. A new one is closed to other users, because scripts put secrets into it with any mode.
[ -e /etc/guacamole ] || install -d -m 0750 -g postgres /etc/guacamole || exit
if ! runuser -u postgres -- test -x /etc/guacamole; then
  echo "guacamole: the user postgres cannot enter /etc/guacamole, which was left as it is: run 'setfacl -m u:postgres:x /etc/guacamole'" >&2
fi
