#!/bin/sh
# Installs and starts the node whose files are next to this script. Run it as root:
#
#   sh install.sh [PACKAGE.tgz]
#
# When it runs again, it replaces the certificate and its key, and the node reloads them without a restart. It never
# replaces settings or secrets. At the end, it deletes the copy of the admin token that is next to it.
set -eu
umask 022

# quorate init fills in these variables.
name= url= backups= order=

fail() {
  printf 'error: %s\n' "$*" >&2
  exit 1
}

# Installs a file unless the machine has it, because its operator may have changed it.
install_once() {
  if [ ! -e "$3/$1" ]; then
    install -D -m "$2" "$files/$1" "$3/$1"
  elif ! diff -I admin-token-file "$files/$1" "$3/$1" >/dev/null; then
    printf 'note: kept %s, which differs from %s\n' "$3/$1" "$files/$1" >&2
  fi
}

files=$(dirname "$0")
[ -n "$name" ] || fail 'run the copy of this script that quorate init has written for this machine'
[ "$(id -u)" = 0 ] || fail 'run this script as root'
# Only the first start of an initial member needs the admin token.
secrets='peer-secret backup.key'
if [ ! -e /etc/quorate/node.json ] && grep -qs admin-token-file "$files/node.json"; then
  secrets="$secrets admin.token"
fi
for file in $secrets node.key node.pem node.json quorate.service backups.conf; do
  [ -s "$files/$file" ] || fail "$files/$file is missing or empty; copy the whole directory again"
done
for file in $secrets; do
  [ ! -e "/etc/quorate/$file" ] || cmp -s "$files/$file" "/etc/quorate/$file" ||
    fail "$files/$file differs from /etc/quorate/$file. Use the directory of this machine's cluster." \
      'If you have rotated the secret, give quorate init the new one'
done
for text in "$name" "$url"; do
  [ ! -e /etc/quorate/node.json ] || grep -qF "\"$text\"" /etc/quorate/node.json ||
    fail "these files are for $name at $url, but /etc/quorate/node.json describes another node"
done

if [ $# -gt 0 ]; then
  # npm would look up anything but a file in its registry.
  [ -f "$1" ] || fail "the package $1 does not exist"
  npm install --prefix /opt/quorate --ignore-scripts --no-audit --no-fund --no-update-notifier "$(realpath "$1")"
fi
[ -x /opt/quorate/node_modules/.bin/quorate ] || fail "Quorate is not installed; run: sh $0 PACKAGE.tgz"
id quorate >/dev/null 2>&1 || useradd --system --user-group quorate
# The service has systemd's PATH, and cannot see home directories.
service_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
case $(realpath "$(PATH=$service_path command -v node || echo /home/none)") in
  /home/* | /root/*) false ;;
  *) (cd / && runuser -u quorate -- env PATH=$service_path /opt/quorate/node_modules/.bin/quorate --version >/dev/null) ;;
esac || fail 'the user quorate cannot run Quorate. Install Node.js 26.6 or later in /usr/local or /usr;' \
  'one in a home directory, such as that of nvm, does not work'

# Later, a missing directory means that its drive is not mounted.
if [ -n "$backups" ] && [ ! -e /etc/quorate/node.json ]; then
  [ -d "$(dirname "$backups")" ] || fail "$(dirname "$backups") does not exist; mount the backup drive"
  [ -d "$backups" ] || install -d -o quorate -m 700 "$backups"
  runuser -u quorate -- test -w "$backups" ||
    fail "the user quorate cannot write to $backups. It must own the directory, and have the same uid on all machines"
fi

install -d -m 700 /etc/quorate
install -m 600 "$files/node.key" "$files/node.pem" /etc/quorate
for file in $secrets node.json; do install_once "$file" 600 /etc/quorate; done
chown -R quorate: /etc/quorate
install_once quorate.service 644 /etc/systemd/system
install_once backups.conf 644 /etc/systemd/system/quorate.service.d
# At a shutdown, the node needs its backup drive until it has stopped. systemd ignores the units that do not exist.
printf '[Unit]\n%s\n' "$order" >/etc/systemd/system/quorate.service.d/order.conf

systemctl daemon-reload
systemctl enable --quiet quorate
if [ $# -gt 0 ] && systemctl is-active --quiet quorate; then
  echo 'note: the node still runs the previous package. When the other nodes are healthy, run: systemctl restart quorate' >&2
fi
systemctl reload-or-restart quorate
rm -f "$files/admin.token"
echo "installed $name; its log is in: journalctl -u quorate"
