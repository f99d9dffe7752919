package job

import (
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// setRankerDefaults gives a ranking job its defaults, before the values of the job file.
func (w *What) setRankerDefaults() {
	w.Task, w.Ranker = recspec.TaskRank, recspec.DefaultRanker()
	w.Model, w.Loss, w.Negatives = recspec.Model{}, recspec.Loss{}, recspec.Negatives{}
	w.UsersPerShard, w.Optimizer.LR, w.Optimizer.Beta2 = 4, 2e-3, .999
}

// checkRanker checks a ranking job. Fields of the other model would have no effect.
func (c *checker) checkRanker(w *What) {
	if w.Model != (recspec.Model{}) || w.Loss != (recspec.Loss{}) || w.Negatives != (recspec.Negatives{}) {
		c.AddError("what.task", "is %q, with values in what.model, what.loss or what.negatives; want none there, "+
			"because they describe the other model", w.Task)
	}
	w.Ranker.Check(&c.Checker)
}

// checkEmbeddings checks a job that trains the model of embeddings.
func (c *checker) checkEmbeddings(w *What) {
	w.Model.Check(&c.Checker)
	recspec.CheckLoss(&c.Checker, &w.Loss, &w.Negatives, w.Model.Window, w.UsersPerShard)
	if w.Ranker != (recspec.Ranker{}) {
		c.AddError("what.ranker",
			"has values; want none without what.task rank, because they describe the other model")
	}
}
