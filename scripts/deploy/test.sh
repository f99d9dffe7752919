#!/usr/bin/env bash
# Tests the files of deploy/ with the programs that read them. Runs as root on Debian 12 or a like system.
#
#   scripts/deploy/test.sh [chart] [units] [image] [compose] [slurm] [cron] [deb] [tarball] [wheel] [portable] [upgrade] [prometheus]       default: all of them
#   scripts/deploy/test.sh pool       only the part of "slurm" that tests pool.sh; needs only "make build"
#
# Packages come from apt, PyPI and conda-forge. They are installed on a copy of this machine's files. Downloads and images stay in .cache/deploy.
set -euo pipefail
cd "$(dirname "$0")/../.."
mkdir -p .cache/deploy
cache=$(realpath .cache/deploy)
here=$PWD/scripts/deploy
program=bin/ringleader-cuda # of all packages but the wheel
[ -n "${RINGLEADER_COPY:-}" ] || exec "$here/copy.sh" /dev /sys "$(realpath .cache)" "$(go env GOMODCACHE)" "$(go env GOCACHE)" -- "$here/test.sh" "$@"
mkdir -p "$cache/containers" /var/lib/containers
mount --bind "$cache/containers" /var/lib/containers

die() { echo "test-deploy: $*" >&2; exit 1; }
say() { echo "== $*"; }

# need PROGRAM PACKAGE...: installs the packages if the program is missing.
need() {
  command -v "$1" >/dev/null && return
  shift
  # Packages must not start their services. A policy of the machine stays as it is.
  local policy=/usr/sbin/policy-rc.d made='' failed=''
  [ -e "$policy" ] || { printf '#!/bin/sh\nexit 101\n' >"$policy" && chmod +x "$policy" && made=yes; }
  apt-get install -y -q --no-install-recommends "$@" >"$cache/apt.log" 2>&1 ||
    { apt-get update -q && apt-get install -y -q --no-install-recommends "$@"; } >"$cache/apt.log" 2>&1 || failed=yes
  [ -z "$made" ] || rm "$policy"
  [ -z "$failed" ] || die "apt-get cannot install $*: see $cache/apt.log"
}

# python prints the path of a Python environment with the pinned tools.
python() {
  local env=$cache/python
  [ -x "$env/bin/podman-compose" ] || {
    python3 -m venv "$env" && "$env/bin/pip" install -q kubernetes-validate==1.37.0 podman-compose==1.6.0
  } >&2
  echo "$env/bin"
}

# debian PACKAGE...: prints the path of an archive with a minimal Debian and these packages.
debian() {
  local file
  file=$cache/debian-$(sha256sum <<<"$*" | cut -c1-8).tar
  if [ ! -s "$file" ]; then
    need mmdebstrap mmdebstrap
    mmdebstrap --quiet --variant=minbase --format=tar ${1:+--include="$*"} bookworm "$file.part" >&2 && mv "$file.part" "$file"
  fi
  echo "$file"
}

# add_gpu DIR: fills DIR with the emulated GPU, gpu.sh, its job and a data set.
add_gpu() {
  mkdir -p "$1"
  cp .cache/cuda-build/emulation/lib{cuda.so.1,cublasLt.so.13} "$here"/gpu{.sh,-job.yaml} "$1"
  $program data import examples/data/complete-journey/purchases.parquet --out "$1/data" \
    --user household_id --item product_id --time unix_s --where 'household_id <= 40' >/dev/null 2>&1
  chmod -R a+rX "$1"
}

# check_gpu_digest NAME DIGEST: compares a package's digest of gpu-job.yaml with that of the binary in bin/.
check_gpu_digest() {
  if [ -z "${gpu_digest:-}" ]; then
    local dir=$cache/gpu
    rm -rf "$dir" && add_gpu "$dir" && cp $program "$dir/ringleader"
    gpu_digest=$(PATH=$dir:$PATH "$dir/gpu.sh" "$dir" "$dir/data" 2>"$cache/gpu.log") || die "$program does not train on the emulated GPU: see $cache/gpu.log"
  fi
  [ "$2" = "$gpu_digest" ] || die "$1 ends with the digest '$2' on the emulated GPU, and $program with $gpu_digest"
  echo "$1 trains on the emulated GPU to the digest $gpu_digest"
}

