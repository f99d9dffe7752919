#!/usr/bin/env bash
# Builds a Debian package of the program and its units, for the Debian or Ubuntu release of this machine:
#
#   scripts/deb.sh PROGRAM VERSION DIRECTORY       prints the package's path
set -euo pipefail
program=$(realpath "$1") version=$2 out=$(realpath "$3")
cd "$(dirname "$0")/.."
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) # dpkg-deb gives no file a later time
export SOURCE_DATE_EPOCH
command -v dpkg-shlibdeps >/dev/null || { echo "deb.sh: dpkg-shlibdeps is missing: install dpkg-dev" >&2; exit 1; }

# The commits of a number sort by date, after earlier numbers and before its tag. Versions 0.1 to 0.4 were 0~DATE.COMMIT.
number=$(<cmd/ringleader/VERSION) version=${version#v}
[[ $version == "$number" || $version == "$number"[.+-]* ]] || version=$number~$(git log -1 --format=%cd --date=format:%Y%m%d%H%M%S).$version
version=${version//-/+} # a hyphen would begin Debian's own revision

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root
install -D -m 755 "$program" "$root/usr/bin/ringleader"
strip --strip-unneeded "$root/usr/bin/ringleader"
install -D -m 644 deploy/systemd/*.service deploy/systemd/*.timer -t "$root/usr/lib/systemd/system"
install -D -m 644 deploy/systemd/ringleader.sysusers.conf "$root/usr/lib/sysusers.d/ringleader.conf"
install -D -m 644 LICENSE "$root/usr/share/doc/ringleader/copyright"
install -D -m 644 THIRD_PARTY_NOTICES.md deploy/README.md -t "$root/usr/share/doc/ringleader"
"$program" completion bash | install -D -m 644 /dev/stdin "$root/usr/share/bash-completion/completions/ringleader"
"$program" completion zsh | install -D -m 644 /dev/stdin "$root/usr/share/zsh/vendor-completions/_ringleader"
"$program" completion fish | install -D -m 644 /dev/stdin "$root/usr/share/fish/vendor_completions.d/ringleader.fish"

# dpkg-shlibdeps finds the packages with the libraries that the program loads. It looks in Debian's
# folder first, because a compiler from elsewhere brings copies that belong to no package.
mkdir "$work/debian" "$root/DEBIAN"
printf 'Source: ringleader\n\nPackage: ringleader\nArchitecture: any\n' >"$work/debian/control"
debian=/usr/lib/$(dpkg-architecture --query DEB_HOST_MULTIARCH)
libraries=$(cd "$work" && dpkg-shlibdeps -l"$debian" -O "$root/usr/bin/ringleader" | sed -n 's/^shlibs:Depends=//p')

cat >"$root/DEBIAN/control" <<CONTROL
Package: ringleader
Version: $version
Architecture: $(dpkg --print-architecture)
Maintainer: The Ringleader developers <ringleader@localhost>
Homepage: https://github.com/ringleader-dev/ringleader
Section: science
Priority: optional
Depends: $libraries, systemd | systemd-standalone-sysusers | systemd-sysusers
Suggests: python3
Installed-Size: $(find "$root/usr" -type f -printf '%s\n' | awk '{bytes += $1} END {printf "%d", bytes / 1024 + 1}')
Description: elastic trainer of neural networks
 Trains on workers that may join, leave and fail, with the same bits on any
 number of workers.
CONTROL

# An upgrade does not restart workers: running jobs would wait for workers of the old build.
install -m 755 /dev/stdin "$root/DEBIAN/postinst" <<'SH'
#!/bin/sh
set -e

# print_worker_keys prints the worker key for each line of the token file, which may have worker keys already.
print_worker_keys() {
  grep -v '^[[:space:]]*\(#\|$\)' /etc/ringleader/token | while read -r key; do
    case $key in
      rlw1.*) echo "$key" ;;
      *) echo "$key" | ringleader token issue --role worker --token-file /dev/stdin || exit ;;
    esac
  done
}

# move_workers gives a key of their own to workers that have read /etc/ringleader/token so far.
move_workers() {
  keys=$(print_worker_keys) || { echo "ringleader: workers cannot start until /etc/ringleader/worker/key has a worker key" >&2; return; }
  install -d /etc/ringleader/worker
  echo "$keys" | install -m 600 -o ringleader /dev/stdin /etc/ringleader/worker/key
  echo "ringleader: from their next start, workers read /etc/ringleader/worker/key, and see only that folder of /etc/ringleader."
  echo "ringleader: after that, remove /etc/ringleader/token unless this machine has a coordinator."
  grep -sHo '/etc/ringleader/[^[:space:]]*' /etc/ringleader/worker.env /etc/systemd/system/ringleader-worker@*.service.d/*.conf |
    grep -v -e :/etc/ringleader/worker/ -e '\.env$' | sed 's|^|ringleader: change this path to one below /etc/ringleader/worker: |'
}

if [ "$1" = configure ]; then
  systemd-sysusers ringleader.conf
  # Units read the keys as this user.
  if [ -f /etc/ringleader/token ]; then chmod 755 /etc/ringleader; chown -h ringleader /etc/ringleader/token; fi
  if [ -s /etc/ringleader/token ] && [ -f /etc/ringleader/worker.env ] && [ ! -e /etc/ringleader/worker/key ]; then move_workers; fi
  if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
fi
SH
install -m 755 /dev/stdin "$root/DEBIAN/prerm" <<'SH'
#!/bin/sh
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then systemctl stop 'ringleader-worker@*.service' ringleader-coordinator.service ringleader-backup.timer; fi
SH
install -m 755 /dev/stdin "$root/DEBIAN/postrm" <<'SH'
#!/bin/sh
set -e
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
SH

package=$out/ringleader_${version}_$(dpkg --print-architecture).deb
dpkg-deb --root-owner-group -Zgzip -z6 --build "$root" "$package" >/dev/null
echo "$package"
