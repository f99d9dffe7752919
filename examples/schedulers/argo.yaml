# The daily loop of docs/guides/recommender/daily.md with Argo Workflows: kubectl apply -f argo.yaml
#
# The file /logs/.current-data has the URL of the published data set; "serve --data" can follow it.
# Write the import's URL there to begin, and a new one whenever you retire items or erase users.
# Each night extends that data set with the files /logs/DATE.csv that it lacks, publishes the result,
# and embeds. The week's first night trains a model from scratch. Readers of s3://vectors/shop get the
# new vectors when they are complete.
#
# For a ranker, add ranker.yaml to the job files. Either import with --requests and write each day's
# impressions to /logs/_shown/DATE.csv, or write "--served URL --windows click=30m,buy=7d" to the file
# /logs/.served. Each night then trains a ranker without the labels that the published one has not seen,
# and compares the two on these. Unless it is clearly worse, or too few users have a label so far, the job
# trains again on all days, and writes that ranker's URL to /logs/.current-ranker, which "serve --ranker"
# can follow.
#
# The week's Monday (Truncate by 168 hours) is the key of the job and the name of its store. So a retry
# continues from the newest checkpoint, and the other nights find the job done. A workflow that is
# stopped, or that runs for too long, cancels its job.
#
# The namespace needs a release "ringleader" of the chart in deploy/helm, a Secret "s3-credentials"
# with the variables of AWS, a writable PersistentVolumeClaim "shop-logs", and the job file:
#
#   kubectl create configmap ringleader-jobs --from-file shop.yaml
apiVersion: argoproj.io/v1alpha1
kind: CronWorkflow
metadata:
  name: ringleader-nightly
