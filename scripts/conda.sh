# shellcheck shell=bash
# For scripts that install packages from conda-forge.

# create_conda_environment PREFIX ARGUMENT... ignores the user's conda settings, which could select
# other packages. micromamba refuses --no-rc beside a variable that names a file of settings, and
# with --quiet it would not say so.
create_conda_environment() {
  local prefix=$1 output
  shift
  if ! output=$(env -u CONDARC -u MAMBARC micromamba create --yes --no-rc --prefix "$prefix" \
    --channel conda-forge --override-channels "$@" 2>&1); then
    tail -n 30 <<<"$output" >&2
    echo "micromamba could not install $* into $prefix" >&2
    return 1
  fi
}