test_chart() {
  local chart=deploy/helm/ringleader out=$cache/manifests helm python
  helm=$(scripts/conda-program.sh helm kubernetes-helm 4.2.0)
  python=$(python)
  rm -rf "$out" && mkdir -p "$out"
  "$helm" lint --strict --quiet "$chart"
  git archive c3b923f1:$chart --prefix=earlier/ | tar -x -C "$out"
  "$python/python" "$here/chart.py" "$helm" "$chart" "$out/earlier" "$out" "$("$here/keda.sh")"
  "$python/kubernetes-validate" --strict "$out"/*.yaml >/dev/null
  local wrong
  for wrong in coordinator.replicas=2 image.tag=latest workers.gpu.replicas=1 cordinator.replicas=3 coordinator.stores=jobs coordinator.ringTransport=tcp workers.cpu.allowPrograms=yes \
    workers.cpu.podLabels.ringleader/pool=x workers.cpu.onDemand.max=2,{workers.cpu.onDemand.idle=0s,coordinator.http.enabled=false,'workers.cpu.devices={cpu,cpu}'}; do
    ! "$helm" template demo "$chart" --set "$wrong" >/dev/null 2>&1 || die "the chart accepts --set $wrong"
  done
}

test_units() {
  need systemd-analyze systemd
  local root=$cache/units
  rm -rf "$root" && mkdir -p "$root/usr/bin" "$root/etc/systemd/system"
  install -m 755 $program "$root/usr/bin/ringleader"
  cp deploy/systemd/*.service deploy/systemd/*.timer "$root/etc/systemd/system/"
  # verify looks for the program at the path that the unit names.
  sed -i "s|/usr/bin/ringleader|$root/usr/bin/ringleader|" "$root/etc/systemd/system/"*.service
  systemd-analyze verify "$root/etc/systemd/system/"*.{service,timer}
  systemd-sysusers --dry-run "$PWD/deploy/systemd/ringleader.sysusers.conf" >/dev/null
  boot_units
}

# boot_units boots a Debian in a container, which follows deploy/README.md and trains a job.
boot_units() {
  need systemd-nspawn systemd-container
  local files
  files=$(debian systemd systemd-sysv dbus libdnnl2 python3-numpy jq)
  local root=$cache/machine
  rm -rf "$root" && mkdir -p "$root/source/bin"
  tar -xf "$files" -C "$root"
  cp $program "$root/source/bin/"
  add_gpu "$root/gpu"
  cp -r deploy examples "$root/source/"
  cp -r "$here/project" "$root/source/"
  cp -r "$("$here/index.sh")" "$root/index"
  cp "$here/systemd.sh" "$root/"
  printf '[Service]\nType=oneshot\nExecStart=/systemd.sh\nStandardOutput=file:/output\nStandardError=inherit\n' >"$root/etc/systemd/system/first-hour.service"
  mkdir -p "$root/etc/systemd/system/multi-user.target.wants"
  ln -s ../first-hour.service "$root/etc/systemd/system/multi-user.target.wants/"
  # The container's own filter lacks Landlock before systemd 254.
  timeout 600 systemd-nspawn --quiet --directory "$root" --private-network --register=no --keep-unit --boot \
    --system-call-filter='landlock_create_ruleset landlock_add_rule landlock_restrict_self' >"$cache/boot.log" 2>&1 ||
    die "the machine does not boot: see $cache/boot.log"
  [ "$(cat "$root/result")" = 0 ] || die "the units do not train a job: see $root/output and $root/journal"
  tail -n 20 "$root/output"
  check_gpu_digest "the unit" "$(cat "$root/gpu-digest")"
}

# Podman settings that work in a container and without systemd.
engine() {
  need buildah buildah
  need podman podman runc aardvark-dns catatonit
  cat >"$cache/containers.conf" <<CONF
[engine]
runtime = "here"
cgroup_manager = "cgroupfs"
events_logger = "file"
[engine.runtimes]
here = ["$here/runc.py"]
CONF
  export CONTAINERS_CONF=$cache/containers.conf
}

# base_images makes the base images of the Dockerfile from Debian packages, the local Go and the local micromamba.
base_images() {
  local c
  if ! buildah inspect localhost/ringleader-debian >/dev/null 2>&1; then
    c=$(buildah from scratch)
    buildah add --quiet "$c" "$(debian)" / >/dev/null
    # pip must trust what this machine trusts, such as a proxy.
    [ ! -d /usr/local/share/ca-certificates ] || buildah add --quiet "$c" /usr/local/share/ca-certificates{,} >/dev/null
    buildah commit --quiet --rm "$c" localhost/ringleader-debian >/dev/null
  fi
  if ! buildah inspect localhost/ringleader-go >/dev/null 2>&1; then
    c=$(buildah from localhost/ringleader-debian)
    buildah add --quiet "$c" "$(go env GOROOT)" /usr/local/go >/dev/null
    buildah config --env GOPATH=/go --env GOTOOLCHAIN=local \
      --env PATH=/usr/local/go/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$c"
    buildah commit --quiet --rm "$c" localhost/ringleader-go >/dev/null
  fi
  if ! buildah inspect localhost/ringleader-micromamba >/dev/null 2>&1; then
    c=$(buildah from scratch)
    buildah add --quiet "$c" "$(realpath "$(command -v micromamba)")" /bin/micromamba >/dev/null
    buildah commit --quiet --rm "$c" localhost/ringleader-micromamba >/dev/null
  fi
}

# test_image leaves the image in image.tar too. It builds nothing if that has this program and this Dockerfile.
test_image() {
  local sources
  sources=$(cat $program deploy/Dockerfile deploy/uv-requirements.txt scripts/toolchain/install-gcc.sh | sha256sum)
  [ "$(cat "$cache/image.sources" 2>/dev/null)" != "$sources" ] || { echo "the image is up to date"; return; }
  engine
  base_images
  rm -f "$cache/image.tar" "$cache/image.sources"
  buildah bud --isolation=chroot --pull-never --layers --build-arg GO=localhost/ringleader-go --build-arg DEBIAN=localhost/ringleader-debian \
    --build-arg MICROMAMBA=localhost/ringleader-micromamba \
    --volume "$(go env GOMODCACHE):/go/pkg/mod" --volume "$(go env GOCACHE):/root/.cache/go-build" \
    --tag localhost/ringleader --file deploy/Dockerfile . >"$cache/build.log" 2>&1 || die "the image does not build: see $cache/build.log"
  podman run --rm --network none --read-only --entrypoint sh localhost/ringleader \
    -c 'ringleader version && uv --version && git --version && python3 -c "import numpy"'
  rm -rf "$cache/image-gpu" && add_gpu "$cache/image-gpu"
  check_gpu_digest "the image" "$(podman run --rm --network none --volume "$cache/image-gpu:/gpu:ro" --entrypoint /gpu/gpu.sh \
    localhost/ringleader /gpu /gpu/data 2>"$cache/image-gpu.log")"
  buildah push --quiet localhost/ringleader "docker-archive:$cache/image.tar:localhost/ringleader:test"
  podman image prune --force --filter until=24h >/dev/null
  echo "$sources" >"$cache/image.sources"
}

test_compose() {
  engine
  need ip iproute2
  test_image
  local python index
  python=$(python) index=$("$here/index.sh")
  INDEX=$index unshare --net "$here/compose.sh" "$python/podman-compose" "$cache/compose.log"
}

test_slurm() {
  need slurmctld slurm-wlm munge
  local dir=$cache/slurm
  rm -rf "$dir" && mkdir -p "$dir/bin" "$dir/workspace"
  cp $program "$dir/bin/ringleader"
  add_gpu "$dir/gpu"
  cp deploy/slurm/{ringleader.sbatch,pool.sh} "$dir/workspace/"
  (cd "$dir/workspace" && "$dir/bin/ringleader" data import "$here/../../examples/data/complete-journey/purchases.parquet" --out shop \
    --user household_id --item product_id --time unix_s)
  sed 's|^  data: .*|  data: shop|; s|^  steps: .*|  steps: 60|' examples/retail.yaml >"$dir/workspace/job.yaml"
  cp -r examples/programs/regression.{py,yaml} "$here/project" "$dir/workspace/"
  PYTHON=$(scripts/python-venv.sh)
  INDEX=$("$here/index.sh")
  export PYTHON INDEX
  # A network of its own: Slurm's ports may be taken, and its daemons end with the namespace's last process.
  unshare --net --uts --mount "$here/slurm.sh" "$dir"
  check_gpu_digest Slurm "$(cat "$dir/gpu-digest")"
}

test_pool() {
  need slurmctld slurm-wlm munge
  local dir=$cache/pool
  rm -rf "$dir" && mkdir -p "$dir/bin" "$dir/workspace"
  cp bin/ringleader "$dir/bin/"
  cp deploy/slurm/pool.sh examples/programs/regression.{py,yaml} "$dir/workspace/"
  PYTHON=$(scripts/python-venv.sh) unshare --net --uts --mount "$here/slurm.sh" "$dir" pool
}

test_cron() {
  need cron cron
  need jq jq
  need pgrep procps
  need ip iproute2
  need systemd-analyze systemd
  PYTHON=$(scripts/python-venv.sh) unshare --net --mount "$here/cron.sh"
}

test_prometheus() {
  need promtool prometheus
  (cd deploy/prometheus && promtool test rules alerts.test.yaml && promtool check config --syntax-only prometheus.yaml)
}

# test_deb installs the package in a fresh Debian with apt, runs the demo there without a network, and removes the package.
test_deb() {
  need dpkg-shlibdeps dpkg-dev
  need ip iproute2
  local root=$cache/deb
  rm -rf "$root" && mkdir -p "$root"
  tar -xf "$(debian)" -C "$root"
  local version package
  version=$(git describe --tags --always)
  package=$(scripts/deb.sh $program "$version" "$cache")
  mv "$package" "$root/ringleader.deb"
  cmp "$(scripts/deb.sh $program "$version" "$cache")" "$root/ringleader.deb" || die "two packages of one program differ"
  cp /etc/resolv.conf "$root/etc/"
  # Workers of an earlier version have the cluster's key, which is being changed here.
  local etc=$root/etc/ringleader key
  mkdir "$etc"
  echo AWS_CONFIG_FILE=/etc/ringleader/aws >"$etc/worker.env"
  for key in old new; do
    bin/ringleader token new >"$root/$key"
    bin/ringleader token issue --role worker --token-file "$root/$key" | cat >>"$root/want"
    { echo "# $key" && cat "$root/$key"; } >>"$etc/token"
  done
  in_root "$root" 'apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends /ringleader.deb' >"$cache/deb.log" 2>&1 ||
    die "apt-get cannot install the package: see $cache/deb.log"
  cmp "$root/want" "$etc/worker/key" || die "the package gives the workers of an earlier version no key"
  grep -q 'change this path.*/etc/ringleader/aws' "$cache/deb.log" || die "the package does not name a file that workers no longer see"
  offline_in_root "$root" 'cd /tmp && ringleader demo' || die "ringleader demo fails after the installation"
  add_gpu "$root/gpu"
  check_gpu_digest "the Debian package" "$(offline_in_root "$root" '/gpu/gpu.sh /gpu /gpu/data' 2>"$cache/deb-gpu.log")"
  in_root "$root" 'getent passwd ringleader && apt-get purge -y -q ringleader && ! command -v ringleader' >>"$cache/deb.log" 2>&1 ||
    die "the package cannot be removed, or made no user: see $cache/deb.log"
  rm -rf "$root"
}

