package pyproc

// Only a replay sends these requests: see core/replaymessages.py.

// DivertWritesRequest makes the interpreter and its forks write to copies of the user's files.
type DivertWritesRequest struct {
	Folder   string   `json:"folder"`   // for the copies
	Writable []string `json:"writable"` // paths that are changed in place
	Caches   []string `json:"caches"`   // folders in which only existing files are protected
}

// ExamineShardRequest is a GradientRequest that does not refuse a loss of NaN or infinity.
type ExamineShardRequest ShardRequest

// ExamineExamplesRequest computes each example of a shard alone. Its file is the float gradient.
type ExamineExamplesRequest struct {
	ShardRequest
	Backward bool `json:"backward"` // the answer must say which gradients are not finite
}

// OmitExamplesRequest computes a shard's loss without each of its examples in turn.
type OmitExamplesRequest ShardRequest

func (OmitExamplesRequest) Op() string    { return "omit_examples" }
func (DivertWritesRequest) Op() string    { return "divert_writes" }
func (ExamineShardRequest) Op() string    { return "examine_shard" }
func (ExamineExamplesRequest) Op() string { return "examine_examples" }