spec:
  schedules: ["0 3 * * *"]
  concurrencyPolicy: Forbid
  workflowSpec:
    entrypoint: night
    serviceAccountName: ringleader-nightly
    securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532}
    activeDeadlineSeconds: 72000
    templates:
      - name: night
        steps:
          - [{name: add, template: add}]
          - [{name: train, template: train}]
          - [{name: embed, template: embed}]
          - [{name: rank, template: rank}]
      - name: add
        retryStrategy: {limit: 3, retryPolicy: Always, backoff: {duration: 5m}}
        container:
          image: ringleader:0.15.0
          command: [bash, -euc]
          args:
            - |
              day={{workflow.creationTimestamp.Y}}-{{workflow.creationTimestamp.m}}-{{workflow.creationTimestamp.d}}
              week=/logs/.week-{{=sprig.date('2006-01-02', sprig.toDate('2006-01-02T15:04:05Z07:00', workflow.scheduledTime).Truncate(duration('168h')))}}
              shown=()
              [[ ! -d /logs/_shown ]] || shown=(--daily-requests /logs/_shown --rank-cut end)
              [[ ! -s /logs/.served ]] || read -ra shown <<<"$(</logs/.served) --rank-cut end"
              base=
              until [[ $base && $base == "$(</logs/.current-data)" ]]; do # again after a recall
                base=$(</logs/.current-data)
                data=s3://data/shop/$day-$RANDOM$RANDOM
                ringleader data add "$base" --daily-logs /logs "${shown[@]}" --until "$day" --out "$data"
              done
              echo "$data" >/logs/.next
              mv /logs/.next /logs/.current-data
              [[ -s $week ]] || echo "$data" >"$week"
              cp "$week" /logs/.week-data
          envFrom: [{secretRef: {name: s3-credentials}}]
          volumeMounts: [{name: logs, mountPath: /logs}]
        volumes: [{name: logs, persistentVolumeClaim: {claimName: shop-logs}}]
        outputs:
          parameters: [{name: week-data, globalName: week-data, valueFrom: {path: /logs/.week-data}}]
      - name: train
        retryStrategy: {limit: 3, retryPolicy: Always, backoff: {duration: 5m}}
        container:
          image: ringleader:0.15.0 # the image of the chart
          command: [ringleader]
          args:
            - job
            - submit
            - /jobs/shop.yaml
            - "--key=weekly-{{=sprig.date('2006-01-02', sprig.toDate('2006-01-02T15:04:05Z07:00', workflow.scheduledTime).Truncate(duration('168h')))}}"
            - "--set=how.store=s3://runs/shop/{{=sprig.date('2006-01-02', sprig.toDate('2006-01-02T15:04:05Z07:00', workflow.scheduledTime).Truncate(duration('168h')))}}"
            - "--set=what.data={{workflow.outputs.parameters.week-data}}"
            - --retry
            - --wait
            - --cancel-on-exit
          env: &cluster
            - name: RINGLEADER_COORDINATORS
              value: "ringleader-coordinator-0.ringleader-coordinator:7600,\
                ringleader-coordinator-1.ringleader-coordinator:7600,\
                ringleader-coordinator-2.ringleader-coordinator:7600"
            - {name: RINGLEADER_TOKEN_FILE, value: /keys/token}
          envFrom: [{secretRef: {name: s3-credentials}}] # the command reads the data set
          volumeMounts:
            - {name: jobs, mountPath: /jobs}
            - {name: keys, mountPath: /keys}
      - name: embed
        retryStrategy: {limit: 3, retryPolicy: Always, backoff: {duration: 5m}}
        container:
          image: ringleader:0.15.0
          command: [bash, -euc]
          args:
            - |
              run=s3://runs/shop/{{=sprig.date('2006-01-02', sprig.toDate('2006-01-02T15:04:05Z07:00', workflow.scheduledTime).Truncate(duration('168h')))}}
              data=
              until [[ $data && $data == "$(</logs/.current-data)" ]]; do # again after a recall
                data=$(</logs/.current-data)
                ringleader embed "$run" --data "$data" --out s3://vectors/shop --full
              done
          envFrom: [{secretRef: {name: s3-credentials}}]
          volumeMounts: [{name: logs, mountPath: /logs}]
        volumes: [{name: logs, persistentVolumeClaim: {claimName: shop-logs}}]
      - name: rank
        retryStrategy: {limit: 3, retryPolicy: Always, backoff: {duration: 5m}}
        container:
          image: ringleader:0.15.0
          command: [bash, -euc]
          args:
            - |
              [[ -f /jobs/ranker.yaml ]] || exit 0
              day={{workflow.creationTimestamp.Y}}-{{workflow.creationTimestamp.m}}-{{workflow.creationTimestamp.d}}
              [[ -s /logs/.ranker-$day ]] || cp /logs/.current-data "/logs/.ranker-$day" # a retry keeps its data
              until=$(ringleader data describe "$(<"/logs/.ranker-$day")" --json | grep '"until_ms"')
              [[ ! -s /logs/.ranked-until || $until != "$(</logs/.ranked-until)" ]] || exit 0 # no new impression
              [[ ! -s /logs/.lost-until || $until != "$(</logs/.lost-until)" ]] || exit 0 # this trial has lost
              if [[ -s /logs/.current-ranker && $(</logs/.current-ranker) != */$day ]]; then
                # After a trial has lost, the next one gets that night's data too.
                cut=last-day ranked=$(cat /logs/.{ranked,lost}-until 2>/dev/null | tr -dc '0-9\n' | sort -n | tail -1)
                [[ -z $ranked ]] || ((ranked >= ${until//[^0-9]/} - 86400000)) || cut=$(((ranked + 999) / 1000))
                ringleader data add "$(<"/logs/.ranker-$day")" --rank-cut "$cut" --out "s3://data/shop/$day-trial"
                ringleader job submit /jobs/ranker.yaml "--key=ranker-$day-trial" "--set=how.store=s3://runs/shop-ranker/$day-trial" \
                  "--set=what.data=s3://data/shop/$day-trial" --retry --wait --cancel-on-exit
                if ! report=$(ringleader evaluate "s3://runs/shop-ranker/$day-trial" --against "$(</logs/.current-ranker)" \
                  --data "s3://data/shop/$day-trial" --require not-worse 2>&1); then
                  echo "$report"
                  if [[ $report == *'clearly worse than --against'* ]]; then
                    echo "$until" >/logs/.lost-until
                  else
                    [[ $report == *'objection few-users:'* ]] # any other failure fails the night
                  fi
                  echo "the published ranker stays" && exit 0
                fi
              fi
              ringleader job submit /jobs/ranker.yaml "--key=ranker-$day" "--set=how.store=s3://runs/shop-ranker/$day" \
                "--set=what.data=$(<"/logs/.ranker-$day")" --retry --wait --cancel-on-exit
              echo "s3://runs/shop-ranker/$day" >/logs/.next
              mv /logs/.next /logs/.current-ranker
              echo "$until" >/logs/.ranked-until
          env: *cluster
          envFrom: [{secretRef: {name: s3-credentials}}]
          volumeMounts:
            - {name: jobs, mountPath: /jobs}
            - {name: keys, mountPath: /keys}
            - {name: logs, mountPath: /logs}
        volumes: [{name: logs, persistentVolumeClaim: {claimName: shop-logs}}]
    volumes:
      - {name: jobs, configMap: {name: ringleader-jobs}}
      - {name: keys, secret: {secretName: ringleader-token, defaultMode: 0440}}
---
# Argo's executor reports the result of each attempt with the account of the workflow.
apiVersion: v1
kind: ServiceAccount
metadata: {name: ringleader-nightly}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ringleader-nightly}
rules: [{apiGroups: [argoproj.io], resources: [workflowtaskresults], verbs: [create, patch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ringleader-nightly}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ringleader-nightly}
subjects: [{kind: ServiceAccount, name: ringleader-nightly}]