# test_tarball unpacks the tarball in a Debian that has only oneDNN.
test_tarball() {
  need dpkg-shlibdeps dpkg-dev
  need ip iproute2
  local root=$cache/tarball
  rm -rf "$root" && mkdir -p "$root"
  tar -xf "$(debian libdnnl2)" -C "$root"
  scripts/package.sh $program "$(git describe --tags --always)" "$root" >/dev/null
  tar -xf "$root"/ringleader_*.tar.gz -C "$root/usr/local/bin" --strip-components 1
  add_gpu "$root/gpu"
  check_gpu_digest "the tarball" "$(offline_in_root "$root" 'PATH=/usr/local/bin:/usr/bin /gpu/gpu.sh /gpu /gpu/data' 2>"$cache/tarball-gpu.log")"
  rm -rf "$root"
}

# test_wheel installs the wheel as an ordinary user of a Debian that has only Python, and compares the demo's digest with
# that of bin/ringleader. It trains on the emulated GPU too, also with the demo's data. Then pip builds the last commit from git.
test_wheel() {
  need ip iproute2
  local root=$cache/wheel wheel want
  rm -rf "$root" && mkdir -p "$root/wheels"
  tar -xf "$(debian python3-venv)" -C "$root"
  wheel=$(scripts/wheel.sh bin/ringleader-wheel "$root/wheels" "$(scripts/toolchain/portable.sh)")
  cmp "$wheel" bin/ringleader-*.whl || die "two wheels of one program differ"
  add_gpu "$root/gpu"
  python3 -m pip download --quiet --only-binary :all: --python-version 3.11 --constraint scripts/deploy/project/requirements.txt --dest "$root/wheels" numpy safetensors
  cp examples/programs/regression.{py,yaml} "$root/wheels/"
  cat >"$root/wheels/try.sh" <<SH
set -e
! command -v go gcc && ! /sbin/ldconfig -p | grep -e libdnnl -e libgomp || exit 1
python3 -m venv env
env/bin/pip install --quiet --no-index --find-links /wheels /wheels/$(basename "$wheel")
env/bin/ringleader demo --dir demo
env/bin/python -c 'import ringleader; print(list(ringleader.local("/wheels/regression.yaml", "run", workers=2).arrays()))'
. env/bin/activate
/gpu/gpu.sh /gpu "\$PWD/demo/data"
/gpu/gpu.sh /gpu /gpu/data >gpu-digest
SH
  offline_in_root "$root" 'useradd -m ada && su - ada -c "sh /wheels/try.sh"' || die "the wheel does not work in a fresh Debian"
  check_gpu_digest "the wheel" "$(cat "$root"/home/*/gpu-digest)"
  bin/ringleader demo --dir "$root/own-demo" >/dev/null 2>&1
  want=$(bin/ringleader checkpoint digest "$root/own-demo/faulted")
  [ "$(bin/ringleader checkpoint digest "$root"/home/*/demo/faulted)" = "$want" ] || die "the wheel's demo does not end with the digest $want"

  python3 -m venv "$root/from-git"
  "$root/from-git/bin/pip" install --quiet "git+file://$PWD"
  (cd "$root" && from-git/bin/ringleader demo --dir git-demo >/dev/null 2>&1) || die "ringleader demo fails after pip has built it"
  [ "$(bin/ringleader checkpoint digest "$root/git-demo/faulted")" = "$want" ] || die "the demo of pip's build does not end with the digest $want"
  echo "the wheel, pip's build and bin/ringleader end with the digest $want"
  rm -rf "$root"
}

