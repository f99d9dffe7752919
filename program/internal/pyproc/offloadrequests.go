package pyproc

// These requests make a GPU do the work that follows an all-reduce: see worker/training/offload.
// The first file of each is the lane's gradient.

// UploadRequest starts to copy the summed buckets to the GPU. Its further files are the board, and
// the files that the board names. The board consists of int64: the number of the pass, and then for
// each bucket the inode of the file that has its sum, or 0.
type UploadRequest struct {
	Bucket int `json:"bucket"` // elements
	Bytes  int `json:"bytes"`  // of a word
}

// MeanRequest completes the upload, and computes the mean. It has the files of an UploadRequest.
// If the sum has stayed on the GPU, it has no further files and no exponents.
type MeanRequest struct {
	Bucket      int   `json:"bucket"`
	Bytes       int   `json:"bytes"`
	Fraction    int   `json:"fraction"`
	Count       int64 `json:"count"`
	WithHash    bool  `json:"with_hash"`
	Attachments       // Exponents, Blocks and Carries of offload.Scaling
}

// FetchSumRequest copies a sum that has stayed on the GPU to the words of its AddShardsRequest.
type FetchSumRequest struct{}

// LoadVectorsRequest copies the parameters and the moments from its further files to the GPU.
type LoadVectorsRequest struct{}

// SaveVectorsRequest copies them back.
type SaveVectorsRequest struct{}

// HashVectorsRequest hashes them on the GPU.
type HashVectorsRequest struct{}

// UpdateVectorsRequest applies a built-in optimizer to them. Each number is exactly a float32.
type UpdateVectorsRequest struct {
	Rule        string               `json:"rule"`    // adam, sgd or lion
	Scalars     map[string]float64   `json:"scalars"` // the same for all elements
	Ends        []int                `json:"ends"`    // of the runs of elements
	ByRun       map[string][]float64 `json:"by_run"`  // the scalars that differ between runs
	HasMean     bool                 `json:"has_mean"`
	Attachments                      // the running statistics
}

// Offloaded answers each of these requests.
type Offloaded struct {
	Declined    string // why the GPU has not done the work, although it still functions
	Hash        uint64
	Attachments // of a mean: the totals by bucket, and squared norms for exact.SumPairs
}

func (UploadRequest) Op() string        { return "upload" }
func (MeanRequest) Op() string          { return "mean" }
func (FetchSumRequest) Op() string      { return "fetch_sum" }
func (LoadVectorsRequest) Op() string   { return "load_vectors" }
func (SaveVectorsRequest) Op() string   { return "save_vectors" }
func (HashVectorsRequest) Op() string   { return "hash_vectors" }
func (UpdateVectorsRequest) Op() string { return "update_vectors" }
