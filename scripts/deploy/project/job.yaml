# A project with an environment of its own. It fails on a worker that does not confine programs.
name: project
what:
  program: {file: train.py, project: ., environment: requirements.txt, config: {key: KEY, in_image: false}}
  shards: 2
  examples_per_shard: 8
  steps: 20
