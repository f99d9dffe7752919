# A coordinator and workers on one machine:
#
#   docker compose -f deploy/compose.yaml up --build --detach            # --scale worker=5 for more workers
#
# RINGLEADER_WORKER_FLAGS and RINGLEADER_COORDINATOR_FLAGS have further flags, such as --allow-programs.
# deploy/README.md continues from here.
name: ringleader

x-ringleader: &ringleader
  image: ${RINGLEADER_IMAGE:-ringleader}
  restart: unless-stopped
  read_only: true
  tmpfs: ["/tmp:exec"] # programs load what they compile
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  environment:
    RINGLEADER_COORDINATORS: coordinator:7600
    RINGLEADER_TOKEN_FILE: /data/token

services:
  # Makes the cluster's key once, or moves that of an earlier version out of the workers' reach, and derives a worker key
  # for each of its lines.
  token:
    <<: *ringleader
    build: {context: .., dockerfile: deploy/Dockerfile}
    restart: "no"
    entrypoint:
      - sh
      - -ec
      - |
        mkdir -p jobs
        umask 077
        if [ ! -s /data/token ]; then
          if [ -s token ]; then mv token /data/token; else ringleader token new > /data/token; fi
        fi
        grep -v '^[[:space:]]*\(#\|$$\)' /data/token | while read -r key; do
          echo "$$key" | ringleader token issue --role worker --token-file /dev/stdin
        done > worker.key.new
        mv worker.key.new worker.key
    volumes: [workspace:/workspace, log:/data]

  coordinator:
    <<: *ringleader
    entrypoint:
      - sh
      - -c
      - >-
        exec ringleader coordinator --data-dir /data/log --bind 0.0.0.0:7600 --advertise coordinator:7600 --stores /workspace/jobs
        ${RINGLEADER_COORDINATOR_FLAGS:-}
    volumes: [workspace:/workspace, log:/data]
    depends_on: {token: {condition: service_completed_successfully}}

  worker:
    <<: *ringleader
    # The container's host name is its address for other workers.
    entrypoint:
      - sh
      - -c
      - >-
        exec ringleader worker --dir /data --token-file worker.key --bind 0.0.0.0:7700 --advertise $$(hostname):7700
        ${RINGLEADER_WORKER_FLAGS:-}
    shm_size: ${RINGLEADER_SHM_SIZE:-8g} # programs pass batches through /dev/shm; only what they use takes memory
    init: true # collects the processes that programs leave
    volumes: [workspace:/workspace]
    read_only: false # /data, with the worker's identity and caches, belongs to one container
    scale: 2
    stop_grace_period: 5m # SIGTERM lets the worker finish its step
    depends_on: {token: {condition: service_completed_successfully}}

volumes:
  workspace: # the worker key, data sets, job files and checkpoints
  log: # the cluster's key, and the coordinator's jobs
