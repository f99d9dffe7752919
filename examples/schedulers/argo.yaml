# The daily loop of docs/guides/recommender/daily.md with Argo Workflows: kubectl apply -f argo.yaml
#
# Each night adds /logs/DATE.csv to the data set of the night before, and embeds.
# Mondays train a model from scratch. Readers of s3://vectors/shop get the new vectors when
# they are complete. Begin on a Monday, with a data set named after the Sunday.
#
# The week's Monday (Truncate by 168 hours) is the key of the job and the name of its store. So a retry
# continues from the newest checkpoint, and the other nights find the job done. A workflow that is
# stopped, or that runs for too long, cancels its job.
#
# The namespace needs a release "ringleader" of the chart in deploy/helm, a Secret "s3-credentials"
# with the variables of AWS, a PersistentVolumeClaim "shop-logs", and the job file:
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
      - name: add
        retryStrategy: {limit: 3, retryPolicy: Always, backoff: {duration: 5m}}
        container:
          image: ringleader:0.11.0
          command: [ringleader]
          args:
            - data
            - add
            - "s3://data/shop/{{=sprig.date('2006-01-02', sprig.dateModify('-24h', sprig.toDate('2006-01-02T15:04:05Z07:00', workflow.scheduledTime)))}}"
            - /logs/{{workflow.creationTimestamp.Y}}-{{workflow.creationTimestamp.m}}-{{workflow.creationTimestamp.d}}.csv
            - --out=s3://data/shop/{{workflow.creationTimestamp.Y}}-{{workflow.creationTimestamp.m}}-{{workflow.creationTimestamp.d}}
          envFrom: [{secretRef: {name: s3-credentials}}]
          volumeMounts: [{name: logs, mountPath: /logs}]
        volumes: [{name: logs, persistentVolumeClaim: {claimName: shop-logs}}]
      - name: train
        retryStrategy: {limit: 3, retryPolicy: Always, backoff: {duration: 5m}}
        container:
          image: ringleader:0.11.0 # the image of the chart
          command: [ringleader]
          args:
            - job
            - submit
            - /jobs/shop.yaml
            - "--key=weekly-{{=sprig.date('2006-01-02', sprig.toDate('2006-01-02T15:04:05Z07:00', workflow.scheduledTime).Truncate(duration('168h')))}}"
            - "--set=how.store=s3://runs/shop/{{=sprig.date('2006-01-02', sprig.toDate('2006-01-02T15:04:05Z07:00', workflow.scheduledTime).Truncate(duration('168h')))}}"
            - "--set=what.data=s3://data/shop/{{=sprig.date('2006-01-02', sprig.toDate('2006-01-02T15:04:05Z07:00', workflow.scheduledTime).Truncate(duration('168h')))}}"
            - --retry
            - --wait
            - --cancel-on-exit
          env:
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
          image: ringleader:0.11.0
          command: [ringleader]
          args:
            - embed
            - "s3://runs/shop/{{=sprig.date('2006-01-02', sprig.toDate('2006-01-02T15:04:05Z07:00', workflow.scheduledTime).Truncate(duration('168h')))}}"
            - --data=s3://data/shop/{{workflow.creationTimestamp.Y}}-{{workflow.creationTimestamp.m}}-{{workflow.creationTimestamp.d}}
            - --out=s3://vectors/shop
            - --full
          envFrom: [{secretRef: {name: s3-credentials}}]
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