test_portable() {
  need ip iproute2
  "$here/old-glibc.sh" bin/ringleader-*.whl
  "$here/toolchain.sh"
}

# test_upgrade moves a cluster with running jobs from the last release to the wheel.
test_upgrade() {
  local site=$cache/upgrade released torch
  released=${RINGLEADER_RELEASED:-$(scripts/released-build.sh)}
  torch=$(scripts/program-python.sh)
  rm -rf "$site"
  python3 -m pip install --quiet --no-deps --target "$site" bin/ringleader-*.whl
  RINGLEADER_RELEASED=$released RINGLEADER_TORCH=$torch RINGLEADER_WHEEL=$site/ringleader/bin/ringleader \
    go test -vet=off -count=1 -timeout 30m -v -run TestWheelUpgrade ./lab/e2e/releases
}

# in_root ROOT COMMAND: runs a shell command in a file system of its own, with /proc and /dev.
in_root() {
  unshare --mount --pid --fork --kill-child bash -c 'mount --rbind /dev "$1/dev" && mount -t proc proc "$1/proc" && exec chroot "$1" sh -c "$2"' - "$1" "$2"
}

# offline_in_root ROOT COMMAND: is in_root in a network that has only loopback.
offline_in_root() {
  unshare --net bash -c "ip link set lo up; $(declare -f in_root); in_root \"\$@\"" - "$@"
}

parts=("$@")
[ $# -gt 0 ] || parts=(chart units image compose slurm cron deb tarball wheel portable upgrade prometheus)
for part in "${parts[@]}"; do
  declare -F "test_$part" >/dev/null || die "part $part: allowed: chart, units, image, compose, slurm, pool, cron, deb, tarball, wheel, portable, upgrade, prometheus"
  say "$part (after $SECONDS s)"
  "test_$part"
done
say "all of deploy/ works: ${parts[*]} ($SECONDS s)"
