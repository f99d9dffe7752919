package schedule

import "time"

// Decide returns what should happen now. It surveys the cluster, allocates the workers to the jobs,
// and moves each gang towards its allocation.
func Decide(now time.Time, v View, policy Policy) Decision {
	k := surveyCluster(now, v, policy)
	return reconcile(k, allocate(k))
}
