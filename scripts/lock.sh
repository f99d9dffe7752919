# shellcheck shell=bash
# For scripts that install something: make -j, the tests of several packages, and clones that share
# a cache may all ask for it at once.

# lock PATH waits until no other script holds PATH.lock, and holds that until this script ends. Look
# only afterwards whether PATH is complete.
lock() {
  mkdir -p "$(dirname "$1")"
  [ -e "$1.lock" ] || touch "$1.lock"
  exec 9<"$1.lock" # for reading, so that other users can use a filled cache
  flock 9
}
