# A Ringleader job. Relative paths start at the folder of this file; s3:// and file:// URLs also work.
# Required are what.data and either what.steps or what.epochs. All other fields have defaults, which
# the lines with a # in front show. docs/reference/job-file.md describes every field.
name: retail

# These settings determine the weights. With any other value here, this is another job with another digest.
what:
  data: data/retail            # a folder that `ringleader data import` has written
  # program: {file: train.py}  # trains your own network, in the place of data, model, loss and negatives (docs/guides/trainer/programs.md)
  # With {file: train.py, project: ., environment: uv.lock}, its modules and packages are uploaded too (docs/guides/trainer/projects.md).
  # data_digest: ...           # digest of the data set's content; filled in when the job is submitted
  seed: 1
  steps: 300                   # optimizer updates, or:
  # epochs: 3                  # passes over the data
  shards: 8                    # micro-batches of a step; set it to the largest number of workers that you will use.
                               # Each encodes its own negatives, so fewer are faster. The default is 24
  users_per_shard: 12          # users of each shard in a step. The default is the preset's: 4, or 128 for pinnerformer

  model:
    preset: small              # tiny, small: for CPUs; next_item: small, for the next item only; pinnerformer: the published sizes
    # These fields replace the preset's values:
    # layers: 2
    # width: 128
    # heads: 4                 # a divisor of the width
    # ffn: 512                 # 4 times the width
    # dim: 128                 # of user and item embeddings
    # window: 64               # number of most recent actions that the model sees
    # action_dim: 16
    # surface_dim: 16
    # item_hidden: 512
    # dropout: 0.1
    # temperature: 0.1         # where the learned temperature starts; at least 0.01
    # init: identity           # both towers start as the identity on the item vectors, or on their first elements if
    #                          # they are longer than the layers. This needs width = dim. Or: normal
    # drop_features:           # switch features off: item, action, surface, duration,
    #   relative_time: true    # absolute_time, relative_time, gap_time, position

  loss:
    pause_hours: 1             # a window ends before such a pause of its user: between visits, as when it is embedded.
                               # The default is 0: at any action, which suits a model of the next item
    newest_weight: auto        # equal: the newest position weighs as much as all others together; one, the default: like
                               # any other; auto: equal if the objective trains every position, except for next_item
    # objective: dense_all_action_exact  # every position predicts all positives of the horizon. Sampled objectives:
    #                          # dense_all_action (some positions predict one positive), all_action (the newest position
    #                          # predicts up to 32), sasrec (every position predicts the next positive), next (the newest
    #                          # position predicts the next positive)
    # weights: positions       # all positions of a user weigh the same; or pairs: all pairs of position and positive do;
    #                          # or tokens: all positions of all users do
    # full_windows: false      # true: train only on windows that are as long as the user's history allows
    # positions: 0             # random positions of a user, only for dense_all_action: 32 by default, or the whole window
    # horizon_days: 28         # a position predicts the positives of this time after it
    # logq: on                 # correct scores by how often an item is drawn: on, off, or corrected (only negatives)

  negatives:                   # per shard and step
    min_unmasked: 0.5          # a user's own positives are no negatives, unless less than this share of the draws is left.
                               # The default is 0
    # in_batch: 256            # drawn from the items of the step's users
    # random: 256              # drawn uniformly from the catalogue

  # optimizer:
  #   name: adamw              # or adam (without weight decay), sgd, lion; each has defaults of its own
  #   lr: 0.0015
  #   beta1: 0.9               # not for sgd
  #   beta2: 0.98              # not for sgd
  #   eps: 0.00000001          # for adamw and adam
  #   momentum: 0              # for sgd
  #   nesterov: false          # for sgd
  #   weight_decay: 0.01       # on matrices only
  #   schedule: cosine         # or linear, constant
  #   warmup: 0.05             # fraction of the steps
  #   clip: 1                  # global norm of the gradient; 0 = none
  #   groups: []               # other values for some parameters: [{params: "*.bias", lr: 0.01, weight_decay: 0}]

  # precision: float32         # of the operands of matrix multiplications. bfloat16 is faster if the processor has instructions
  #                            # for it (AVX512-BF16, AMX). Sums, parameters and moments are always float32
  reduction: exact32           # integers in which gradients are summed: 4 bytes a parameter. exact24 sends 3,
                               # exact16 has 2, and exact64, the default, has 8
  # mixed: refuse              # or allow: workers whose results differ in the last bits, such as CPUs and GPUs
  # isa: avx2                  # limit of the CPU instruction set, so that different machines give identical results:
  #                            # avx2, avx512, avx512_bf16, amx; by default there is no limit

# How says where the job runs, and with which resources. It does not affect the weights, unless
# how.device or how.python selects another device or other library versions. `ringleader job set`
# changes queue, labels, priority, limits and retention of a submitted job; the other
# fields can change when you resume it.
how:
  # store: s3://bucket/{id}    # where checkpoints go: one store for each job. {name}, {key} and {id} are those of the job.
  #                            # Needed by clusters whose coordinators have no --stores
  checkpoint:
    every: 100                 # steps; 0 = only the final one
    keep: 3                    # number of the newest checkpoints that are kept
    # keep_every: 0            # checkpoints at multiples of this number of steps are kept for ever; 0 = none
    # keep_best: 0             # number of checkpoints with the best score that are also kept; needs evaluate
  # evaluate:
  #   every: 100               # steps between evaluations; the last step is evaluated too. The default is 0: never
  # verify:
  #   every: 0                 # steps between those in which two workers compute each shard, to find faulty memory and
  #                            # processors; 0 = never
  # workers:
  #   min: 1                   # with fewer workers, the job waits
  #   max: 8                   # at most the number of shards
  # device: cpu                # or cuda; with mixed: allow, the job takes workers with any device
  # queue: ads                 # a queue of the cluster; by default, the job is in the default queue
  # where: {rack: a7}          # only workers with these labels; by default, all workers
  # priority: 0                # -1000 to 1000; higher first. A job gets workers of gangs of lower priority, down to their min
  # preempt: pause             # a job of higher priority may get all workers, after a checkpoint; by default, min workers stay
  # time_limit: 12h            # the job is paused after so much time with workers; by default there is no limit
  # max_restarts: 30           # the job fails after this number of gangs in a row without a step; 0 = no limit
  # stop_at: 0                 # end after this step, with a checkpoint; 0 = run to the end
  # deadlines:
  #   hang: 2s                 # a worker without progress for this time is replaced
  #   store: 30s               # time for one attempt to read or write the store
  #   holder: 1m0s             # how long workers with the state may be unreachable, before a checkpoint is used
  #   assemble: 20s            # how long the ready workers of a new gang wait for the others
